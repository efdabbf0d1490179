/** A pending timer. */
export interface Timer {
  /** Forgets the timer; a no-op when it has fired. */
  cancel(): void;
}

/** Longest wait of a timer, in ms. */
export const TIMER_MS_MAX = 2 ** 31 - 1;

/** @internal A client's lease, whose keep-alives the test kit may skip. */
export interface KeptLease {
  readonly id: bigint;
  /** Whether a keep-alive that was sent after `ms` has succeeded, and the next one is not due. */
  isHealthySince(ms: number): boolean;
  /** Acts as if a keep-alive had succeeded now. */
  fastForward(): void;
}

/** The only source of time. Implementations: `system/clock.ts` and the simulator's. */
export interface Clock {
  /** @internal True for the real clock of this process. */
  readonly isSystem?: boolean;
  /** @internal True for the clients of `faultRun`, where the seed alone must determine the run. */
  readonly isSeeded?: boolean | undefined;
  /**
   * Fractional milliseconds from an arbitrary start. It never decreases, and keeps running during
   * SIGSTOP and stalls.
   */
  monotonicMs(): number;
  /** Milliseconds since the Unix epoch. It may jump, so timeouts and locks must not use it. */
  wallMs(): number;
  /** @internal How far a test's fake `Date` has moved `wallMs`. */
  fakedMs?(): number;
  /**
   * @internal Only on the test kit's clock: the same time, for heartbeats and polling. Its timers
   * fire late when a test skips idle time.
   */
  readonly background?: Clock;
  /** @internal Only on the test kit's clock: how much of `monotonicMs` has not really passed. */
  skippedMs?(): number;
  /**
   * @internal Only on the test kit's clock, which waits in real time for the program's `work`. It
   * waits less for a `name` whose earlier work did not end.
   */
  track?(work: Promise<unknown>, name?: string): void;
  /** @internal Only on the test kit's clock, which does not count time as idle during `request`. */
  trackRequest?(request: Promise<unknown>): void;
  /** @internal Only on the test kit's clock: the same time, for the timers of `lease`. */
  forLease?(lease: KeptLease): Clock;
  /** @internal Only on the test kit's clock: `startEtcd` has started this server with it. */
  onServer?(server: object): void;
  /**
   * Calls `fn` once, `ms` from now or later. `ms` up to 2^31-1; longer waits are cut to that, so
   * re-check on wake-up.
   */
  timer(ms: number, fn: () => void): Timer;
}
