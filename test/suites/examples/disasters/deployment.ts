/**
 * Replicas of examples/service. Each has a client that writes from its start on, ready or not. They
 * are a user's program, so they do not take the flags of `ProcessCluster`.
 */

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import type { ClusterRecord } from "../../../../src/add-ons/recovery/protocol/record.ts";
import { ROOT } from "../../../support/built.ts";
import { holdfastutl } from "../../../support/operator.ts";
import { printedCommand } from "../../../support/printed-command.ts";
import { Program } from "../../../support/program.ts";
import { type Check, eventually, sleep } from "../../../support/waiting.ts";
import type { NamedMachines } from "../machines.ts";
import { Endpoint } from "../rollouts/endpoint.ts";
import { note } from "../rollouts/load.ts";
import { service } from "../rollouts/programs.ts";
import type { Bucket } from "./bucket.ts";

const SERVICE = service("dns");
/** Times the number of replicas, so that the total load is the same at any scale. */
const THINK_MS = 50;
const GRACE_MS = 30_000;
const UNSHARED_URL = "file:///proc/self/cwd/backup";

export interface Mode {
  readonly failover: boolean;
  /** `pauseWithoutBucket`, true by default. */
  readonly pauses?: boolean;
  /** The backup URL names a different directory on each machine. */
  readonly isUnshared?: boolean;
}

interface Replica {
  readonly child: Program;
  readonly endpoint: Endpoint;
  /** Resolves when the client has stopped. */
  readonly drained: Promise<void>;
}

interface Write {
  readonly key: string;
  readonly revision: number;
  readonly replica: number;
  readonly sentMs: number;
  readonly acknowledgedMs: number;
  mayBeLost?: boolean;
}

export const until = <T>(what: string, check: Check<T>): Promise<T> => eventually(what, () => sleep(200).then(check), 180_000);

export class Deployment {
  readonly bucket: Bucket;
  /** In the order of their acknowledgements. */
  readonly writes: Write[] = [];
  readonly machines: NamedMachines;
  readonly #directory: string;
  readonly mode: Mode;
  readonly #secret = randomUUID();
  readonly #replicas = new Map<number, Replica>();
  #checked = 0;

  constructor(machines: NamedMachines, bucket: Bucket, directory: string, mode: Mode) {
    this.machines = machines;
    this.bucket = bucket;
    this.#directory = directory;
    this.mode = mode;
  }

  replica(at: number): Replica {
    return this.#replicas.get(at) ?? assert.fail(`app-${at} does not run`);
  }

  /** A new number has an empty disk, and an earlier one gets its volume back. */
  dataOf(at: number): string {
    return join(this.#directory, `data-${at}`);
  }

  /** Lets a new cluster begin. An unshared backup needs that on each machine. */
  async init(numbers: readonly number[]): Promise<void> {
    const url = this.mode.isUnshared === true ? UNSHARED_URL : this.bucket.url;
    for (const at of numbers) await holdfastutl(["init", url], { cwd: this.#homeOf(at) });
  }

  /** Waits until the replica prints the recovery command, and runs it. */
  async recover(at: number): Promise<void> {
    const printed = (): string[] | false => printedCommand(this.replica(at).child.output(), "recover") ?? false;
    const words = await until(`app-${at} prints the recovery command`, printed);
    assert(!this.writes.some(({ replica }) => replica === at), `app-${at} has served without the command`);
    note(`app-${at} waits for: holdfastutl ${words.join(" ")}`);
    note(await holdfastutl(words));
  }

  /** Each DNS name has its own secret. */
  async start(numbers: readonly number[], checkout: string = ROOT, dns = "app"): Promise<void> {
    note(`starting ${numbers}`);
    const secret = `${dns}-${this.#secret}`;
    const { failover, pauses = true, isUnshared = false } = this.mode;
    const settings = {
      PEERS_DNS: dns,
      CLUSTER_SECRET: secret,
      BACKUP_URL: isUnshared ? UNSHARED_URL : this.bucket.url,
      FAILOVER: String(failover),
      PAUSE_WITHOUT_BUCKET: String(pauses),
    };
    const booted = await Promise.all(numbers.map(async (at) => ({ at, ...(await this.machines.boot(at, dns)) })));
    for (const { at, command, environment, url } of booted) {
      const words = [...command, process.execPath, ...SERVICE.words(checkout, this.machines.peer(at), this.dataOf(at))];
      const env = { ...process.env, ...environment, ...SERVICE.environment(this.dataOf(at)), ...settings };
      const child = new Program(words, { cwd: this.#homeOf(at), env, logFile: join(this.#directory, `app-${at}.log`) });
      void child.ended.then(() => assert(this.#replicas.get(at)?.child !== child, `app-${at} has ended by itself`));
      const endpoint = new Endpoint(new URL(url).hostname, [secret]);
      this.#replicas.set(at, { child, endpoint, drained: sleep(0).then(() => this.#write(at, endpoint)) });
    }
  }

  async deploy(numbers: readonly number[], checkout?: string): Promise<void> {
    await this.start(numbers, checkout);
    await this.untilServing(numbers);
  }

  async stop(numbers: readonly number[]): Promise<void> {
    note(`stopping ${numbers}`);
    await this.#end(numbers, async ({ child, drained }) => {
      await drained;
      await child.stop(GRACE_MS);
      assert.deepEqual(child.ending, { code: 0, signal: null }, "a graceful shutdown has failed");
    });
  }

  /**
   * Permits the loss of the writes so far that neither `survivors` nor the backup have.
   */
  async crash(numbers: readonly number[], survivors: readonly number[], staleInDns?: number): Promise<void> {
    await this.powerOff(numbers, staleInDns);
    const earlier = [...this.writes];
    const [archived, headers] = await Promise.all([this.bucket.revision(), Promise.all(survivors.map((at) => this.#header(at)))]);
    const held = headers.map(({ revision }) => Number(revision));
    for (const write of earlier) write.mayBeLost ||= write.revision > Math.max(archived, ...held);
    note(`killed ${numbers} at revision ${earlier.at(-1)?.revision}; the backup has ${archived}, the survivors [${held}]`);
  }

  powerOff(numbers: readonly number[], staleInDns?: number): Promise<void> {
    return this.#end(numbers, ({ child, drained }) => child.kill().then(() => drained), staleInDns);
  }

  async leader(): Promise<number> {
    for (const [at, { endpoint }] of this.#replicas) {
      const { header, leader } = await endpoint.member<{ header: Record<string, string>; leader: string }>("maintenance/status");
      if (header.member_id === leader) return at;
    }
    assert.fail("no replica leads");
  }

  async aFollower(): Promise<number> {
    const leader = await this.leader();
    return [...this.#replicas.keys()].find((at) => at !== leader) as number;
  }

  async untilOutput(numbers: readonly number[], text: string): Promise<void> {
    for (const at of numbers) await until(`app-${at} prints "${text}"`, () => this.replica(at).child.output().includes(text));
  }

  async untilServing(numbers: readonly number[]): Promise<void> {
    const nowMs = performance.now();
    for (const at of numbers)
      await until(`app-${at} serves`, () => this.writes.some(({ replica, sentMs }) => replica === at && sentMs > nowMs));
  }

  async untilRecorded(expected: Partial<ClusterRecord>): Promise<void> {
    await until(`the record has ${JSON.stringify(expected)}`, async () => {
      const record = await this.bucket.record();
      assert.deepEqual(record, { ...record, ...expected });
      return record?.inSync === undefined || record.inSync.length === record.size;
    });
  }

  /**
   * Checks all replicas and all writes, and prints the outage and the loss since the last check.
   */
  async check(step: string): Promise<void> {
    const numbers = [...this.#replicas.keys()];
    await this.untilServing(numbers);
    const writes = [...this.writes];
    const headers = await Promise.all(numbers.map((at) => this.#header(at)));
    assert.equal(new Set(headers.map(({ cluster_id }) => cluster_id)).size, 1, "the replicas are in different clusters");
    const stores = await Promise.all(numbers.map((at) => until(`app-${at} lists its keys`, () => this.replica(at).endpoint.versions())));
    const isLost = ({ key }: Write): boolean => stores.every((store) => !store.has(key));
    const wrong = writes.filter((write) => (isLost(write) ? !write.mayBeLost : stores.some((store) => store.get(write.key) !== 1)));
    assert.deepEqual(wrong, [], "acknowledged writes are not stored once on each replica");
    const stale = writes.filter(({ sentMs, revision }) => writes.some((one) => one.acknowledgedMs < sentMs && one.revision >= revision));
    assert.deepEqual(stale, [], "an old cluster has acknowledged writes after its successor");
    if (this.mode.isUnshared !== true)
      await until("the backup has the writes", async () => (await this.bucket.revision()) >= (writes.at(-1)?.revision ?? 0));
    const gapsMs = writes.map((write, at) => write.acknowledgedMs - (writes[at - 1] ?? write).acknowledgedMs).slice(this.#checked);
    const recent = writes.slice(this.#checked);
    this.#checked = writes.length;
    const outage = (Math.max(...gapsMs) / 1000).toFixed(1);
    const lostMs = recent.filter(isLost).map(({ acknowledgedMs }) => acknowledgedMs);
    const span = (((lostMs.at(-1) ?? 0) - (lostMs[0] ?? 0)) / 1000).toFixed(1);
    note(`${step}: outage ${outage} s, lost ${lostMs.length} of ${recent.length} acknowledged writes, which span ${span} s`);
  }

  #homeOf(at: number): string {
    const home = join(this.#directory, `home-${at}`);
    mkdirSync(home, { recursive: true });
    return home;
  }

  async #header(at: number): Promise<Record<string, string>> {
    return (await this.replica(at).endpoint.member<{ header: Record<string, string> }>("maintenance/status")).header;
  }

  async #end(numbers: readonly number[], end: (replica: Replica) => Promise<void>, staleInDns?: number): Promise<void> {
    const endOne = async (at: number): Promise<void> => {
      const replica = this.replica(at);
      this.#replicas.delete(at);
      await end(replica);
      await this.machines.halt(at, at === staleInDns ? "stale" : "updated");
    };
    await Promise.all(numbers.map(endOne));
  }

  async #write(replica: number, endpoint: Endpoint): Promise<void> {
    while (this.#replicas.has(replica)) {
      const [key, sentMs] = [`flags/${randomUUID()}`, performance.now()];
      const response = await endpoint.app<{ revision: number }>("PUT", `/${key}`, true).catch(() => undefined);
      if (response !== undefined) this.writes.push({ ...response, key, replica, sentMs, acknowledgedMs: performance.now() });
      await sleep(THINK_MS * this.#replicas.size);
    }
  }
}
