/**
 * Reads the history of one key through the index, so it costs what that key's changes cost.
 *
 * Invariant: the result has exactly the key's events of what `readHistory` returns for the same
 * revisions.
 */
import type { KeyString } from "../../base/bytes/bytes.ts";
import type { Revision } from "../../base/ids.ts";
import { type Change, changeAt, changeCount, findChange } from "../key-index/key-changes.ts";
import { walkLeaves } from "../key-index/tree-walks.ts";
import { keyAfter } from "../requests/range.ts";
import { ChangeEvent } from "../rows/change-event.ts";
import { EVENT_BYTES, type HistoryLimits, type HistoryPage, type HistoryParts, previousOf } from "./history.ts";

/** The arguments are those of `readHistory`. @throws RowCorruptError */
export async function readKeyHistory(
  { index, rows }: HistoryParts,
  key: KeyString,
  from: Revision,
  upTo: Revision,
  compacted: Revision,
  limits: HistoryLimits,
): Promise<HistoryPage> {
  const changes: Change[] = [];
  let next = upTo + 1;
  // The key may be the first of the following leaf.
  walkLeaves(index.root, key, keyAfter(key), 2, (leaf, slot) => {
    let bytes = 0;
    for (let n = findChange(leaf, slot, from - 1) + 1; n < changeCount(leaf, slot); n += 1) {
      const change = { ...changeAt(leaf, slot, n) };
      const { main, sub, version } = change;
      const isFull = changes.length >= limits.revisionsMax || bytes >= limits.bytesMax;
      if (main > upTo) break;
      if (isFull && main > (changes.at(-1)?.main ?? main)) {
        next = main;
        break;
      }
      if (main <= compacted && !index.isKept(key, main, sub, compacted)) continue;
      changes.push(change);
      bytes += EVENT_BYTES + (version === 0 ? key.length : rows.bytesAt(main, sub));
    }
    return true;
  });
  const previous = changes.map(({ main, version }) => (version === 1 ? undefined : previousOf(index, key, main, compacted)));
  const puts = changes.filter(({ version }) => version > 0);
  const [mains, subs] = [puts.map(({ main }) => main), puts.map(({ sub }) => sub)];
  const pairs = await rows.loadMany(mains, subs, false);
  let put = 0;
  return {
    events: changes.map(({ main, version }, i) => new ChangeEvent(key, main, version > 0 ? pairs[put++] : undefined, previous[i])),
    next,
  };
}
