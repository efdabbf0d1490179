/** Waits for a condition. `eventually` would retry an error, which could hide a fault. */
import assert from "node:assert/strict";
import { sleep } from "../../support/waiting.ts";

const PATIENCE_MS = 90_000;
/** Each attempt reads a journal or sends requests. */
const PAUSE_MS = 200;

/** Returns the first result of `check` that is not false. */
export async function until<T>(what: string, check: () => T | false | Promise<T | false>): Promise<T> {
  for (const endMs = performance.now() + PATIENCE_MS; performance.now() < endMs; await sleep(PAUSE_MS)) {
    const result = await check();
    if (result !== false) return result;
  }
  return assert.fail(`not within ${PATIENCE_MS} ms: ${what}`);
}
