import type { KeyString } from "../../base/bytes/bytes.ts";
import type { ChangedTogether, KnownChange, Newest, Span } from "../key-index/known-changes.ts";
import type { ChangeEvent } from "../rows/change-event.ts";
import type { RecentChanges } from "../rows/recent-changes.ts";

/** The most events scanned in one call. */
const RECENT_EVENTS = 1024;

/**
 * Computes the result of `NewestChanges` from the recent changes in memory, without the index. On a
 * busy store they suffice. Returns undefined if they do not.
 */
export function newestRecent(
  recent: Pick<RecentChanges, "events">,
  [from, to]: readonly [KeyString, KeyString | undefined],
  { after, upTo }: Span,
  changesMax: number,
  listedMax: number,
): Newest | undefined {
  const groups: ChangedTogether[] = [];
  let [count, looked, main] = [0, 0, upTo];
  for (; main > after && count < changesMax; main -= 1) {
    const events = recent.events(main);
    looked += events?.length ?? 0;
    if (events === undefined || looked > RECENT_EVENTS) return undefined;
    const changes: KnownChange[] = [];
    for (let sub = 0; sub < events.length; sub += 1) {
      const { key, pair } = events.at(sub) as ChangeEvent;
      if (key >= from && (to === undefined || key < to))
        changes.push({ key, main, sub, create: pair?.createRevision ?? 0, version: pair?.version ?? 0 });
    }
    if (changes.length > 0) groups.push({ main, count: changes.length, changes: changes.slice(0, listedMax) });
    count += changes.length;
  }
  return { groups, reached: main };
}
