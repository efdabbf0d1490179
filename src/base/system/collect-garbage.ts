import { lateBuiltin } from "./builtin.ts";
import { realTimers } from "./timers.ts";

/**
 * Runs a full garbage collection, which blocks the thread and shrinks the heap. Returns false if
 * Node has no inspector here.
 */
export async function collectGarbage(): Promise<boolean> {
  try {
    const session = new (lateBuiltin<typeof import("node:inspector/promises")>("node:inspector/promises").Session)();
    session.connect();
    // V8 runs the collection as a task that does not wake or hold the event loop.
    const waking = realTimers.setInterval(() => undefined, 1);
    await session.post("HeapProfiler.collectGarbage").finally(() => {
      realTimers.clearInterval(waking);
      // Not from within the inspector's own callback.
      realTimers.setImmediate(() => session.disconnect());
    });
    return true;
  } catch {
    return false;
  }
}
