/**
 * Decides whether a member sends its gRPC clients to the other members.
 *
 * Where etcd exits, a member keeps its ports open. It must then keep gRPC clients away, because
 * they send calls to every connected endpoint and do not retry a write.
 * - While it starts, restores or waits to join, new connections wait until it is ready.
 * - While it is out of service, open connections get GOAWAY, and new ones are held and then closed.
 * - While it stops, open connections get GOAWAY, and new ones are refused.
 * - Without a leader, as a learner and under an alarm, it serves all connections.
 *
 * A member is out of service while it heals, rejoins, is superseded, checks for a successor or is
 * paused for lack of its failover lease. So is one that has failed or restarts in process, unless
 * it is the only member: its clients have no other, and get the reason instead.
 *
 * A held connection gets no SETTINGS frame, so a gRPC library does not use it
 * (`transports/grpc/http2/held-connection.ts`). It is served if the outage ends within a second.
 */
import type { EtcdError } from "../../base/errors.ts";
import { RejoiningError, type Server } from "../../server/index.ts";

export interface MemberCondition {
  readonly instance: Server | undefined;
  /** Defined between two instances. */
  readonly outage: EtcdError | undefined;
}

/** It runs for every read from a client's socket, so it is cheap while the member serves. */
export function isOutOfService({ instance, outage }: MemberCondition, hasFailed: boolean): boolean {
  if (instance === undefined) return false;
  // Healing or fenced. Even the only member of a cluster may have a successor.
  if (outage === undefined && !hasFailed) return instance.services.health.outage() !== undefined;
  // The clients of a single-node cluster have no other member, so the reason serves them better.
  return outage instanceof RejoiningError || !isOnlyMember(instance);
}

function isOnlyMember({ state, memberId }: Server): boolean {
  const members = state.membership.list();
  return members.length === 1 && members[0]?.id === memberId;
}
