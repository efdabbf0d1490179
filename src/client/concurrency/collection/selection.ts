/**
 * Reads a range of a collection's IDs or of an index, at one revision.
 *
 * Invariants:
 * 1. A result has every decodable record of its range. The read of an index therefore also places
 *    the pending and newly skipped records, and waits if the backfill runs or there are too many.
 * 2. A read by index returns only records that match it. Each is compared with its entry.
 * 3. A read needs no write. It registers no index of an empty collection, and scans the records if
 *    the backfill cannot write.
 * 4. A record with several keys in the range appears once, at the least of them. That depends only
 *    on the record, so it holds across pages.
 * 5. A count is the number of records that have an entry in the range, or will get one. It reads
 *    only those that have none yet.
 */
import { type RangeRequest, rpcError, SortOrder } from "../../../api/index.ts";
import { compareBytes, utf8Bytes, utf8Text } from "../../../base/bytes/bytes.ts";
import { type CursorPage, readCursorPage } from "../../cursor-page.ts";
import type { KeysResult } from "../../results.ts";
import { op } from "../../txn.ts";
import type { WaitOptions } from "../session.ts";
import type { StmScope } from "../stm-scope.ts";
import { isWithin, KeyRange } from "./key-range.ts";
import { endOf, type Index } from "./layout.ts";
import type { Services } from "./services.ts";
import { despiteCompaction, isPlaced, PENDING_MAX, type ReadOptions, waitingIds } from "./stored.ts";
import type { RecordPageOptions, RecordSelection, UndecodableRecord } from "./types.ts";

const SKIPPED_MAX = 10;
const PASSES_MAX = 3;

/**
 * It has neither `record` nor `undecodable` if a plain put or delete has left its entry behind, or
 * if the record appears at another entry.
 */
export interface Found<T> {
  /** The key that a cursor refers to: the entry, or the record's own. */
  readonly key: Uint8Array;
  readonly id: string;
  readonly record?: T;
  readonly undecodable?: UndecodableRecord;
}

/** The records that the index could not place. Any of them may belong to the selection. */
interface Unplaced {
  readonly count: number;
  /** Empty unless the whole index is selected: they may belong to another tenant. */
  readonly first: readonly UndecodableRecord[];
}

interface Batch<T> {
  readonly kvs: Found<T>[];
  readonly more: boolean;
  readonly revision: number;
  readonly unplaced: Unplaced;
}

interface Entry {
  readonly text: string;
  readonly key: Uint8Array;
}

/** The first entries of a range, and the places of the records that have none. */
interface Candidates {
  readonly entries: readonly string[];
  /** Of all entries in the range. */
  readonly count: number;
  readonly more: boolean;
  readonly places: readonly (string | UndecodableRecord)[];
  readonly unplacedCount: number;
  readonly revision: number;
}

/**
 * A lookup has no bounds, and reports no unplaced records. The pages of a bulk call have no records,
 * because its transactions read them.
 */
type Use = "read" | "lookup" | "bulk";

interface Counted {
  readonly count: number;
  /** Some of the keys, which prove the types of the selection. */
  readonly found: readonly string[];
}

export type SelectedPage<T> = CursorPage<Found<T>> & Pick<Batch<T>, "unplaced">;

const NONE_UNPLACED: Unplaced = { count: 0, first: [] };

export class Selection<T> {
  readonly index: Index<T> | undefined;
  readonly range: KeyRange;
  readonly #services: Services<T>;
  readonly #use: Use;

  private constructor(services: Services<T>, index: Index<T> | undefined, range: KeyRange, use: Use) {
    this.index = index;
    this.#services = services;
    this.range = range;
    this.#use = use;
  }

  static of<T>(services: Services<T>, selection: RecordSelection, use: Use = "read"): Selection<T> {
    const { layout } = services.stored;
    const index = selection.index === undefined ? undefined : layout.index(selection.index);
    return new Selection(services, index, new KeyRange(index?.entries ?? layout.records, selection, index === undefined), use);
  }

  /** `same` is the prefix of one key's entries. */
  static ofKey<T>(services: Services<T>, index: Index<T>, same: string): Selection<T> {
    return new Selection(services, index, new KeyRange(same, {}), "lookup");
  }

  /**
   * Whether a record that was found is still in the range. For an undecodable one, its entries
   * decide. It is returned if it has none.
   * @throws IndexMismatchError
   */
  async stillHas({ id, key }: Found<T>, value: Uint8Array, scope: StmScope): Promise<boolean | UndecodableRecord> {
    const { index } = this;
    if (index === undefined) return true;
    const { stored, verifier } = this.#services;
    const [place, entry] = [stored.placeOf(index, id, value), utf8Text(key)];
    if (!isPlaced(place)) {
      const owned = stored.layout.ownedKeys((await scope.read(stored.layout.owned + id)).stored);
      return owned.some((one) => one.startsWith(index.entries)) ? owned.some((one) => this.range.has(one)) : place;
    }
    if (place.includes(entry)) return true;
    await scope.attempt.peek((options) => verifier.staleAmong(index, [entry], options));
    return place.some((one) => this.range.has(one));
  }

  /** Reads an index at `revision` if that is still possible. */
  async page(options: RecordPageOptions, revision = 0): Promise<SelectedPage<T>> {
    const { index } = this;
    const call = { signal: options.signal, timeoutMs: options.timeoutMs };
    let unplaced = NONE_UNPLACED;
    const {
      kvs,
      next,
      previous,
      revision: readAt,
    } = await readCursorPage({ ...this.range.request }, this.range.stem, options, async (request) => {
      const batch = await (index === undefined
        ? this.#readIds(request, call)
        : despiteCompaction((isFirst) => this.#readIndex(index, request, call, isFirst ? revision : 0)));
      unplaced = batch.unplaced;
      return batch;
    });
    if (this.#use !== "lookup") await this.range.requireTypes(this.#services.stored, kvs, call);
    return { kvs, next, previous, revision: readAt, unplaced };
  }

  /**
   * Yields each record that stays in the selection, at least once. An update can move a record
   * behind the cursor of an index, so the pages share one revision. If that is compacted, another
   * pass follows.
   */
  async *pages(options: RecordPageOptions): AsyncGenerator<SelectedPage<T>> {
    for (let pass = 0; pass < PASSES_MAX; pass++) {
      let page = await this.page(options);
      let isOneRevision = true;
      for (yield page; page.next !== undefined; yield page) {
        const { next, revision } = page;
        page = await this.page({ ...options, cursor: next }, revision);
        isOneRevision &&= page.revision === revision;
      }
      if (isOneRevision || this.index === undefined) return;
    }
    throw rpcError("compacted");
  }

  /** Yields each record that stays in the selection, once. @throws the error of an undecodable one */
  async *records(options: RecordPageOptions): AsyncGenerator<T, void, undefined> {
    const seen = new Set<string>();
    for await (const { kvs, unplaced } of this.pages(options)) {
      if (unplaced.first[0] !== undefined) throw unplaced.first[0].error;
      for (const { id, record, undecodable } of kvs) {
        if (undecodable !== undefined) throw undecodable.error;
        if (record === undefined || seen.has(id)) continue;
        if (this.index !== undefined) seen.add(id);
        yield record;
      }
    }
  }

  async count(options: WaitOptions): Promise<number> {
    const { index, range } = this;
    if (range.isEmpty) return 0;
    const { count, found } = await (index === undefined
      ? this.#countIds(options)
      : despiteCompaction(() => this.#countIndex(index, options)));
    await range.requireTypes(this.#services.stored, found.map(entryOf), options);
    return count;
  }

  async #countIds(options: WaitOptions): Promise<Counted> {
    const { client } = this.#services.stored;
    const { count, keys } = await this.range.fromStart((start) => client.keys(start, { ...options, end: this.range.end, limit: 1 }));
    return { count, found: keys.map(({ key }) => key) };
  }

  async #countIndex(index: Index<T>, options: WaitOptions): Promise<Counted> {
    const { entries, count, places, revision } = await this.#candidates(index, { ...this.range.request, limit: 1 }, options, 0);
    const added = places.filter((place): place is string => typeof place === "string" && this.range.has(place));
    const { client } = this.#services.stored;
    // A mark can outlast its record, which may then be created again with an entry.
    const listed = count === 0 ? [] : await client.getMany(added, { ...options, revision });
    const ids = new Set(added.filter((_, at) => listed[at] === undefined).map((entry) => index.split(entry)[1]));
    const [first, found] = [entries[0], [...entries, ...added]];
    if (!index.isMultiKey || first === undefined) return { count: count + ids.size, found };

    const rest = { ...options, end: this.range.end, revision };
    // The entries of one key belong to different records.
    const sameKey = await client.count(first, { ...rest, end: endOf(index.split(first)[0]) });
    if (sameKey === count) return { count: count + ids.size, found };
    for await (const { kvs } of client.pages(first, rest)) for (const { key } of kvs) ids.add(index.split(key)[1]);
    return { count: ids.size, found };
  }

  async #readIds(request: RangeRequest, options: WaitOptions): Promise<Batch<T>> {
    const { stored, backfill } = this.#services;
    const { stem, exactKey } = this.range;
    const read = async (
      from: string | Uint8Array,
    ): Promise<Omit<KeysResult, "keys"> & { kvs: readonly { key: string; value?: Uint8Array }[] }> => {
      const all = { ...options, ...rangeOptionsOf(request, 0) };
      if (this.#use !== "bulk") return stored.client.range(from, all);
      const result = await stored.client.keys(from, all);
      return { ...result, kvs: result.keys };
    };
    const { kvs, more, revision } = await (compareBytes(request.key, stem) === 0 ? this.range.fromStart(read) : read(request.key));
    if (kvs.length > 0) backfill.resume();
    const found = kvs.map((kv): Found<T> => {
      // A cursor cannot refer to a key before the stem, so the stem stands for the exact key.
      const [key, id] = [kv.key === exactKey ? stem : utf8Bytes(kv.key), kv.key.slice(stored.layout.records.length)];
      if (kv.value === undefined) return { key, id };
      try {
        return { key, id, record: stored.decode(id, kv.value) };
      } catch (error) {
        return { key, id, undecodable: stored.undecodable(id, error) };
      }
    });
    return { kvs: found, more, revision, unplaced: NONE_UNPLACED };
  }

  async #readIndex(index: Index<T>, request: RangeRequest, options: WaitOptions, pinned: number): Promise<Batch<T>> {
    const candidates = await this.#candidates(index, request, options, pinned);
    const { places, revision } = candidates;
    const added = places.filter((place): place is string => typeof place === "string" && isWithin(request, utf8Bytes(place)));
    let entries = candidates.entries.map(entryOf);
    if (added.length > 0) {
      const direction = request.sortOrder === SortOrder.DESCEND ? -1 : 1;
      entries = [...new Set([...candidates.entries, ...added])].map(entryOf).sort((a, b) => direction * compareBytes(a.key, b.key));
    }
    const at = { signal: options.signal, timeoutMs: options.timeoutMs, revision };
    const kvs = await this.#recordsAt(index, entries.slice(0, request.limit), added, at);
    const first = this.range.isWhole ? places.filter((place) => typeof place !== "string").slice(0, SKIPPED_MAX) : [];
    return { kvs, more: candidates.more || entries.length > kvs.length, revision, unplaced: { count: candidates.unplacedCount, first } };
  }

  async #candidates(index: Index<T>, request: RangeRequest, options: WaitOptions, pinned: number): Promise<Candidates> {
    let candidates = await this.#fromEntries(index, request, options, pinned);
    while (candidates === undefined)
      candidates = (await this.#withoutEntries(index, request, options)) ?? (await this.#fromEntries(index, request, options, 0));
    return candidates;
  }

  /** Undefined if the index is incomplete. */
  async #fromEntries(index: Index<T>, request: RangeRequest, options: WaitOptions, pinned: number): Promise<Candidates | undefined> {
    const { stored, backfill, verifier } = this.#services;
    const read = await stored.client
      .txn()
      .do(
        op.get(index.registration, { revision: pinned }),
        op.range(request.key, rangeOptionsOf(request, pinned)),
        ...stored.waitingOps(index, PENDING_MAX, pinned),
        ...(this.#use !== "lookup" ? [op.range(index.skipped, { prefix: true, limit: SKIPPED_MAX, revision: pinned })] : []),
      )
      .commit(options);
    const [registration, entries, pending, untried, skipped] = read.results;
    const ids = registration && waitingIds(index, [pending, untried]);
    if (ids === undefined || entries === undefined) return undefined;
    if (entries.kvs.length > 0) backfill.resume();
    if (ids.length > 0) backfill.start(index);
    if (!verifier.isSampled(index)) await verifier.sample(index, options);

    const revision = pinned || read.revision;
    const reported = this.range.isWhole ? (skipped?.kvs ?? []).map(({ key }) => key.slice(index.skipped.length)) : [];
    const placesOf = (some: readonly string[]) => stored.places(index, some, { ...options, revision });
    const waiting = ids.length === 0 ? [] : await placesOf(ids);
    const places = reported.length === 0 ? waiting : [...waiting, ...(await placesOf(reported.filter((id) => !ids.includes(id))))];
    const unplacedCount = (skipped?.count ?? 0) - (untried?.kvs.length ?? 0) + waiting.filter((place) => typeof place !== "string").length;
    return { entries: entries.kvs.map(({ key }) => key), count: entries.count, more: entries.more, places, unplacedCount, revision };
  }

  /** For an incomplete index. Undefined once the backfill has caught up. */
  async #withoutEntries(index: Index<T>, request: RangeRequest, options: WaitOptions): Promise<Candidates | undefined> {
    const { stored, backfill } = this.#services;
    let { keys, revision } = await stored.client.keys(stored.layout.records, { ...options, prefix: true, limit: 1 });
    let places: Candidates["places"] = [];
    if (keys.length > 0) {
      if (await backfill.wait(index, PENDING_MAX, options)) return undefined;
      ({ places, revision } = await stored.scan(index, (entry) => isWithin(request, utf8Bytes(entry)), { ...options, revision: 0 }));
    }
    return {
      entries: [],
      count: 0,
      more: false,
      places,
      unplacedCount: places.filter((place) => typeof place !== "string").length,
      revision,
    };
  }

  /** `computed` are the entries that this read has derived from their records. */
  async #recordsAt(index: Index<T>, entries: readonly Entry[], computed: readonly string[], options: ReadOptions): Promise<Found<T>[]> {
    const { stored, verifier } = this.#services;
    const ids = entries.map(({ text }) => index.split(text)[1]);
    const values = this.#use === "bulk" ? [] : await stored.values(ids, options);
    const differing: string[] = [];
    const found = entries.map(({ text, key }, at): Found<T> => {
      const [id, value] = [ids[at] as string, values[at]];
      if (value === undefined) return { key, id };
      try {
        const record = stored.decode(id, value);
        const own = index.entriesOf(record, id);
        if (!own.includes(text) && !computed.includes(text)) differing.push(text);
        else if (own.length > 1 && this.range.firstOf(own) !== text) return { key, id };
        return { key, id, record };
      } catch (error) {
        return ids.indexOf(id) < at ? { key, id } : { key, id, undecodable: stored.undecodable(id, error) };
      }
    });
    if (differing.length === 0) return found;
    const stale = await verifier.staleAmong(index, differing, options);
    return found.map((one, at) => (stale.includes((entries[at] as Entry).text) ? { key: one.key, id: one.id } : one));
  }
}

function entryOf(text: string): Entry {
  return { text, key: utf8Bytes(text) };
}

function rangeOptionsOf({ rangeEnd, limit, countOnly, sortOrder }: RangeRequest, revision: number) {
  return {
    revision,
    end: rangeEnd,
    limit,
    countOnly,
    sort: sortOrder === SortOrder.DESCEND ? ({ by: "key", order: "descending" } as const) : undefined,
  };
}
