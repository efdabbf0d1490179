/**
 * Reads the history of one key or of a small range through the index, so it costs what their
 * changes cost.
 *
 * Invariant: the result has exactly those keys' events of what `readHistory` returns for the same
 * revisions, in the same order.
 */
import type { KeyString } from "../../base/bytes/bytes.ts";
import type { Revision } from "../../base/ids.ts";
import { type Change, changeAt, changeCount, findChange } from "../key-index/key-changes.ts";
import { ownKeyAt } from "../key-index/tree-node.ts";
import { walkLeaves } from "../key-index/tree-walks.ts";
import { keyAfter } from "../requests/range.ts";
import { ChangeEvent } from "../rows/change-event.ts";
import { EVENT_BYTES, type HistoryLimits, type HistoryPage, type HistoryParts, previousOf } from "./history.ts";

/** A range in more leaves than this, about 4,000 keys, is not searched. */
const SPARSE_LEAVES_MAX = 32;

export interface SparseRange {
  readonly start: KeyString;
  /** Exclusive. Undefined for the key `start` alone. */
  readonly end: KeyString | undefined;
  readonly eventsMax: number;
  /** The memory of the events, as objects. */
  readonly bytesMax: number;
}

interface KeyChange extends Change {
  readonly key: KeyString;
}

/** The arguments are those of `readHistory`. @throws RowCorruptError */
export async function readKeyHistory(
  parts: HistoryParts,
  key: KeyString,
  from: Revision,
  upTo: Revision,
  compacted: Revision,
  limits: HistoryLimits,
): Promise<HistoryPage> {
  const { index, rows } = parts;
  const changes: KeyChange[] = [];
  let next = upTo + 1;
  // The key may be the first of the following leaf.
  walkLeaves(index.root, key, keyAfter(key), 2, (leaf, slot) => {
    let bytes = 0;
    for (let n = findChange(leaf, slot, from - 1) + 1; n < changeCount(leaf, slot); n += 1) {
      const change = { ...changeAt(leaf, slot, n), key };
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
  return { events: await eventsOf(parts, changes, compacted), next };
}

/**
 * Returns all events of the range in [from, upTo]. Returns undefined, without reading a row, if the
 * range has too many keys or exceeds its limits. @throws RowCorruptError
 */
export function readSparseHistory(
  parts: HistoryParts,
  { start, end, eventsMax, bytesMax }: SparseRange,
  from: Revision,
  upTo: Revision,
  compacted: Revision,
): Promise<ChangeEvent[]> | undefined {
  const { index, rows } = parts;
  const changes: KeyChange[] = [];
  let bytes = 0;
  const isExceeded = (): boolean => changes.length > eventsMax || bytes > bytesMax;
  const rest = walkLeaves(index.root, start, end ?? keyAfter(start), SPARSE_LEAVES_MAX, (leaf, begin, stop) => {
    for (let slot = begin; slot < stop; slot += 1) {
      let key: KeyString | undefined;
      for (let n = findChange(leaf, slot, from - 1) + 1; n < changeCount(leaf, slot); n += 1) {
        key ??= ownKeyAt(leaf, slot);
        const change = { ...changeAt(leaf, slot, n), key };
        const { main, sub, version } = change;
        if (main > upTo) break;
        if (main <= compacted && !index.isKept(key, main, sub, compacted)) continue;
        changes.push(change);
        bytes += EVENT_BYTES + (version === 0 ? key.length : rows.bytesAt(main, sub));
        if (isExceeded()) return true;
      }
    }
    return false;
  });
  if (rest !== undefined || isExceeded()) return undefined;
  changes.sort((a, b) => a.main - b.main || a.sub - b.sub);
  return eventsOf(parts, changes, compacted);
}

async function eventsOf({ index, rows }: HistoryParts, changes: readonly KeyChange[], compacted: Revision): Promise<ChangeEvent[]> {
  const previous = changes.map(({ key, main, version }) => (version === 1 ? undefined : previousOf(index, key, main, compacted)));
  const puts = changes.filter(({ version }) => version > 0);
  const [mains, subs] = [puts.map(({ main }) => main), puts.map(({ sub }) => sub)];
  const pairs = await rows.loadMany(mains, subs, false);
  let put = 0;
  return changes.map(({ key, main, version }, i) => new ChangeEvent(key, main, version > 0 ? pairs[put++] : undefined, previous[i]));
}
