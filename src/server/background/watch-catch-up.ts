/** Serves lagging (unsynced) watchers from history, in rounds. The scheduler limits their time. */
import type { Timers } from "../../base/async/timers.ts";
import type { MvccStore } from "../../mvcc/index.ts";
import type { WatchHub } from "../../watch/index.ts";

/**
 * Watchers that start lagging this soon after a round are batched into the next one. Watches on
 * past revisions often arrive by the thousand, and each response costs a write.
 */
const GATHER_MS = 10;

export interface WatchCatchUpOptions {
  readonly timers: Timers;
  hub(): WatchHub;
  /**
   * The current store. After a snapshot replaces it, the watchers continue from the new one.
   */
  store(): MvccStore;
  /** False while the store is being replaced, and once the member has stopped. */
  mayRun(): boolean;
  onFatal(error: unknown): void;
}

export class WatchCatchUp {
  readonly #options: WatchCatchUpOptions;
  #running = false;
  #gathering = false;
  #awaited = false;

  constructor(options: WatchCatchUpOptions) {
    this.#options = options;
  }

  kick(): void {
    if (this.#running || !this.#options.mayRun()) return;
    if (this.#gathering) {
      this.#awaited = true;
      return;
    }
    this.#running = true;
    const hub = this.#options.hub();
    const source = this.#options.store();
    hub.catchUp().then(
      () => {
        this.#running = false;
        if (!this.#options.mayRun()) return;
        this.#awaited = hub.lagging;
        this.#gather();
      },
      (error: unknown) => {
        this.#running = false;
        if (source === this.#options.store()) this.fail(error);
      },
    );
  }

  /** A read of the current store failed. That is expected while the store is being closed. */
  fail(error: unknown): void {
    if (this.#options.mayRun()) this.#options.onFatal(error);
  }

  #gather(): void {
    this.#gathering = true;
    this.#options.timers.after(GATHER_MS, () => {
      this.#gathering = false;
      if (!this.#awaited) return;
      this.#awaited = false;
      this.kick();
    });
  }
}
