/**
 * Opens a store for offline tools. Nothing is cached, and write failures are reported only to the
 * caller.
 */

import type { Clock } from "../../base/clock.ts";
import type { Backend } from "../../storage/backend/index.ts";
import { State } from "./state.ts";

export interface OpenStateOptions {
  readonly clock: Clock;
  readonly defer: (fn: () => void) => void;
}

/** Closes the store when it cannot be read. @throws errors of damage, the backend's error */
export async function openState({ clock, defer }: OpenStateOptions, backend: Backend): Promise<State> {
  try {
    return await State.open({
      backend,
      valueCacheBytes: 0,
      learnersMax: Number.POSITIVE_INFINITY,
      yieldNow: () => new Promise<void>(defer),
      nowMs: () => clock.monotonicMs(),
      onBackendFailed: () => undefined,
    });
  } catch (error) {
    await backend.close();
    throw error;
  }
}
