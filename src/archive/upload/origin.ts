/** Finds out which timeline a new one continues (see `format/lineage.ts`). */

import { utf8Text } from "../../base/bytes/bytes.ts";
import { EMPTY_ORIGIN, entryAt, fingerprintOf, sameFingerprint } from "../../server/history/history.ts";
import type { Member } from "../../server/member.ts";
import { openRow } from "../../server/state/checked-row.ts";
import { RESTORED_FROM_KEY } from "../../server/state/meta-rows.ts";
import { BUMP_MARGIN, replaces, type Summary } from "../format/lineage.ts";
import { historyOfTimeline } from "../format/names.ts";
import type { Origin } from "../format/object.ts";
import { historyDigest } from "./evidence.ts";

export async function originOf(member: Member, timelines: readonly Summary[]): Promise<Origin> {
  const row = await member.state.backend.get(RESTORED_FROM_KEY);
  const restoredFrom = row && utf8Text(openRow(RESTORED_FROM_KEY, row, "restored timeline"));
  const continued = timelines.findLast((timeline) => sharesLog(member, timeline));
  const parent = continued ?? timelines.find(({ name }) => name === restoredFrom);
  // A restore has chosen among all timelines. Any other successor only takes its parent's place.
  const isRestored = continued === undefined && (parent !== undefined || isBumpedPast(member, timelines));
  const replaced = timelines.filter((one) => isRestored || one === parent || (parent !== undefined && replaces(parent, one)));
  const earlier = parent?.origin?.ancestors.filter((ancestor) => timelines.some(({ name }) => name === ancestor)) ?? [];
  return {
    ancestors: parent === undefined ? [] : [parent.name, ...earlier],
    replaces: Object.fromEntries(replaced.map(({ name, newest }) => [name, newest.sequence])),
  };
}

/** True after a rollback of the data directory, `--force-new-cluster`, or a first history identity. */
function sharesLog(member: Member, { name, header }: Summary): boolean {
  const { guard, log } = member.consensus;
  if (guard.history !== undefined && historyOfTimeline(name) === historyDigest(member)) return true;
  const entry = header?.entry && entryAt(log, header.entry.index);
  return entry !== undefined && header?.entry?.nonce !== "0" && sameFingerprint(fingerprintOf(entry), header?.entry);
}

/** A snapshot file does not name its timeline, but `backup restore --output` advises this bump. */
function isBumpedPast({ consensus, state }: Member, timelines: readonly Summary[]): boolean {
  return (
    consensus.guard.history?.origin !== EMPTY_ORIGIN &&
    timelines.every(({ newest }) => state.store.revision >= newest.revision + BUMP_MARGIN)
  );
}
