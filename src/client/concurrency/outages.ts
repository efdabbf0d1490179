/** Lets long-running recipes wait out a failover or a loss of quorum. */
import type { Clock } from "../../base/clock.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import { type CallOptions, pause } from "../deadline.ts";

/** Short, so that a request to a dead leader is sent again soon after the election. */
const ATTEMPT_FIRST_MS = 1000;
const ATTEMPT_MAX_MS = 8000;
const PAUSE_FIRST_MS = 20;
const PAUSE_MAX_MS = 500;

/** Whether the cluster was unreachable, without a leader or overloaded. */
export function isOutage(error: unknown): boolean {
  if (!EtcdError.is(error)) return false;
  if (error.grpcCode === GrpcCode.Unavailable || error.grpcCode === GrpcCode.DeadlineExceeded) return true;
  // etcd reports some of these with the status code Unknown.
  return error.reason.startsWith("timeout") || TEMPORARY_REASONS.has(error.reason);
}

const TEMPORARY_REASONS: ReadonlySet<string> = new Set(["too-many-requests", "raft-proposal-dropped", "not-primary-lessor"]);

/** Whether a session ended or could not be opened, so that a new session may work. */
export function needsNewSession(error: unknown): boolean {
  return isOutage(error) || (EtcdError.is(error) && ["lock-lost", "lease-lost", "lease-not-found"].includes(error.reason));
}

/**
 * Sends an idempotent request until the cluster responds or `signal` is aborted.
 * @throws the signal's error, or any error that is not an outage
 */
export async function untilAnswered<T>(
  clock: Clock,
  signal: AbortSignal | undefined,
  request: (options: CallOptions) => Promise<T>,
): Promise<T> {
  for (let factor = 1; ; factor *= 2) {
    try {
      return await request({ signal, timeoutMs: Math.min(ATTEMPT_FIRST_MS * factor, ATTEMPT_MAX_MS) });
    } catch (error) {
      if (!isOutage(error)) throw error;
    }
    await pause(clock, Math.min(PAUSE_FIRST_MS * factor, PAUSE_MAX_MS), signal);
  }
}
