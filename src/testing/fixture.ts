/** Connects servers to the setup and teardown hooks of test frameworks. */

/** `beforeAll` and `afterAll` of vitest and jest, `before` and `after` of node:test. */
export interface Hooks {
  readonly before: (fn: () => Promise<void>) => unknown;
  readonly after: (fn: () => Promise<void>) => unknown;
}

/**
 * Calls `make` before the tests and closes its result after them. The returned accessor works only
 * while the tests run.
 */
export function fixture<T extends { close(): Promise<void> }>(hooks: Hooks, make: () => Promise<T>): () => T {
  let running: T | undefined;
  hooks.before(async () => {
    running = await make();
  });
  hooks.after(async () => {
    const ended = running;
    running = undefined;
    await ended?.close();
  });
  return () => {
    if (running === undefined) throw new Error("the fixture is only available while tests are running");
    return running;
  };
}
