/** Determines the parent of a new backup timeline (see `format/lineage.ts`). */

import { utf8Text } from "../../../base/bytes/bytes.ts";
import { entryAt, fingerprintOf, sameFingerprint } from "../../../server/history-identity/history-identity.ts";
import { openRow } from "../../../server/state/checked-row.ts";
import { RESTORED_FROM_KEY } from "../../../server/state/meta-rows.ts";
import { absorbs, type Summary } from "../format/lineage.ts";
import { historyIdentityOfTimeline } from "../format/names.ts";
import type { Origin } from "../format/object.ts";
import { parseRestoredFrom, type RestoredFrom } from "../format/restored-from.ts";
import type { UploaderParts } from "./context.ts";
import { historyIdentityDigest, precedesIdentity } from "./evidence.ts";

/**
 * Only the store that the cluster record names uploads, so its first timeline replaces all others. A
 * second one shows that a copy of the store has written the first, and replaces nothing.
 */
export async function originOf(member: UploaderParts, timelines: readonly Summary[]): Promise<Origin> {
  const { timeline: restoredFrom, wholeUpTo = -1 } = (await restoredFromOf(member)) ?? {};
  const isFork = timelines.some(({ name }) => historyIdentityOfTimeline(name) === historyIdentityDigest(member));
  const continued = timelines.findLast((timeline) => hasLastEntry(member, timeline)) ?? (await beforeIdentity(member, timelines));
  // The row outlives the restore. A forced history begins at index 0.
  const isFirst = !isFork && continued === undefined && member.consensus.guard.historyIdentity?.first?.index !== 0;
  const parent = isFirst ? timelines.find(({ name }) => name === restoredFrom) : continued;
  const isWhole = parent !== undefined && (!isFirst || parent.newest.index <= wholeUpTo);
  const earlier = parent === undefined ? [] : timelines.filter((one) => absorbs(parent, one));
  return {
    parent: parent?.name,
    ancestors: [...(isWhole && parent.origin !== undefined ? [parent] : []), ...earlier].map(({ name }) => name),
    replaces: Object.fromEntries((isFork ? [] : timelines).map(({ name, newest }) => [name, newest.sequence])),
  };
}

export async function restoredFromOf({ state }: UploaderParts): Promise<RestoredFrom | undefined> {
  const row = await state.backend.get(RESTORED_FROM_KEY);
  return row && parseRestoredFrom(utf8Text(openRow(RESTORED_FROM_KEY, row, "restored timeline")));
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
