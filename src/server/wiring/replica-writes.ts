/**
 * Checks that a replica, or a member with a backup, may accept a write: before the proposal and again
 * before the acknowledgement. The member may be paused, cut off or fenced in between.
 */
import { rpcError } from "../../api/rpc-errors.ts";
import { pause, settlesWithin } from "../../base/async/waiting.ts";
import type { CallContext } from "../calls/services.contract.ts";
import type { RaftRequest } from "../consensus/raft-request.ts";
import type { ServiceCore } from "../services/core.ts";
import type { Writes } from "../services/writes.ts";
import type { Assembled, Member } from "./member.ts";

const FENCE_POLL_MS = 50;
/** These pass through the log, but change nothing that a recovery keeps. */
const READS: ReadonlySet<RaftRequest["kind"]> = new Set([
  "authenticate",
  "alarm",
  "auth-status",
  "auth-user-get",
  "auth-user-list",
  "auth-role-get",
  "auth-role-list",
]);

export function replicaWrites(assembled: Assembled, writes: Writes): ServiceCore["propose"] {
  return <Result>(request: RaftRequest, context: CallContext): Promise<Result> => {
    const member = assembled();
    const propose = (): Promise<Result> =>
      writes.propose<Result>(request, context).then((result) => acknowledge(member, request, context, result));
    const checking = untilOwnerChecked(member);
    const waiting = checking?.then(() => untilWritable(member, request, context) ?? true) ?? untilWritable(member, request, context);
    // Every etcd client knows that nothing has happened after this error.
    return waiting === undefined ? propose() : waiting.then((mayWrite) => (mayWrite ? propose() : Promise.reject(rpcError("no-leader"))));
  };
}

/**
 * An embedding program can send requests before the member is ready. They must not reach a store
 * that turns out not to own its backup. Undefined if there is nothing to wait for.
 */
export function untilOwnerChecked(
  member: Pick<Member, "backup" | "deps" | "requestTimeoutMs">,
  wait: "pending" | "pendingForReads" = "pending",
): Promise<void> | undefined {
  const owner = member.backup?.owner;
  const pending = owner?.[wait];
  if (pending === undefined) return undefined;
  return settlesWithin(member.deps.clock, member.requestTimeoutMs, pending).then((isChecked) => {
    if (!isChecked || owner?.rejection !== undefined) throw rpcError("no-leader");
  });
}

/** Rejects with an error that leaves the write's outcome unknown. */
function acknowledge<Result>(member: Member, request: RaftRequest, context: CallContext, result: Result): Result | Promise<Result> {
  const waiting = member.whyFenced() === undefined ? untilWritable(member, request, context) : untilUnfenced(member);
  if (waiting === undefined) return result;
  return waiting.then((isOpen) => (isOpen ? acknowledge(member, request, context, result) : Promise.reject(rpcError("timeout"))));
}

function untilWritable({ manager }: Member, { kind }: RaftRequest, context: CallContext): Promise<boolean> | undefined {
  return READS.has(kind) ? undefined : manager?.untilWritable?.(context);
}

async function untilUnfenced(member: Member): Promise<boolean> {
  for (let waitedMs = 0; member.whyFenced() !== undefined; waitedMs += FENCE_POLL_MS) {
    if (waitedMs >= member.requestTimeoutMs || member.shutdown.stopped !== undefined) return false;
    await pause(member.deps.clock, FENCE_POLL_MS, undefined);
  }
  return true;
}
