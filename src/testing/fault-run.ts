/**
 * Deterministic fault injection for programs. A cluster and its clients run in simulated time with
 * faults chosen by a seed, so every failure is reproducible.
 */

import type { Clock } from "../base/clock.ts";
import { type Random, seededRandom } from "../base/random.ts";
import type { EtcdClient } from "../client/index.ts";
import { checkValue, choice, OptionNames } from "../client/index.ts";
import { FAULT_KINDS, type FaultKind, planFaults } from "./simulation/fault-plan.ts";
import { takeGlobals } from "./simulation/sim-globals.ts";
import { type FaultEvent, World, type WorldOptions } from "./simulation/world.ts";

export interface FaultRunOptions<T> {
  /**
   * An integer. The same seed gives the same run, provided that `body` uses only the run's time,
   * randomness and input.
   */
  readonly seed: number;
  /** The number of members. Default 3. */
  readonly members?: number | undefined;
  /** Simulated milliseconds during which faults are injected. Default 20,000. */
  readonly durationMs?: number | undefined;
  /**
   * Simulated milliseconds within which `body` must finish after the faults end. Default 120,000.
   */
  readonly settleMs?: number | undefined;
  /** The kinds of faults to inject. Default: all. */
  readonly faults?: readonly FaultKind[] | undefined;
  /** The members' limit on the operations of a transaction. Default 128; `joinCluster` has 1024. */
  readonly maxTxnOps?: number | undefined;
  /** The program under test. It should run until `run.signal` is aborted, and then finish. */
  readonly body: (run: FaultRun) => Promise<T>;
  /** @internal */
  readonly world?: WorldOptions | undefined;
}

/** The environment passed to the program under test. */
export interface FaultRun {
  readonly seed: number;
  /** Seeded randomness. The run also seeds `Math.random`, `randomUUID` and `getRandomValues`. */
  readonly random: Random;
  /**
   * The simulated clock. During the run, Node's timers (also `node:timers/promises`), `Date`,
   * `performance.now`, `process.hrtime` and `AbortSignal.timeout` follow it too.
   */
  readonly clock: Clock;
  /** Aborted when all faults have been healed. From then on, requests to the cluster succeed. */
  readonly signal: AbortSignal;
  /**
   * Creates a client with its own connections, which faults affect independently. It is closed when
   * the run ends.
   */
  client(name?: string): EtcdClient;
  /** Resolves after `ms` of simulated time. */
  sleep(ms: number): Promise<void>;
}

export interface FaultRunResult<T> {
  /** The return value of `body`. */
  readonly value: T;
  readonly seed: number;
  /** The faults that were injected into the cluster and its clients. */
  readonly faults: readonly FaultEvent[];
  readonly simulatedMs: number;
  /** Identical runs have the same fingerprint. */
  readonly fingerprint: string;
}

/** The program failed or did not finish. `cause` is the error that `body` threw. */
export class FaultRunError extends Error {
  readonly seed: number;
  readonly faults: readonly FaultEvent[];

  constructor(facts: { seed: number; faults: readonly FaultEvent[]; what: string }, options?: { cause?: unknown }) {
    const history = facts.faults.map(({ atMs, what }) => `  ${atMs} ms: ${what}`).join("\n");
    super(`seed ${facts.seed}: ${facts.what}\ninjected faults:\n${history === "" ? "  none" : history}`, options);
    this.name = "FaultRunError";
    this.seed = facts.seed;
    this.faults = facts.faults;
  }
}

const DURATION_MS = 20_000;
const SETTLE_MS = 120_000;
const MEMBERS = 3;
const OPTIONS = new OptionNames<FaultRunOptions<unknown>>({
  seed: true,
  members: true,
  durationMs: true,
  settleMs: true,
  faults: true,
  maxTxnOps: true,
  body: true,
  world: true,
});

/** Runs patch the same globals, so they are serialized. */
let last: Promise<unknown> = Promise.resolve();

/**
 * Runs `body` against a cluster under fault injection. The members are complete servers with
 * simulated disks, network and time, so twenty seconds take less than one. Concurrent calls run one
 * after another.
 *
 * Do not use real I/O (sockets, files, child processes) in `body`. It never completes in simulated
 * time.
 *
 * The run controls the global timers, `node:timers`, `node:timers/promises`, `AbortSignal.timeout`,
 * `Date`, `performance.now`, `process.hrtime`, `Math.random` and `crypto.randomUUID`.
 * @throws FaultRunError
 */
export function faultRun<T>(options: FaultRunOptions<T>): Promise<FaultRunResult<T>> {
  const run = last.then(() => runOnce(options));
  last = run.catch(() => undefined);
  return run;
}

async function runOnce<T>(options: FaultRunOptions<T>): Promise<FaultRunResult<T>> {
  OPTIONS.check("faultRun", options);
  const { seed, members = MEMBERS, durationMs = DURATION_MS, settleMs = SETTLE_MS, faults = FAULT_KINDS, body } = options;
  if (!Number.isSafeInteger(seed)) throw new Error(`seed must be an integer, not ${seed}`);
  if (!Number.isInteger(members) || members < 1) throw new Error(`members must be an integer of at least 1, not ${members}`);
  for (const kind of faults) checkValue("a fault", kind, choice(FAULT_KINDS));
  const world = new World(seed, members, { ...options.world, maxTxnOps: options.maxTxnOps });
  const release = takeGlobals(world.clock, seededRandom(BigInt(seed) ^ 0xc4a7ce5n));
  const failed = (what: string, cause: unknown): FaultRunError => new FaultRunError({ seed, faults: world.events, what }, { cause });
  try {
    await world.start();
    const over = new AbortController();
    const undo: (() => void)[] = [];
    for (const fault of planFaults({ seed, durationMs, kinds: faults })) {
      world.clock.timer(fault.atMs, () => {
        const heal = world.apply(fault);
        undo.push(heal);
        world.clock.timer(fault.forMs, heal);
      });
    }
    world.clock.timer(durationMs, () => {
      for (const heal of undo) heal();
      over.abort();
    });
    const outcome = watched((async () => body(runOf(world, seed, over.signal)))());
    const endMs = durationMs + settleMs;
    await world.drive(() => outcome.settled || world.failure !== undefined || world.nowMs > endMs);
    if (world.failure !== undefined) throw failed(`a member failed: ${describe(world.failure)}`, world.failure);
    if (!outcome.settled) throw failed(`the program did not finish within ${settleMs} ms after the last fault`, undefined);
    if ("error" in outcome) throw failed(describe(outcome.error), outcome.error);
    return {
      value: outcome.value as T,
      seed,
      faults: world.events,
      simulatedMs: Math.round(world.nowMs),
      fingerprint: world.clock.fingerprint,
    };
  } finally {
    world.end();
    release();
  }
}

function runOf(world: World, seed: number, signal: AbortSignal): FaultRun {
  let clients = 0;
  return {
    seed,
    random: world.random,
    clock: world.clock,
    signal,
    client(name) {
      clients += 1;
      return world.newClient(name ?? `client ${clients}`);
    },
    sleep: (ms) =>
      new Promise((resolve) => {
        world.clock.timer(ms, resolve);
      }),
  };
}

interface Outcome<T> {
  settled: boolean;
  value?: T;
  error?: unknown;
}

function watched<T>(promise: Promise<T>): Outcome<T> {
  const outcome: Outcome<T> = { settled: false };
  promise.then(
    (value) => {
      outcome.value = value;
      outcome.settled = true;
    },
    (error: unknown) => {
      outcome.error = error;
      outcome.settled = true;
    },
  );
  return outcome;
}

function describe(error: unknown): string {
  return Error.isError(error) ? error.message : String(error);
}
