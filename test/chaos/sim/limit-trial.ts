/**
 * Runs impatient clients against limited prefixes on three members, with stalls and leader changes.
 * It checks the invariants of `src/server/space/limit.ts`:
 *
 * - P1: no prefix exceeds three times its ceiling.
 * - P2: a prefix that gets only new keys, and no cleanup, stays within three times its limit.
 * - P3: three runaways with a tenth of the quota each raise no alarm.
 * - P4: once the faults and the clients have ended, no write counts as pending.
 * - P5: a stricter limit never raises the ceiling.
 * - P6: an acknowledged limit has one ceiling on all members, also after their restarts.
 */
import * as api from "../../../src/api/index.ts";
import type { KeyString } from "../../../src/base/bytes/bytes.ts";
import { LIMITS_FOLDER } from "../../../src/layouts/prefix-limit.ts";
import type { Limit } from "../../../src/server/space/limit.ts";
import type { Dice } from "./dice.ts";
import { scheduleFaults } from "./faults.ts";
import type { Machine } from "./machine.ts";
import { bytesOf } from "./model.ts";
import { makePlan } from "./plan.ts";
import { sandboxed } from "./sandbox.ts";
import { World } from "./world.ts";

const MEMBERS = 3;
const QUOTA_BYTES = 10e6;
const FAULTS_MS = 8000;
const LOAD_MS = 13_000;
const NEW_KEYS_ONLY = "new/";
const LOWERED = "lowered/";
const LOCK = bytesOf("lock");

/** Each prefix has a limit in one dimension. */
const SCENARIOS = {
  keys: { what: "keys", max: 120, ceiling: 5 * 120 + 1000, prefixes: ["any/", NEW_KEYS_ONLY], puts: 120, valueBytes: 0 },
  // An operator lowers this limit again and again.
  lowered: { what: "keys", max: 120, ceiling: 5 * 120 + 1000, prefixes: [LOWERED], puts: 120, valueBytes: 0 },
  bytes: { what: "bytes", max: 1e6, ceiling: 5e6 + 2 ** 20, prefixes: ["a/", "b/", "c/"], puts: 2, valueBytes: 50_000 },
} as const;

export type LimitScenario = keyof typeof SCENARIOS;

export interface LimitReport {
  readonly violation: string | undefined;
  /** The greatest usage of any prefix, as a multiple of its limit. */
  readonly peak: number;
  readonly timeouts: number;
  /** The limits whose ceiling was checked. */
  readonly changes: number;
}

/** An acknowledged limit. */
interface Change {
  /** As the first member had it. */
  ceiling?: number;
}

class LimitTrial {
  peak = 0;
  timeouts = 0;
  isDone = false;
  /** By the revision of the limit's key, in ascending order. */
  readonly changes = new Map<number, Change>();
  readonly #world: World;
  readonly #scenario: (typeof SCENARIOS)[LimitScenario];
  readonly #folders: string[] = [];

  constructor(world: World, scenario: LimitScenario) {
    this.#world = world;
    this.#scenario = SCENARIOS[scenario];
  }

  async run(): Promise<void> {
    const world = this.#world;
    const { what, max, prefixes } = this.#scenario;
    const dice = world.random(90, 0);
    await world.until(() => world.machines.every(({ life }) => life?.ready), 60_000);
    for (const prefix of prefixes) {
      const request = api.PutRequest.create({ key: bytesOf(LIMITS_FOLDER + prefix), value: bytesOf(JSON.stringify({ [what]: max })) });
      await world.call(dice, dice.pick(world.machines), 5000, ({ kv }, context) => kv.put(request, context));
    }
    if (!(await world.until(() => world.machines.every(({ server }) => server?.prefixLimits.length === prefixes.length), 10_000)))
      world.violate("setup", "a member has not read the limits");
    scheduleFaults(world);
    const endMs = world.now + LOAD_MS;
    const writers = Array.from({ length: 4 }, (_, client) => this.#write(world.random(91, client), endMs));
    await Promise.all([...writers, prefixes[0] === LOWERED && this.#lower(world.random(92, 0), endMs)]);
    const isIdle = (): boolean =>
      world.machines.every(({ server }) => server?.prefixLimits.every(({ pending }) => Object.values(pending).every((one) => one === 0)));
    if (!(await world.until(isIdle, 120_000, 500))) world.violate("P4", "a write still counts as pending");
    this.isDone = true;
  }

  check(): void {
    const world = this.#world;
    const { what, max, ceiling } = this.#scenario;
    const server = world.machines[world.scheduler.current?.index ?? -1]?.server;
    if (server?.state.alarms.any) world.violate("P3", "a member has raised an alarm");
    for (const { meter } of server?.prefixLimits ?? []) {
      this.peak = Math.max(this.peak, meter[what] / max);
      const [check, bound] = meter.prefix === NEW_KEYS_ONLY ? ["P2", MEMBERS * max] : ["P1", MEMBERS * ceiling];
      if (meter[what] > bound) world.violate(check, `${meter.prefix} has ${meter[what]} ${what}, more than ${bound}`);
    }
    for (const limit of server?.prefixLimits ?? []) this.#checkCeiling(limit);
  }

  #checkCeiling(limit: Limit): void {
    const { limitRevision, ceilingRevision } = limit.stored;
    const change = this.changes.get(limitRevision);
    // The member may not have read the ceiling yet.
    if (change === undefined || ceilingRevision <= limitRevision) return;
    const ceiling = limit.ceiling("keys");
    change.ceiling ??= ceiling;
    if (ceiling !== change.ceiling) this.#world.violate("P6", `one limit has the ceilings ${change.ceiling} and ${ceiling}`);
    for (const [revision, { ceiling: earlier = ceiling }] of this.changes)
      if (revision < limitRevision && earlier < ceiling) this.#world.violate("P5", `the ceiling rose from ${earlier} to ${ceiling}`);
  }

  /** The comparison keeps a delayed request from raising the limit again. */
  async #lower(dice: Dice, endMs: number): Promise<void> {
    const world = this.#world;
    const key = bytesOf(LIMITS_FOLDER + LOWERED);
    // Values with as many digits sort by their number.
    for (let keys = 119; world.now < endMs && keys >= 100; keys -= 1) {
      const value = bytesOf(JSON.stringify({ keys }));
      const request = api.TxnRequest.create({
        compare: [api.Compare.create({ key, target: api.CompareTarget.VALUE, result: api.CompareResult.GREATER, value })],
        success: [api.RequestOp.create({ requestPut: api.PutRequest.create({ key, value }) })],
      });
      const machine = dice.pick(world.machines);
      const result = machine.life?.ready ? await world.call(dice, machine, 1000, ({ kv }, context) => kv.txn(request, context)) : undefined;
      if (result?.ok && result.value.succeeded) this.changes.set(result.value.header?.revision ?? 0, {});
      await world.sleep(dice.between(200, 2500));
    }
  }

  /** Each round sends a transaction to every member concurrently. */
  async #write(dice: Dice, endMs: number): Promise<void> {
    const world = this.#world;
    for (; world.now < endMs; await world.sleep(dice.between(1, 150))) {
      const prefix = dice.pick(this.#scenario.prefixes);
      // A member's listeners accept no client before it is ready.
      const ready = world.machines.filter(({ life }) => life?.ready);
      await Promise.all(ready.map((machine) => this.#send(dice, machine, this.#anyTxn(dice, machine, prefix))));
    }
  }

  async #send(dice: Dice, machine: Machine, request: api.TxnRequest): Promise<void> {
    const call = new AbortController();
    const result = await this.#world.call(dice, machine, dice.pick([5, 50, 300]), ({ kv }) => kv.txn(request, { signal: call.signal }));
    if (result.ok || result.reason !== "client-timeout") return;
    this.timeouts += 1;
    this.#world.deliver(machine, () => call.abort(api.rpcError("canceled")));
  }

  /** Most fill a new folder. Clients race to replace or rewrite the newest existing one. */
  #anyTxn(dice: Dice, machine: Machine, prefix: string): api.TxnRequest {
    const { puts, valueBytes } = this.#scenario;
    const put = (key: Uint8Array, bytes: number): api.RequestOp =>
      api.RequestOp.create({ requestPut: api.PutRequest.create({ key, value: new Uint8Array(bytes) }) });
    const remove = (key: Uint8Array, rangeEnd?: Uint8Array): api.RequestOp =>
      api.RequestOp.create({ requestDeleteRange: api.DeleteRangeRequest.create({ key, ...(rangeEnd && { rangeEnd }) }) });
    const fill = (into: string): api.RequestOp[] => Array.from({ length: puts }, (_, n) => put(bytesOf(into + n), valueBytes));
    const txn = (success: api.RequestOp[]): api.TxnRequest => api.TxnRequest.create({ success });
    if (dice.percent(15)) return txn([dice.percent(50) ? put(LOCK, 0) : remove(LOCK)]);
    if (prefix === NEW_KEYS_ONLY && dice.percent(15)) return txn([remove(bytesOf(prefix), bytesOf(`${prefix}~`))]);
    const exists = (folder: string): boolean => folder.startsWith(prefix) && machine.server?.store.has(`${folder}0` as KeyString) === true;
    const other = prefix === NEW_KEYS_ONLY ? undefined : this.#folders.findLast(exists);
    this.#folders.push(`${prefix}${this.#folders.length}/`);
    let ops = fill(this.#folders.at(-1) as string);
    if (other !== undefined && dice.percent(90))
      ops = dice.percent(10) ? fill(other) : [remove(bytesOf(other), bytesOf(`${other}~`)), ...ops];
    if (dice.percent(other === undefined ? 30 : 80)) return txn(ops);
    const compare = [api.Compare.create({ key: LOCK, target: api.CompareTarget.VERSION, version: 0 })];
    const guarded = api.TxnRequest.create({ compare, [dice.pick(["success", "failure"])]: ops });
    return dice.percent(80) ? guarded : txn([api.RequestOp.create({ requestTxn: guarded })]);
  }
}

export async function runLimitTrial(seed: number, scenario: LimitScenario): Promise<LimitReport> {
  const plan = makePlan(seed, {
    members: MEMBERS,
    durationMs: FAULTS_MS,
    etcd: 0,
    faults: ["hung-disk", "slow-disk", "partition", "pause", "crash"],
    faultsEveryMs: 5000,
    network: { clientLossPerMille: 0, clientDelayMs: 0 },
    settings: {
      quotaBackendBytes: QUOTA_BYTES,
      autopilot: false,
      autoCompactionRevisions: 0,
      snapshotCount: 300,
      uncommittedBytesMax: 64 << 20,
    },
  });
  const world = new World(plan);
  const trial = new LimitTrial(world, scenario);
  // The simulator drains the microtasks itself, which it cannot do from within one.
  await new Promise<void>((resolve) =>
    setImmediate(() => {
      sandboxed(() => {
        world.begin();
        void trial.run();
        while (!trial.isDone && world.step(Number.POSITIVE_INFINITY)) trial.check();
      }, false);
      resolve();
    }),
  );
  const changes = [...trial.changes.values()].filter(({ ceiling }) => ceiling !== undefined).length;
  return { violation: world.violation?.message, peak: trial.peak, timeouts: trial.timeouts, changes };
}
