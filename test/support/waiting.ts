/** Waiting for what is to happen, without guessing how long it takes. */

/** Gives what is waited for; undefined, false or an error while it is not there. */
export type Check<T> = () => T | undefined | false | Promise<T | undefined | false>;

/** Only what never happens should meet it, on however busy a machine. */
const PATIENCE_MS = 60_000;
/**
 * A look costs little within this process, and a request to another one. What took long is looked
 * at less often.
 */
const PAUSE_MIN_MS = 2;
const PAUSE_MAX_MS = 100;
const PAUSE_SHARE = 20;

/**
 * Waits until `check` gives something, and gives that. What it was is told, if it does not come: by
 * `what`, or by the text of `check`.
 */
export async function eventually<T>(what: string, check: Check<T>, withinMs?: number): Promise<T>;
export async function eventually<T>(check: Check<T>, what?: () => string): Promise<T>;
export async function eventually<T>(first: string | Check<T>, second?: Check<T> | (() => string), withinMs = PATIENCE_MS): Promise<T> {
  const check = (typeof first === "string" ? second : first) as Check<T>;
  const beganMs = performance.now();
  let cause: unknown;
  for (;;) {
    try {
      const value = await check();
      if (value !== undefined && value !== false) return value;
      cause = undefined;
    } catch (error) {
      cause = error;
    }
    const passedMs = performance.now() - beganMs;
    if (passedMs > withinMs) {
      const what = typeof first === "string" ? first : second === undefined ? first.toString() : second();
      throw new Error(`not within ${withinMs} ms: ${what}`, { cause });
    }
    await sleep(Math.min(PAUSE_MAX_MS, Math.max(PAUSE_MIN_MS, passedMs / PAUSE_SHARE)));
  }
}

export function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/** Lets everything that is ready to happen happen, to see that something does not. */
export async function settle(): Promise<void> {
  for (let i = 0; i < 20; i++) await sleep(1);
}
