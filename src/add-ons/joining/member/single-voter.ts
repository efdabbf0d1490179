/** Recognizes a cluster of replicas that has shrunk to one voter. */

import type { Membership } from "../../../server/state/membership.ts";
import { expectedReplicas, type ReplicaConfig } from "../protocol.ts";

/** An entry in the errors of Status. `doctor` recognizes its beginning. */
const SINGLE_VOTER = "holdfast: the cluster has shrunk to one voter, and tolerates no failure";

/**
 * Undefined for a cluster that never had more members, and for one whose settings say that it is now
 * meant to have one.
 */
export function singleVoterError(replica: ReplicaConfig, membership: Membership): string | undefined {
  if (membership.voters().length !== 1) return undefined;
  const expected = expectedReplicas(replica);
  const hasShrunk = membership.list().some(({ id }) => membership.isDemoted(id)) || (expected > 1 && membership.removedIds().length > 0);
  return hasShrunk ? SINGLE_VOTER : undefined;
}
