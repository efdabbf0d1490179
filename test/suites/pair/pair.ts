/**
 * Two machines that run `holdfast join` with failover. They find each other by their host names, so
 * they do not take the flags of `ProcessCluster`.
 */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../../support/built.ts";
import { holdfastutl } from "../../support/operator.ts";
import type { Endpoint } from "../../support/process-cluster.ts";
import { Program } from "../../support/program.ts";
import { getText } from "../../support/requests.ts";
import { postJson } from "../../support/server-process.ts";
import type { Bucket } from "../examples/disasters/bucket.ts";
import { until } from "../examples/disasters/deployment.ts";
import type { NamedMachines } from "../examples/machines.ts";

export class Host {
  readonly at: number;
  readonly name: string;
  readonly url: string;
  /** The working directory of its programs. */
  readonly home: string;
  readonly #enter: readonly string[];
  process: Program | undefined;
  #runs = 0;

  constructor(at: number, address: string, enter: readonly string[], directory: string) {
    this.at = at;
    this.name = `app-${at}`;
    this.url = `http://${address}:2379`;
    this.home = join(directory, this.name);
    this.#enter = enter;
    mkdirSync(this.home);
  }

  get endpoint(): Endpoint {
    return { member: this.name, run: this.#runs, url: this.url };
  }

  get dataMegabytes(): number {
    return Number.parseInt(execFileSync("du", ["-sm", join(this.home, ".data")], { encoding: "utf8" }), 10);
  }

  run(words: readonly string[], env = process.env): Program {
    return new Program([...this.#enter, ...words], { cwd: this.home, env, logFile: join(this.home, "log") });
  }

  /** Starts the machine's member. */
  serve(words: readonly string[], env = process.env): void {
    this.#runs += 1;
    this.process = this.run(words, env);
  }
}

export class Pair {
  readonly list: readonly [Host, Host];
  readonly machines: NamedMachines;
  readonly bucket: Bucket;
  readonly directory: string;
  /** For the members that start from now on. */
  flags: readonly string[] = [];

  static async boot(machines: NamedMachines, bucket: Bucket, directory: string): Promise<Pair> {
    const boot = async (at: number): Promise<Host> => {
      const { command } = await machines.boot(at);
      return new Host(at, machines.addressOf(at), command, directory);
    };
    return new Pair([await boot(0), await boot(1)], machines, bucket, directory);
  }

  private constructor(list: readonly [Host, Host], machines: NamedMachines, bucket: Bucket, directory: string) {
    this.list = list;
    this.machines = machines;
    this.bucket = bucket;
    this.directory = directory;
  }

  get running(): Host[] {
    return this.list.filter((host) => host.process !== undefined && host.process.ending === undefined);
  }

  otherThan(host: Host): Host {
    return this.list[1 - host.at] as Host;
  }

  async deploy(): Promise<void> {
    await holdfastutl(["init", this.bucket.url]);
    for (const host of this.list) this.start(host);
    await this.untilProtected();
  }

  start(host: Host, checkout: string = ROOT): void {
    const peerUrl = ({ at }: Host): string => `http://${this.machines.peer(at)}:2380`;
    const flags = [
      ...[`--name=${host.name}`, "--data-dir=.data", "--insecure", `--backup-url=${this.bucket.url}`, "--failover", ...this.flags],
      ...["--listen-peer-urls=http://0.0.0.0:2380", `--initial-advertise-peer-urls=${peerUrl(host)}`],
      ...[`--listen-client-urls=${host.url}`, `--advertise-client-urls=${host.url}`],
      // 0.10.0 requires it for failover.
      ...(checkout === ROOT ? [] : ["--backup-restore=auto"]),
    ];
    host.serve([process.execPath, join(checkout, "dist/cli/holdfast.cjs"), "join", this.list.map(peerUrl).join(), ...flags]);
  }

  link(state: "up" | "down"): Promise<void> {
    return this.machines.separate([0], 1, state === "down" ? "add" : "delete");
  }

  async call({ name, endpoint }: Pick<Host, "name" | "endpoint">, path: string, body: unknown, deadlineMs?: number): Promise<string> {
    const { status, text } = await postJson(endpoint.url, path, body, deadlineMs);
    if (status !== 200) throw new Error(`${name} ${path}: ${text}`);
    return text;
  }

  /** Rejects unless that member acknowledges a linearizable read. */
  read(host: Host): Promise<string> {
    return this.call(host, "/v3/kv/range", { key: "AA==" }, 1000);
  }

  async leader(): Promise<Host> {
    const { header, leader } = JSON.parse(await this.call(this.list[0], "/v3/maintenance/status", {}));
    return this.list[header.member_id === leader ? 0 : 1];
  }

  async untilServing(): Promise<void> {
    for (const host of this.running) await until(`${host.name} serves`, () => this.read(host));
  }

  /** The metric lags by a second, so the record and the member list must agree. */
  async untilProtected(): Promise<void> {
    await this.untilServing();
    await until("the pair is protected", async () => {
      const { pair, inSync } = (await this.bucket.record()) ?? {};
      assert(pair !== undefined && pair.claimant === undefined && inSync?.length === 2, "the record lists no pair");
      for (const host of this.list) {
        assert.doesNotMatch(await this.call(host, "/v3/cluster/member/list", {}), /isLearner/);
        assert.match(await getText(`${host.url}/metrics`), /^holdfast_pair_unprotected 0$/m);
      }
      return true;
    });
  }

  /** By the logs of all runs. */
  get takeovers(): number {
    const logs = this.list.map(({ home }) => join(home, "log"));
    return logs.flatMap((log) => readFileSync(log, "utf8").match(/the other replica is lost/g) ?? []).length;
  }
}
