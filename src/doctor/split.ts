/** Finds separate clusters with the same ID, as restores and `--force-new-cluster` can create them. */
import type { ClusterReport, Finding } from "./doctor.contract.ts";
import { finding } from "./subject.ts";

/** `views` are by endpoint, and were collected concurrently. */
export function splitBrain(views: ReadonlyMap<string, ClusterReport>): Finding[] {
  const sides: [string, ClusterReport][] = [];
  for (const [endpoint, view] of views) {
    if (view.members.some(({ isThis, isLearner, status }) => isThis && (isLearner || status?.leader === undefined))) continue;
    if (sides.every(([, other]) => excludes(view, other) || excludes(other, view))) sides.push([endpoint, view]);
  }
  if (sides.length < 2) return [];
  const summary = `${sides.map(([endpoint]) => endpoint).join(", ")} belong to ${sides.length} separate clusters with the same ID.`;
  const advice =
    "Each accepts writes that the others never see. Stop the clients and save a snapshot of each. Keep the cluster with the right " +
    "data, and add the other members to it with empty data directories.";
  return [finding("split-brain", "critical", [], summary, advice)];
}

/** True if two processes act as one member, or if the other's leader is not a member here. */
function excludes(view: ClusterReport, other: ClusterReport): boolean {
  const [own, theirs] = [view, other].map(({ members }) => members.find(({ isThis }) => isThis));
  if (own === undefined || theirs === undefined) return false;
  // etcd and earlier releases report no instance.
  if (own.id === theirs.id) return own.vitals?.instance !== theirs.vitals?.instance || own.clientUrls.join() !== theirs.clientUrls.join();
  const leader = theirs.status?.leader;
  return leader !== own.status?.leader && !view.members.some(({ id }) => id === leader);
}
