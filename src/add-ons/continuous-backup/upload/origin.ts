/** Determines the parent of a new backup timeline (see `format/lineage.ts`). */

import { utf8Text } from "../../../base/bytes/bytes.ts";
import { EMPTY_ORIGIN, entryAt, fingerprintOf, sameFingerprint } from "../../../server/history-identity/history-identity.ts";
import { openRow } from "../../../server/state/checked-row.ts";
import { RECOVERY_KEY, RESTORED_FROM_KEY } from "../../../server/state/meta-rows.ts";
import { absorbs, BUMP_MARGIN, replaces, type Summary } from "../format/lineage.ts";
import { historyIdentityOfTimeline } from "../format/names.ts";
import type { Origin } from "../format/object.ts";
import { parseRestoredFrom } from "../format/restored-from.ts";
import type { UploaderParts } from "./context.ts";
import { historyIdentityDigest, machineOf, precedesIdentity } from "./evidence.ts";

export async function originOf(member: UploaderParts, timelines: readonly Summary[]): Promise<Origin> {
  const row = await member.state.backend.get(RESTORED_FROM_KEY);
  const text = row === undefined ? "" : utf8Text(openRow(RESTORED_FROM_KEY, row, "restored timeline"));
  const { timeline: restoredFrom, endedAt, wholeUpTo = -1, mustReplace } = parseRestoredFrom(text);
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
  const isManual = row === undefined ? (await member.state.backend.get(RECOVERY_KEY)) === undefined : endedAt !== undefined;
  const mayBeDrill = isFirst && isManual && mustReplace !== true;
  const chosen = timelines.filter((one) => !mayBeDrill || hasSamePeers(member, one));
  const succeeded = isRestored ? chosen : timelines.filter((one) => one === former);
  const replaced = timelines.filter((one) => succeeded.some((other) => other === one || replaces(other, one)));
  // A parent that has grown since the restore belongs to a cluster that kept running.
  const isDrill = isFirst && parent !== undefined && endedAt !== undefined && parent.newest.revision > endedAt;
  const isWhole = parent !== undefined && (!isFirst || parent.newest.index <= wholeUpTo);
  const earlier = parent === undefined ? [] : timelines.filter((one) => absorbs(parent, one));
  const beganWithData = historyIdentity !== undefined && historyIdentity.origin !== EMPTY_ORIGIN;
  return {
    parent: parent?.name,
    ancestors: [...(isWhole && parent.origin !== undefined ? [parent] : []), ...earlier].map(({ name }) => name),
    isRecovered: beganWithData && parent === undefined && fork === undefined && (chosen.length > 0 || timelines.length === 0),
    replaces: isDrill ? {} : Object.fromEntries(replaced.map(({ name, newest }) => [name, newest.sequence])),
  };
}

/**
 * Whether all voters run at peer URLs of the timeline's cluster. They may be fewer, because replicas
 * are restored as one, which the others join. The membership may not have this one's URLs yet.
 */
function hasSamePeers({ config, state, memberId }: UploaderParts, { header }: Summary): boolean {
  const others = state.confState.voters.flatMap((id) => (id === memberId ? [] : (state.membership.get(id)?.peerUrls ?? [])));
  // The scheme changes when a cluster moves to TLS.
  const addressOf = (url: string): string => url.replace(/^\w+:/, "");
  const known = header?.cluster?.peerUrls.map(addressOf) ?? [];
  const own = [...config.initialAdvertisePeerUrls, ...others];
  const machine = header?.cluster?.machine;
  return own.every((url) => known.includes(addressOf(url))) && (machine === undefined || machine === machineOf(own));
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
