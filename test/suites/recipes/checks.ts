/** Helpers for the programs that run under faults. */
import { type EtcdClient, EtcdError, type WatchEvent } from "../../../src/client/index.ts";
import type { FaultRun } from "../../../src/testing/index.ts";

export const MEMBERS = ["m1", "m2", "m3"] as const;
const SETTLE_MS = 60_000;

/** A plain `FaultRun` has no idle period and no compaction. */
export interface RecipeRun extends FaultRun {
  /** Waits for the end of the idle period, if that has begun. */
  readonly untilBusy?: () => Promise<void>;
  /** The events of each revision so far, which the store has compacted. */
  readonly history?: readonly (readonly WatchEvent[])[];
}

/** Something that must never be seen was seen. */
class BrokenPromiseError extends Error {}

export function check(holds: boolean, what: string): void {
  if (!holds) throw new BrokenPromiseError(what);
}

/** What the cluster and the way to it may do to a call. Everything else is a finding. */
export function isExpected(error: unknown): boolean {
  return EtcdError.is(error) && error.reason !== "invalid-use" && error.reason !== "bad-answer";
}

/** Repeats until the faults are over; errors that faults cause are part of the game. */
export async function untilOver(run: RecipeRun, step: () => Promise<void>): Promise<void> {
  while (!run.signal.aborted) {
    if (run.untilBusy !== undefined) await run.untilBusy();
    try {
      await step();
    } catch (error) {
      if (!isExpected(error)) throw error;
      await run.sleep(20 + run.random.below(200));
    }
    await run.sleep(run.random.below(50));
  }
}

/** Like {@link untilOver}, and checks that this caller makes progress once the faults are over. */
export async function untilRecovered(run: RecipeRun, step: () => Promise<void>): Promise<void> {
  await untilOver(run, step);
  await settle(run, "a caller has completed another step", () => step().then(() => true));
}

/** Yields all events under the prefix, and then waits for more. */
export async function* eventsSinceStart(
  run: RecipeRun | undefined,
  client: EtcdClient,
  prefix: string,
): AsyncGenerator<{ readonly events: readonly WatchEvent[] }> {
  if (run?.history === undefined) return yield* client.watch(prefix, { prefix: true, fromRevision: 1 });
  for (let at = 0; ; at += 1) {
    while (at === run.history.length) await run.sleep(100);
    yield { events: run.history[at]?.filter(({ key }) => key.startsWith(prefix)) ?? [] };
  }
}

/** Waits until it is so; the cluster is well again by then. */
export async function settle(run: FaultRun, what: string, holds: () => Promise<boolean>): Promise<void> {
  const endMs = run.clock.monotonicMs() + SETTLE_MS;
  for (;;) {
    let failure = "";
    try {
      if (await holds()) return;
    } catch (error) {
      if (!isExpected(error)) throw error;
      failure = ` (${error})`;
    }
    check(run.clock.monotonicMs() < endMs, `not within a minute after all faults: ${what}${failure}`);
    await run.sleep(500);
  }
}
