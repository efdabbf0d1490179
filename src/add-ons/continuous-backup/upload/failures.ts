/** Records and logs the failures of the backup's tasks, and spaces their retries. */
import { backoffMs } from "../../../base/async/backoff.ts";
import type { Clock } from "../../../base/clock.ts";
import type { Logger } from "../../../base/logger.ts";
import type { BackupStatus } from "../../../server/member/add-ons.contract.ts";
import { ArchiveError, messageOf } from "../errors.ts";

export type Task = "changes" | "snapshot" | "retention" | "check";

const RETRY_MS: Readonly<Record<Task, readonly [first: number, max: number]>> = {
  changes: [100, 2000],
  // Each attempt reads the store again.
  snapshot: [500, 60_000],
  retention: [5000, 600_000],
  check: [60_000, 60_000],
};
const LOG_MS = 60_000;
/** A failure that lasts longer also becomes a process warning, because most programs pass no logger. */
const WARN_MS = 10_000;

export class Failures {
  total = 0;
  last: BackupStatus["lastError"];
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #failing = new Map<
    Task,
    { readonly count: number; readonly retryMs: number; readonly loggedMs: number; readonly warnMs: number; readonly isLasting: boolean }
  >();
  readonly #onWarning: (text: string) => void;

  constructor(clock: Clock, logger: Logger, onWarning: (text: string) => void) {
    this.#onWarning = onWarning;
    this.#clock = clock;
    this.#logger = logger;
  }

  get any(): boolean {
    return this.#failing.size > 0;
  }

  /** How often the task has failed since it last succeeded. */
  count(task: Task): number {
    return this.#failing.get(task)?.count ?? 0;
  }

  /** Whether retries cannot help. */
  isLasting(task: Task): boolean {
    return this.#failing.get(task)?.isLasting === true;
  }

  /** The time until the task may be retried; 0 if it may run now. */
  waitMs(task: Task): number {
    return Math.max(0, (this.#failing.get(task)?.retryMs ?? 0) - this.#clock.monotonicMs());
  }

  failed(task: Task, error: unknown): void {
    const now = this.#clock.monotonicMs();
    const before = this.#failing.get(task);
    const isLogged = before === undefined || now - before.loggedMs >= LOG_MS;
    const count = this.count(task);
    const [first, max] = RETRY_MS[task];
    // An ArchiveError does not pass by itself.
    const warnMs = before?.warnMs ?? (error instanceof ArchiveError ? now : now + WARN_MS);
    if (now >= warnMs) this.#onWarning(`the continuous backup is failing: ${messageOf(error)}`);
    this.#failing.set(task, {
      warnMs: now >= warnMs ? Number.POSITIVE_INFINITY : warnMs,
      isLasting: error instanceof ArchiveError,
      count: count + 1,
      retryMs: now + backoffMs(count, first, max),
      loggedMs: isLogged ? now : before.loggedMs,
    });
    this.total += 1;
    this.last = { message: messageOf(error), atMs: this.#clock.wallMs() };
    if (isLogged) this.#logger.warn({ task, error: this.last.message }, "continuous backup failed; retrying");
  }

  succeeded(task: Task): void {
    if (this.#failing.delete(task)) this.#logger.info({ task }, "continuous backup recovered");
  }

  /** The task is no longer this member's. */
  forget(task: Task): void {
    this.#failing.delete(task);
  }
}
