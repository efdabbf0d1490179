/**
 * Reads a range of a collection's IDs or of an index, at one revision.
 *
 * Invariants:
 * 1. A result has every record of its range, decoded or reported. The read of an index therefore
 *    also places the pending records, and waits if the backfill runs or there are too many.
 * 2. A read by index returns only records that match it. Each stored value is compared with its
 *    entry, which a plain put may have left behind.
 * 3. A read needs no write. It registers no index of an empty collection, and scans the records if
 *    the backfill cannot write.
 * 4. A record with several keys in the range appears once, at the first of them in the order of the
 *    selection. That depends only on the record, so it holds across pages.
 * 5. A count is the number of records that have an entry in the range, or will get one. It reads
 *    only those that have none yet.
 */
import { type RangeRequest, rpcError, SortOrder } from "../../api/index.ts";
import { compareBytes, utf8Bytes } from "../../base/bytes/bytes.ts";
import type { WaitOptions } from "../concurrency/session.ts";
import { type CursorPage, readCursorPage } from "../kv/cursor-page.ts";
import type { KeysResult } from "../kv/results.ts";
import { op } from "../kv/txn.ts";
import type { Services } from "./backfill.ts";
import { isWithin, KeyRange } from "./key-range.ts";
import { endOf, type Index } from "./layout.ts";
import { markedEntries, markedIds, PENDING_MAX } from "./pending-marks.ts";
import type { RecordWrites } from "./record-writes.ts";
import { despiteCompaction, type ReadOptions } from "./stored.ts";
import type { RecordPageOptions, UndecodableRecord } from "./types.ts";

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

interface Batch<T> {
  readonly kvs: Found<T>[];
  readonly more: boolean;
  readonly revision: number;
}

interface Entry {
  readonly text: string;
  readonly key: Uint8Array;
}

/** The first entries of a range. */
interface Candidates {
  readonly entries: readonly string[];
  /** Of all entries in the range. */
  readonly count: number;
  readonly more: boolean;
  /** The entries in the range that are not stored yet. */
  readonly added: readonly string[];
  readonly revision: number;
}

/**
 * A lookup has no bounds. The pages of a bulk call have no records, because its transactions read
 * them.
 */
type Use = "read" | "lookup" | "bulk";

interface Counted {
  readonly count: number;
  /** Some of the keys, which prove the types of the selection. */
  readonly found: readonly string[];
}

export class Selection<T> {
  readonly index: Index | undefined;
  readonly range: KeyRange;
  readonly #services: Services<T>;
  readonly #use: Use;

  private constructor(services: Services<T>, index: Index | undefined, range: KeyRange, use: Use) {
    this.index = index;
    this.#services = services;
    this.range = range;
    this.#use = use;
  }

  static of<T>(services: Services<T>, selection: RecordPageOptions, use: Use = "read"): Selection<T> {
    const { layout } = services.stored;
    const index = selection.index === undefined ? undefined : layout.index(selection.index);
    return new Selection(services, index, new KeyRange(index?.entries ?? layout.records, index, selection), use);
  }

  /** `same` is the prefix of one key's entries. */
  static ofKey<T>(services: Services<T>, index: Index, same: string): Selection<T> {
    return new Selection(services, index, new KeyRange(same, index, {}), "lookup");
  }

  /**
   * Whether a record that was found is still in the range. If its value cannot be parsed, its
   * entries decide.
   */
  async stillHas(id: string, value: Uint8Array, writes: RecordWrites<T>): Promise<boolean> {
    if (this.index === undefined) return true;
    const entries = this.#services.stored.placeOf(this.index, id, value) ?? (await writes.current(id)).owned;
    return entries.some((entry) => this.range.has(entry));
  }

  /** Reads an index at `revision` if that is still possible. */
  async page(options: RecordPageOptions, revision = 0): Promise<CursorPage<Found<T>>> {
    const { index } = this;
    const call = { signal: options.signal, timeoutMs: options.timeoutMs };
    const page = await readCursorPage({ ...this.range.request }, this.range.stem, options, (request) =>
      index === undefined
        ? this.#readIds(request, call)
        : despiteCompaction((isFirst) => this.#readIndex(index, request, call, isFirst ? revision : 0)),
    );
    if (this.#use !== "lookup") await this.range.requireTypes(this.#services.stored, page.kvs, call);
    return page;
  }

  /**
   * Yields each record that stays in the selection, at least once. An update can move a record
   * behind the cursor of an index, so the pages share one revision. If that is compacted, another
   * pass follows.
   */
  async *pages(options: RecordPageOptions): AsyncGenerator<CursorPage<Found<T>>> {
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

  /**
   * Yields each record that stays in the selection, once. @throws the error of an undecodable one
   */
  async *records(options: RecordPageOptions): AsyncGenerator<T, void, undefined> {
    const seen = new Set<string>();
    for await (const { kvs } of this.pages(options)) {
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

  async #countIndex(index: Index, options: WaitOptions): Promise<Counted> {
    const { entries, count, added, revision } = await this.#candidates(index, { ...this.range.request, limit: 1 }, options, 0);
    const { client } = this.#services.stored;
    // A mark can outlast its record, which may then be created again with an entry.
    const listed = count === 0 ? [] : await client.getMany(added, { ...options, revision });
    const ids = new Set(added.filter((_, at) => listed[at] === undefined).map((entry) => index.split(entry)[1]));
    const [first, found] = [entries[0], [...entries, ...added]];
    if (!index.definition.multi || first === undefined) return { count: count + ids.size, found };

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
    return { kvs: found, more, revision };
  }

  async #readIndex(index: Index, request: RangeRequest, options: WaitOptions, pinned: number): Promise<Batch<T>> {
    const candidates = await this.#candidates(index, request, options, pinned);
    const { added, revision } = candidates;
    let entries = candidates.entries.map(entryOf);
    if (added.length > 0) {
      const direction = request.sortOrder === SortOrder.DESCEND ? -1 : 1;
      entries = [...new Set([...candidates.entries, ...added])].map(entryOf).sort((a, b) => direction * compareBytes(a.key, b.key));
    }
    const at = { signal: options.signal, timeoutMs: options.timeoutMs, revision };
    const kvs = await this.#recordsAt(index, entries.slice(0, request.limit), at);
    return { kvs, more: candidates.more || entries.length > kvs.length, revision };
  }

  async #candidates(index: Index, request: RangeRequest, options: WaitOptions, pinned: number): Promise<Candidates> {
    let candidates = await this.#fromEntries(index, request, options, pinned);
    while (candidates === undefined)
      candidates = (await this.#withoutEntries(index, request, options)) ?? (await this.#fromEntries(index, request, options, 0));
    return candidates;
  }

  /** Undefined if the index is incomplete. */
  async #fromEntries(index: Index, request: RangeRequest, options: WaitOptions, pinned: number): Promise<Candidates | undefined> {
    const { stored, backfill } = this.#services;
    const read = await stored.client
      .txn()
      .do(
        op.get(index.registration, { revision: pinned }),
        op.range(request.key, rangeOptionsOf(request, pinned)),
        op.range(index.pending, { prefix: true, limit: PENDING_MAX + 1, revision: pinned }),
      )
      .commit(options);
    const [registration, entries, pending] = read.results;
    const ids = registration && markedIds(index, pending?.kvs ?? [], PENDING_MAX);
    if (ids === undefined || entries === undefined) return undefined;
    if (entries.kvs.length > 0) backfill.resume();
    if (ids.length > 0) backfill.start(index);
    const revision = pinned || read.revision;
    const marked = ids.length === 0 ? [] : await markedEntries(stored, index, ids, { ...options, revision });
    const added = marked.filter((entry) => isWithin(request, utf8Bytes(entry)));
    return { entries: entries.kvs.map(({ key }) => key), count: entries.count, more: entries.more, added, revision };
  }

  /** For an incomplete index. Undefined once the backfill has caught up. */
  async #withoutEntries(index: Index, request: RangeRequest, options: WaitOptions): Promise<Candidates | undefined> {
    const { stored, backfill } = this.#services;
    let { keys, revision } = await stored.client.keys(stored.layout.records, { ...options, prefix: true, limit: 1 });
    let added: string[] = [];
    if (keys.length > 0) {
      if (await backfill.wait(index, PENDING_MAX, options)) return undefined;
      [added, revision] = await stored.scan(index, (entry) => isWithin(request, utf8Bytes(entry)), { ...options, revision: 0 });
    }
    return { entries: [], count: 0, more: false, added, revision };
  }

  async #recordsAt(index: Index, entries: readonly Entry[], options: ReadOptions): Promise<Found<T>[]> {
    const { stored } = this.#services;
    const ids = entries.map(({ text }) => index.split(text)[1]);
    const values = this.#use === "bulk" ? [] : await stored.values(ids, options);
    return entries.map(({ text, key }, at): Found<T> => {
      const [id, value] = [ids[at] as string, values[at]];
      if (value === undefined) return { key, id };
      const parsed = stored.parse(value);
      const own = parsed === undefined ? [text] : stored.entriesIn(index, id, parsed);
      if (!own.includes(text)) stored.warn(index, "a plain put has left an entry behind; indexed() lists all such records");
      if ((own.length > 1 ? this.range.firstOf(own) : own[0]) !== text) return { key, id };
      try {
        return { key, id, record: stored.decode(id, value, parsed) };
      } catch (error) {
        return parsed === undefined && ids.indexOf(id) < at ? { key, id } : { key, id, undecodable: stored.undecodable(id, error) };
      }
    });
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
