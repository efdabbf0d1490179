/** Lets long-running recipes wait out a failover or a loss of quorum. */

import { backoffMs } from "../../base/async/backoff.ts";
import type { Clock } from "../../base/clock.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import type { EtcdClient } from "../client.ts";
import { type CallOptions, pause } from "../deadline.ts";
import { ClosedError } from "../errors.ts";

/** Short, so that a request to a dead leader is sent again soon after the election. */
const ATTEMPT_FIRST_MS = 1000;
const ATTEMPT_MAX_MS = 8000;
const PAUSE_FIRST_MS = 20;
const PAUSE_MAX_MS = 500;
/** etcd reports these with the status code Unknown. */
const OUTAGE_REASONS: ReadonlySet<string> = new Set(["too-many-requests", "raft-proposal-dropped", "raft-stopped", "not-primary-lessor"]);

/** Whether the cluster was unreachable, without a leader or overloaded. */
export function isOutage(error: unknown): boolean {
  if (!EtcdError.is(error)) return false;
  return error.grpcCode === GrpcCode.Unavailable || error.grpcCode === GrpcCode.DeadlineExceeded || OUTAGE_REASONS.has(error.reason);
}

/** Whether a session ended or could not be opened, so that a new session may work. */
export function needsNewSession(error: unknown): boolean {
  return isOutage(error) || (EtcdError.is(error) && ["lock-lost", "lease-lost", "lease-not-found"].includes(error.reason));
}

/**
 * Aborts `stop` when the client is closed or its embedded member has failed permanently. The errors
 * of a failed member look like an outage, but that one never ends. Returns a function that cancels
 * this.
 * @internal
 */
export function abortWhenUnusable(client: Pick<EtcdClient, "failure" | "onClose">, stop: AbortController): () => void {
  const { failure } = client;
  if (failure.error !== undefined) stop.abort(failure.error);
  const forgetFailure = failure.onEnd((error) => stop.abort(error));
  const forgetClose = client.onClose(() => stop.abort(new ClosedError()));
  return () => {
    forgetFailure();
    forgetClose();
  };
}

/**
 * Sends an idempotent request until the cluster responds or `signal` is aborted.
 * @param request receives the number of earlier attempts
 * @throws the signal's error, or any error that is not an outage
 */
export async function despiteOutages<T>(
  clock: Clock,
  signal: AbortSignal | undefined,
  request: (retries: number) => Promise<T>,
): Promise<T> {
  for (let retries = 0; ; retries++) {
    try {
      return await request(retries);
    } catch (error) {
      if (!isOutage(error)) throw error;
    }
    await pause(clock, backoffMs(retries, PAUSE_FIRST_MS, PAUSE_MAX_MS), signal);
  }
}

/** Like {@link despiteOutages}, with short timeouts at first, for a quick failover. */
export function untilAnswered<T>(clock: Clock, signal: AbortSignal | undefined, request: (options: CallOptions) => Promise<T>): Promise<T> {
  return despiteOutages(clock, signal, (retries) => request({ signal, timeoutMs: backoffMs(retries, ATTEMPT_FIRST_MS, ATTEMPT_MAX_MS) }));
}
