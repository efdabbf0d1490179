/** A cluster that is set up as the guide says, and the shell of its operator. */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { ROOT, SERVER } from "../../support/built.ts";
import { shellBlocks } from "../../support/guide.ts";
import { holdfastutl } from "../../support/operator.ts";
import { printedCommand } from "../../support/printed-command.ts";
import { type Member, ProcessCluster } from "../../support/process-cluster.ts";
import { Program } from "../../support/program.ts";
import { holdfastKind } from "../../support/server-process.ts";
import { eventually } from "../../support/waiting.ts";

export type Variables = Readonly<Record<string, string>>;

/** The servers only print their flags. The suite starts them, with addresses of its own. */
const PROGRAMS = `
holdfastctl() { "$NODE" "$DIST/etcdctl.js" --command-timeout=60s "$@"; }
holdfastutl() { "$NODE" "$DIST/etcdutl.js" "$@"; }
holdfast() { echo "$@"; }
kube-apiserver() { echo "$@"; }
`;

export function guide(heading: string, index = 0): string {
  const block = shellBlocks("guides/many-control-planes", heading)[index];
  if (block === undefined) throw new Error(`the guide has no block ${index} under "${heading}"`);
  return block;
}

export class Store implements AsyncDisposable {
  readonly #cluster: ProcessCluster;
  readonly #endpoints: string[];
  #flags: string[] = [];

  constructor(directory: string, size: number, portBase: number) {
    this.#cluster = new ProcessCluster({ kind: holdfastKind(SERVER), directory, size, portBase });
    this.#endpoints = this.#cluster.urls.map((url) => url.replace("http:", "https:"));
    mkdirSync(join(directory, "backup"));
  }

  /** Confirms a prompt, and returns stdout. @throws the output if a command fails */
  async run(script: string, variables: Variables = {}): Promise<string> {
    const { directory } = this.#cluster;
    const env = {
      PATH: process.env.PATH,
      NODE: process.execPath,
      DIST: join(ROOT, "dist/cli"),
      // These replace the guide's first block.
      ETCDCTL_ENDPOINTS: this.#endpoints.join(),
      ETCD_CLUSTER_SECRET_FILE: join(directory, "cluster.secret"),
      BACKUP: pathToFileURL(join(directory, "backup")).href,
      ...variables,
    };
    const shell = new Program(["bash", "-euo", "pipefail", "-c", PROGRAMS + script], { cwd: directory, env, interactive: true });
    shell.type("y\n");
    shell.endInput();
    await shell.succeeds();
    return shell.stdout.trim();
  }

  /** `overrides` follow the guide's flags. */
  async start(...overrides: string[]): Promise<void> {
    await this.run('holdfastutl secret generate cluster.secret; holdfastutl init "$BACKUP"');
    const flags = (await this.run(guide("Preparing the cluster", 1))).split(" ");
    this.#flags = ["--cluster-secret-file", join(this.#cluster.directory, "cluster.secret"), ...flags, ...overrides];
    await this.#launch(this.#cluster.list);
    await this.run(guide("Preparing the cluster", 2));
  }

  /** Restarts each member gracefully, and so the leader at least once. */
  async restartInTurn(): Promise<void> {
    for (const member of this.#cluster.list) {
      await this.#cluster.stop(member);
      await this.#launch([member]);
    }
  }

  /** Restores the cluster from its own snapshot, as docs/operations/failures.md says. */
  async bumpRevision(by: string): Promise<void> {
    await this.run("holdfastctl snapshot save own.db", { ETCDCTL_ENDPOINTS: this.#endpoints[0] as string });
    await this.#cluster.stopAll();
    for (const member of this.#cluster.list) {
      const { name, dataDir, peerUrl } = member.spec;
      this.#cluster.wipe(member);
      await this.run(`holdfastutl snapshot restore own.db --data-dir ${dataDir} --name ${name} --initial-advertise-peer-urls ${peerUrl} \\
        --initial-cluster ${member.initialCluster} --bump-revision ${by} --mark-compacted`);
    }
    for (const member of this.#cluster.list) this.#cluster.launch(member, this.#flags);
    const logs = (): string => this.#cluster.list.map((member) => this.#cluster.output(member)).join("");
    await holdfastutl(await eventually("a member logs a command", () => printedCommand(logs(), "backup promote")));
    await this.#untilHealthy();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#cluster.close();
  }

  async #launch(members: readonly Member[]): Promise<void> {
    for (const member of members) this.#cluster.launch(member, this.#flags);
    await this.#untilHealthy();
  }

  async #untilHealthy(): Promise<void> {
    await eventually("all members are healthy", async () => typeof (await this.run("holdfastctl endpoint health")) === "string");
  }
}
