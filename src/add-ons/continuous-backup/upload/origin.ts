/** Determines the parent of a new backup timeline (see `format/lineage.ts`). */

import { EMPTY_ORIGIN, entryAt, fingerprintOf, sameFingerprint } from "../../../server/history-identity/history-identity.ts";
import { absorbs, BUMP_MARGIN, currentTimelines, hasData, replaces, type Summary } from "../format/lineage.ts";
import { clusterDigest, historyIdentityOfTimeline } from "../format/names.ts";
import type { Origin } from "../format/object.ts";
import { restoredFromOf } from "../owner/provenance.ts";
import type { UploaderParts } from "./context.ts";
import { historyIdentityDigest, precedesIdentity } from "./evidence.ts";

export async function originOf(member: UploaderParts, timelines: readonly Summary[]): Promise<Origin> {
  const restored = await restoredFromOf(member);
  const { timeline: restoredFrom, endedAt, wholeUpTo = -1, mustReplace } = restored ?? {};
  const { historyIdentity } = member.consensus.guard;
  const fork = timelines.findLast(
    ({ name }) => historyIdentity !== undefined && historyIdentityOfTimeline(name) === historyIdentityDigest(member),
  );
  const continued = timelines.findLast((timeline) => hasLastEntry(member, timeline)) ?? (await beforeIdentity(member, timelines));
  // The row outlives the restore. A forced history begins at index 0.
  const isFirst = fork === undefined && continued === undefined && historyIdentity?.first?.index !== 0;
  const parent = isFirst ? timelines.find(({ name }) => name === restoredFrom) : continued;
  // A restore has chosen among all timelines. Any other successor takes the place of one.
  const isRestored = isFirst && (parent !== undefined || isBumpedPast(member, timelines));
  // A data directory that was rolled back lacks changes of its fork, which is thus never deleted.
  const former = parent ?? (fork !== undefined && member.state.store.revision >= fork.newest.revision ? fork : undefined);
  // Automatic restores and `recover` record themselves in the store.
  const isManual = restored === undefined ? member.state.lastRecovery === undefined : endedAt !== undefined;
  const beganWithData = historyIdentity !== undefined && historyIdentity.origin !== EMPTY_ORIGIN;
  const mayBeDrill = isFirst && isManual && mustReplace !== true;
  const current = currentTimelines(timelines).filter(hasData);
  // A drill stays one when it fails over or is forced.
  const followsGuest = !(isFirst && isManual) && former?.origin?.isGuest === true && current.some((one) => one !== former);
  // A restore whose first start is forced has not replaced its source, or has another cluster ID.
  const isForeign = ({ name, header }: Summary): boolean =>
    name === restoredFrom || header?.cluster?.digest !== clusterDigest(member.clusterId);
  const isForcedCopy = member.config.forceNewCluster && former === undefined && current.every(isForeign);
  const isGuest = followsGuest || (((mayBeDrill && beganWithData) || isForcedCopy) && current.length > 0);
  const succeeded = mayBeDrill ? [] : timelines.filter((one) => one === former || (isRestored && !isGuest));
  const replaced = timelines.filter((one) => succeeded.some((other) => other === one || replaces(other, one)));
  // A parent that has grown since the restore belongs to a cluster that kept running.
  const isDrill = isFirst && parent !== undefined && endedAt !== undefined && parent.newest.revision > endedAt;
  const isWhole = parent !== undefined && (!isFirst || parent.newest.index <= wholeUpTo);
  const earlier = parent === undefined ? [] : timelines.filter((one) => absorbs(parent, one));
  return {
    parent: parent?.name,
    ancestors: [...(isWhole && parent.origin !== undefined ? [parent] : []), ...earlier].map(({ name }) => name),
    isRecovered: beganWithData && parent === undefined && fork === undefined && (!mayBeDrill || timelines.length === 0),
    isGuest: isGuest || undefined,
    replaces: isDrill ? {} : Object.fromEntries(replaced.map(({ name, newest }) => [name, newest.sequence])),
  };
}

/** True after `--force-new-cluster` on a current member, and after a first history identity. */
function hasLastEntry({ consensus: { log } }: UploaderParts, { header }: Summary): boolean {
  const entry = header?.entry && entryAt(log, header.entry.index);
  return entry !== undefined && header?.entry?.nonce !== "0" && sameFingerprint(fingerprintOf(entry), header?.entry);
}

/**
 * After a migration from etcd, the log may lack the last archived entry, so the store is compared.
 * An identity that a leader has made up begins at index 0, unlike that of a restore.
 */
async function beforeIdentity(member: UploaderParts, timelines: readonly Summary[]): Promise<Summary | undefined> {
  const last = timelines.at(-1);
  const isMadeUp = member.consensus.guard.historyIdentity?.first?.index === 0;
  return last !== undefined && isMadeUp && (await precedesIdentity(member, last)) ? last : undefined;
}

/** A snapshot file does not name its timeline, but `backup restore --output` advises this bump. */
function isBumpedPast({ consensus, state }: UploaderParts, timelines: readonly Summary[]): boolean {
  return (
    consensus.guard.historyIdentity?.origin !== EMPTY_ORIGIN &&
    timelines.every(({ newest }) => state.store.revision >= newest.revision + BUMP_MARGIN)
  );
}
