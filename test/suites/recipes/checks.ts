/** Helpers for the programs that run under faults. */
import { EtcdError } from "../../../src/client/index.ts";
import type { FaultRun } from "../../../src/testing/index.ts";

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
export async function untilOver(run: FaultRun, step: () => Promise<void>): Promise<void> {
  while (!run.signal.aborted) {
    try {
      await step();
    } catch (error) {
      if (!isExpected(error)) throw error;
      await run.sleep(20 + run.random.below(200));
    }
    await run.sleep(run.random.below(50));
  }
}

/** Waits until it is so; the cluster is well again by then. */
export async function settle(run: FaultRun, what: string, holds: () => Promise<boolean>): Promise<void> {
  const endMs = run.clock.monotonicMs() + 60_000;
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
