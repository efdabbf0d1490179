/** Forwards requests that only the leader can serve. Any member accepts them. */
import type { MessageType } from "../../api/index.ts";
import { rpcError } from "../../api/rpc-errors.ts";
import { signalOf } from "../../base/async/abort-listeners.ts";
import { pause } from "../../base/async/waiting.ts";
import { EtcdError } from "../../base/errors.ts";
import { type MemberId, NO_MEMBER } from "../../base/ids.ts";
import type { Flow } from "../../base/scheduler/flow.ts";
import type { PeerRequestKind, PeerRequestOptions } from "../../net/peer/index.ts";
import { LeaderBound } from "../calls/leader-bound.ts";
import type { CallContext } from "../calls/services.contract.ts";
import type { ServiceCore } from "./core.ts";

/** Describes such a request for both sides. `handle` runs on the leader. */
export interface LeaderCall<Request extends object, Response extends object, Core> {
  readonly kind: PeerRequestKind;
  readonly request: MessageType<Request>;
  readonly response: MessageType<Response>;
  handle(core: Core, request: Request, context: CallContext & { readonly signal: AbortSignal }): Promise<Response>;
}

export type LeaderCore = Pick<ServiceCore, "clock" | "memberId" | "leader" | "tenure" | "requireServing" | "requestPeer" | "deadline">;

const RETRY_MS = 50;

/**
 * Serves the request locally on the leader, and otherwise forwards it. Retries until the request
 * timeout while there is no leader. `doneBefore` interprets an error that follows an unanswered
 * attempt, because the previous leader may have executed the request.
 */
export async function onLeader<Request extends object, Response extends object, Core extends LeaderCore>(
  core: Core,
  call: LeaderCall<Request, Response, Core>,
  request: Request,
  context: CallContext,
  doneBefore?: (error: EtcdError) => Promise<Response> | undefined,
): Promise<Response> {
  const deadline = core.deadline(context);
  const { signal } = deadline;
  let mayBeDone = false;
  try {
    for (;;) {
      const { leader } = core;
      try {
        if (leader === core.memberId) return await call.handle(core, request, { ...context, signal });
        if (leader !== NO_MEMBER) return await forwardToLeader(core, leader, call, request, deadline, context.flow);
      } catch (error) {
        const done = mayBeDone && EtcdError.is(error) ? doneBefore?.(error) : undefined;
        if (done !== undefined) return await done;
        if (!mayRetryOnNextLeader(error) || signal.aborted) throw error;
        mayBeDone ||= error.reason === "peer-unavailable" || error.reason === "leader-changed";
      }
      await pause(core.clock, RETRY_MS, signal, () =>
        core.leader === NO_MEMBER && isTimeout(signal) ? rpcError("no-leader") : signal.reason,
      );
      // A member that has stopped will never learn of a new leader.
      core.requireServing({});
    }
  } finally {
    deadline.done();
  }
}

/** One attempt. Rejects with "leader-changed" as soon as this member no longer follows `leader`. */
export async function forwardToLeader<Request extends object, Response extends object, Core extends LeaderCore>(
  core: Core,
  leader: MemberId,
  call: LeaderCall<Request, Response, Core>,
  request: Request,
  deadline: PeerRequestOptions,
  flow: Flow | undefined,
): Promise<Response> {
  const bound = new LeaderBound(signalOf(deadline), core.tenure, deadline.token);
  try {
    return call.response.decode(await core.requestPeer(leader, call.kind, call.request.encode(request), bound, flow));
  } finally {
    bound.done();
  }
}

/** Serves a request that another member forwarded. */
export async function handleAsLeader<Request extends object, Response extends object, Core>(
  core: Core,
  call: LeaderCall<Request, Response, Core>,
  body: Uint8Array,
  signal: AbortSignal,
): Promise<Uint8Array> {
  return call.response.encode(await call.handle(core, call.request.decode(body), { signal }));
}

/** The server's own request timeout ended the call, not the caller. */
function isTimeout({ reason }: AbortSignal): boolean {
  return EtcdError.is(reason) && reason.reason === "timeout";
}

/**
 * Errors after which the request may be retried with the next leader: the member is not the leader,
 * is stopping, or is unreachable. After "peer-unavailable" the request may have been executed.
 */
const REASONS: ReadonlySet<string> = new Set([
  "leader-changed",
  "not-leader",
  "not-primary-lessor",
  "peer-transport-closed",
  "peer-unavailable",
  "server-stopped",
]);

/** True if the request may be retried with the next leader. */
export function mayRetryOnNextLeader(error: unknown): error is EtcdError {
  return EtcdError.is(error) && REASONS.has(error.reason);
}
