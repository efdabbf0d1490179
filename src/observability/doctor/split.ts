/** Finds separate clusters that were meant to be one. */
import type { ClusterReport, Finding, MemberReport } from "../../api/diagnostics.contract.ts";
import { finding, hexOf, nameOf, namesOf } from "./subject.ts";

const ADVICE =
  "Each accepts writes that the others never see. Stop the clients and save a snapshot of each. Keep the cluster with the right " +
  "data, and add the other members to it with empty data directories.";

export function isInOtherCluster({ id }: MemberReport, { members }: ClusterReport): boolean {
  return members.some(({ vitals }) => vitals?.foreignFounders?.includes(id));
}

/** A cluster that was founded beside an existing one, which its `--initial-cluster` names. */
export function secondCluster(report: ClusterReport): Finding[] {
  const urls = report.members.filter((member) => isInOtherCluster(member, report)).flatMap(({ peerUrls }) => peerUrls);
  if (urls.length === 0) return [];
  const started = report.members.filter(({ name }) => name !== "");
  const summary = `${namesOf(started)} founded a second cluster: their --initial-cluster names ${urls.join(", ")}, where another cluster responded.`;
  return [finding("second-cluster", "critical", started, summary, ADVICE)];
}

/** A member that was forced out of a cluster that still runs. Its own report is enough. */
export function splitOff({ members }: ClusterReport): Finding[] {
  return members.flatMap((member) => {
    const ids = member.vitals?.splitFrom?.map(hexOf).join(", ");
    if (!ids) return [];
    const summary = `--force-new-cluster has split ${nameOf(member)} from members that still run as a separate cluster: ${ids}.`;
    return finding("split-brain", "critical", [member], summary, ADVICE);
  });
}

/** With another cluster ID, a removed member's machine may simply have been reused. */
export function separatePeers({ clusterId, separatePeers: peers = [] }: ClusterReport): Finding[] {
  if (peers.length === 0) return [];
  const urls = [...new Set(peers.map(({ url }) => url))].join(", ");
  const summary = `--initial-cluster names ${urls}, where members of a separate cluster run.`;
  const advice = `If that is intended, remove them from the flag. Otherwise the cluster is split. ${ADVICE}`;
  const hasSameId = peers.some((peer) => peer.clusterId === clusterId);
  return [hasSameId ? finding("split-brain", "critical", [], summary, advice) : finding("cluster-id", "warning", [], summary, advice)];
}

/**
 * Clusters with the same ID, as restores and `--force-new-cluster` can create them. `views` are by
 * endpoint, and were collected concurrently.
 */
export function splitBrain(views: ReadonlyMap<string, ClusterReport>): Finding[] {
  const sides: [string, ClusterReport][] = [];
  for (const [endpoint, view] of views) {
    if (view.members.some(({ isThis, isLearner, status }) => isThis && (isLearner || status?.leader === undefined))) continue;
    if (sides.every(([, other]) => excludes(view, other) || excludes(other, view))) sides.push([endpoint, view]);
  }
  if (sides.length < 2) return [];
  const summary = `${sides.map(([endpoint]) => endpoint).join(", ")} belong to ${sides.length} separate clusters with the same ID.`;
  return [finding("split-brain", "critical", [], summary, ADVICE)];
}

/** True if two processes act as one member, or if the other's leader is not a member here. */
function excludes(view: ClusterReport, other: ClusterReport): boolean {
  const [own, theirs] = [view, other].map(({ members }) => members.find(({ isThis }) => isThis));
  if (own === undefined || theirs === undefined) return false;
  // etcd reports no instance.
  if (own.id === theirs.id) return own.vitals?.instance !== theirs.vitals?.instance || own.clientUrls.join() !== theirs.clientUrls.join();
  const leader = theirs.status?.leader;
  return leader !== own.status?.leader && !view.members.some(({ id }) => id === leader);
}
