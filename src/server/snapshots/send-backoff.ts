import { backoffMs } from "../../base/async/backoff.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import type { MemberId } from "../../base/ids.ts";

const PAUSE_MIN_MS = 500;
const PAUSE_MAX_MS = 60_000;

/** Failed attempts to send a snapshot to one member since the last success. */
interface Refusals {
  count: number;
  /** Delays the report of the last failure. */
  timer: Timer | undefined;
}

/**
 * Exponential backoff for snapshots that a member rejects, for example because its disk is full.
 * Preparing and sending a snapshot is expensive. Raft retries when it learns of the failure, so the
 * backoff delays that report.
 */
export class SendBackoff {
  readonly #clock: Clock;
  readonly #members = new Map<MemberId, Refusals>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Cancels the pending report, because Raft has already started another attempt. */
  sending(member: MemberId): void {
    this.#members.get(member)?.timer?.cancel();
  }

  arrived(member: MemberId): void {
    this.#members.delete(member);
  }

  /**
   * Calls `report` immediately after the first failure, and with a delay after later ones. Returns
   * the delay.
   */
  refused(member: MemberId, report: () => void): number {
    const refusals = this.#members.getOrInsertComputed(member, () => ({ count: 0, timer: undefined }));
    const pauseMs = refusals.count === 0 ? 0 : backoffMs(refusals.count - 1, PAUSE_MIN_MS, PAUSE_MAX_MS);
    refusals.count += 1;
    if (pauseMs === 0) report();
    else refusals.timer = this.#clock.timer(pauseMs, report);
    return pauseMs;
  }

  close(): void {
    for (const { timer } of this.#members.values()) timer?.cancel();
  }
}
