/**
 * Members that were only written into `--initial-cluster` found a second cluster if the existing
 * member is down at their first start. They notice when it returns.
 *
 * Invariant: this check stops only a cluster that has never held data.
 */
import type { ClusterId, MemberId } from "../../base/ids.ts";
import { clusterIdOf } from "../start/identity.ts";
import type { State } from "../state/state.ts";
import { parseStamp } from "./history-identity.ts";
import { isEmptyState } from "./new-identity.ts";

/** Why this member must stop, given that a member of another cluster responds at the URL of `peer`. */
export function secondClusterText(state: State, clusterId: ClusterId, peer: MemberId, stamp: string): string | undefined {
  const record = state.membership.get(peer);
  // A responder that never had a quorum may be the misconfigured one.
  if (record?.name !== "" || !isEmptyState(state) || parseStamp(stamp)?.history?.settled !== true) return undefined;
  const hasOnlyFounders = clusterIdOf(state.membership.list().map(({ id }) => id)) === clusterId;
  if (!hasOnlyFounders) return undefined;
  return (
    `cluster ID mismatch: --initial-cluster names ${record.peerUrls.join(",")}, which already belongs to another cluster, so this member ` +
    'has founded a second, empty one. Add it with "member add", and start it with an empty data directory and --initial-cluster-state existing'
  );
}
