/**
 * An orchestrator for real processes. Like Kubernetes, it acts only on readiness and on exits. It
 * runs a user's program, which does not take the flags of `ProcessCluster`.
 */

import assert from "node:assert/strict";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { ROOT } from "../../../support/built.ts";
import { holdfastutl } from "../../../support/operator.ts";
import { Program as Process } from "../../../support/program.ts";
import { eventually, sleep } from "../../../support/waiting.ts";
import type { Machines } from "../machines.ts";
import { Endpoint, ROOT_USER } from "./endpoint.ts";
import { Load, note } from "./load.ts";
import type { Program } from "./programs.ts";

const PATIENCE_MS = 120_000;
/** Kubernetes kills a pod after this time. */
const GRACE_MS = 30_000;

interface Pod {
  readonly child: Process;
  readonly endpoint: Endpoint;
  drain(): Promise<void>;
}

interface MemberList {
  readonly header: { readonly member_id: string };
  readonly members: readonly { readonly ID: string; readonly isLearner?: boolean }[];
}

const until = <T>(what: string, check: () => Promise<T | false>): Promise<T> => eventually(what, () => sleep(200).then(check), PATIENCE_MS);

export class Fleet {
  readonly load: Load;
  /** For the replicas that start from now on. Most scenarios have no secret. */
  environment: Readonly<Record<string, string>> = { ALLOW_PLAINTEXT: "all" };
  readonly #machines: Machines;
  readonly #program: Program;
  readonly #directory: string;
  readonly #pods = new Map<number, Pod>();
  readonly #stopping = new Set<Process>();
  #unused = 0;
  #hasAuthentication = false;

  constructor(machines: Machines, program: Program, directory: string) {
    this.load = new Load(program.requests);
    this.#machines = machines;
    this.#program = program;
    this.#directory = directory;
  }

  /** The numbers of the ready replicas, the lowest first. */
  get ready(): number[] {
    return [...this.#pods.keys()].sort((a, b) => a - b);
  }

  /** Starts replicas with new names and empty disks. */
  async add(checkout: string, count = 1): Promise<void> {
    const { BACKUP_URL: place = `--data-dir=${this.#dataOf(0)}` } = this.#program.environment(this.#dataOf(0));
    // The last release needs no command.
    if (this.#unused === 0 && checkout === ROOT) await holdfastutl(["init", place]);
    await Promise.all(Array.from({ length: count }, () => this.start(checkout, this.#unused++)));
  }

  /** Resolves when the replica is ready, at a new address. */
  async start(checkout: string, at: number): Promise<void> {
    const machine = await this.#machines.boot(at);
    const own = this.#program.words(checkout, this.#machines.peer(at), this.#dataOf(at));
    const env = { ...process.env, ...machine.environment, ...this.#program.environment(this.#dataOf(at)), ...this.environment };
    const child = new Process([...machine.command, process.execPath, ...own], { env, logFile: join(this.#directory, `app-${at}.log`) });
    void child.ended.then(() => assert(this.#stopping.delete(child), `app-${at} has ended by itself`));
    const endpoint = new Endpoint(new URL(machine.url).hostname, this.environment.CLUSTER_SECRET?.split(","));
    await until(`app-${at} is ready`, () => this.#program.isReady(endpoint));
    await this.#serve(at, child, endpoint);
  }

  /** The replica gets no more requests, and SIGTERM after `drainMs`. */
  async stop(at: number, disk: "keep" | "delete", drainMs = 0): Promise<void> {
    const { child, drain } = this.#pods.get(at) ?? assert.fail(`app-${at} is not ready`);
    this.#pods.delete(at);
    await Promise.all([drain(), sleep(drainMs)]);
    this.#stopping.add(child);
    await child.stop(GRACE_MS);
    const end = child.ending?.code ?? child.ending?.signal;
    assert(end === 0 || end === "SIGTERM", `app-${at} has ended with ${end}`);
    await this.#machines.halt(at);
    if (disk === "delete") await rm(this.#dataOf(at), { recursive: true });
  }

  async checkRejected(secrets: readonly string[] | undefined): Promise<void> {
    for (const { endpoint } of this.#pods.values()) await assert.rejects(endpoint.withSecrets(secrets).versions(), /cluster secret/);
  }

  async enableAuthentication(): Promise<void> {
    await this.#withoutLoad(async () => {
      await this.#newest.member("auth/user/add", ROOT_USER);
      await this.#newest.member("auth/user/grant", { user: ROOT_USER.name, role: "root" });
      await this.#newest.member("auth/enable");
      this.#hasAuthentication = true;
    });
  }

  /** Waits until the quorum would survive the crash of any `tolerance` replicas, and checks the data. */
  async check(step: string, tolerance: number): Promise<void> {
    // A replica loads its gateway's code on the first request. That pause is not the rollout's.
    await this.#withoutLoad(() => Promise.all([...this.#pods.values()].map(({ endpoint }) => endpoint.member("maintenance/status"))));
    const startedMs = performance.now();
    const votes = await until(`${step}: the cluster tolerates ${tolerance} failures`, async () => {
      const lists = await Promise.all(
        [...this.#pods.values()].map(({ endpoint }) => endpoint.member<MemberList>("cluster/member/list", { linearizable: true })),
      );
      // Release 0.3.0 lists a demoted member as a voter, so the newest replica's list counts.
      const voters = lists.at(-1)?.members.filter(({ isLearner }) => isLearner !== true) ?? [];
      const running = voters.filter(({ ID }) => lists.some(({ header }) => header.member_id === ID)).length;
      const text = `${running} of ${voters.length} voters run`;
      assert(2 * (running - tolerance) > voters.length, text);
      return text;
    });
    note(`${step}: ${votes} after ${Math.round(performance.now() - startedMs)} ms`);
    await this.load.verify(this.#newest);
  }

  /** Ends the load, and freezes each group of `count` neighbours. The others must commit a write. */
  async surviveFailures(count: number): Promise<void> {
    const pods = [...this.#pods.values()];
    await Promise.all(pods.map(({ drain }) => drain()));
    for (const [at, { endpoint }] of pods.entries()) {
      const frozen = [...pods, ...pods].slice(at + 1, at + 1 + count);
      for (const { child } of frozen) child.signal("SIGSTOP");
      await until(`a write commits without ${count} replicas`, () => endpoint.member("kv/put", { key: btoa("survivor") }));
      for (const { child } of frozen) child.signal("SIGCONT");
    }
  }

  /** Checks the data of every replica, and stops them together. */
  async finish(): Promise<void> {
    await Promise.all([...this.#pods.values()].map(({ drain }) => drain()));
    for (const { endpoint } of this.#pods.values()) await this.load.verify(endpoint);
    note(this.load.summary());
    await Promise.all(this.ready.map((at) => this.stop(at, "keep")));
    assert.deepEqual(this.load.failures, [], "requests to ready replicas have failed");
  }

  get #newest(): Endpoint {
    return [...this.#pods.values()].at(-1)?.endpoint ?? assert.fail("no replica is ready");
  }

  #dataOf(at: number): string {
    return join(this.#directory, `data-${at}`);
  }

  async #withoutLoad(act: () => Promise<unknown>): Promise<void> {
    await Promise.all([...this.#pods.values()].map(({ drain }) => drain()));
    await act();
    for (const [at, { child, endpoint }] of this.#pods) await this.#serve(at, child, endpoint);
  }

  async #serve(at: number, child: Process, endpoint: Endpoint): Promise<void> {
    if (this.#hasAuthentication) await endpoint.authenticate();
    this.#pods.set(at, { child, endpoint, drain: this.load.add(`app-${at}`, endpoint) });
  }
}
