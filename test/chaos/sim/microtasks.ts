/**
 * Runs all pending microtasks now, from a synchronous loop: after each simulated event everything
 * that it set off must have happened before the next one begins. V8's own checkpoint is what Node
 * calls between two callbacks of its loop, so a member sees the same order as in a real process, at
 * a hundredth of the cost of a turn of the real loop.
 */
import { setFlagsFromString } from "node:v8";

let checkpoint: (() => void) | undefined;

/** Must be called from a macrotask: inside a microtask V8 ignores it. */
export function drainMicrotasks(): void {
  if (checkpoint === undefined) {
    // The runtime function has no public name. The flag stays on, because V8 may throw the code
    // away and compile it again.
    setFlagsFromString("--allow-natives-syntax");
    checkpoint = new Function("%PerformMicrotaskCheckpoint()") as () => void;
  }
  checkpoint();
}
