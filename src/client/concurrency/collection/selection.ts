/**
 * Reads a range of a collection's IDs or of an index, at one revision.
 *
 * Invariant: a result has every decodable record of its range. The read of an index therefore also
 * places the pending and newly skipped records, and waits if the backfill runs or there are too many.
 */
import { isRpcError, RangeRequest, SortOrder } from "../../../api/index.ts";
import { compareBytes, utf8Bytes, utf8Text } from "../../../base/bytes/bytes.ts";
import { prefixEnd } from "../../coding.ts";
import { type CursorPage, narrow, readCursorPage } from "../../cursor-page.ts";
import { InvalidUseError } from "../../errors.ts";
import { keyPath } from "../../key-path.ts";
import { op } from "../../txn.ts";
import type { WaitOptions } from "../session.ts";
import type { Backfill } from "./backfill.ts";
import { type Index, listOf } from "./layout.ts";
import { type Stored, waitingIds } from "./stored.ts";
import type { RecordPageOptions, RecordSelection, UndecodableRecord } from "./types.ts";

const SKIPPED_MAX = 10;
/** A compaction can overtake the revision of the first request. */
const RESTARTS_MAX = 3;

export interface Found {
  /** The key that a cursor refers to: the entry, or the record's own. */
  readonly key: Uint8Array;
  readonly id: string;
  /** Undefined if a plain delete has left the entry behind. */
  readonly stored: Uint8Array | undefined;
}

interface Batch {
  readonly kvs: Found[];
  readonly more: boolean;
  readonly revision: number;
  readonly unplaced: readonly UndecodableRecord[];
}

export class Selection<T> {
  readonly index: Index<T> | undefined;
  readonly #stored: Stored<T>;
  readonly #backfill: Backfill<T>;
  readonly #stem: Uint8Array;
  readonly #range: RangeRequest;
  /** Only then are unplaced records reported: they may belong to another tenant. */
  readonly #isWhole: boolean;

  /** `stem` is the prefix of all selected keys. */
  constructor(stored: Stored<T>, backfill: Backfill<T>, index: Index<T> | undefined, stem: string, { from, before }: RecordSelection = {}) {
    this.index = index;
    this.#stored = stored;
    this.#backfill = backfill;
    this.#stem = utf8Bytes(stem);
    this.#isWhole = stem === index?.entries && from === undefined && before === undefined;
    this.#range = RangeRequest.create({ key: this.#stem, rangeEnd: prefixEnd(this.#stem) });
    if (from !== undefined) narrow(this.#range, { boundary: utf8Bytes(stem + keyPath(...listOf(from))), isUp: true });
    if (before !== undefined) narrow(this.#range, { boundary: utf8Bytes(stem + keyPath(...listOf(before))), isUp: false });
  }

  static of<T>(stored: Stored<T>, backfill: Backfill<T>, selection: RecordSelection): Selection<T> {
    const { parts = [] } = selection;
    if (!Array.isArray(parts)) throw new InvalidUseError("parts must be an array, such as [tenant]");
    const index = selection.index === undefined ? undefined : stored.layout.index(selection.index);
    return new Selection(stored, backfill, index, (index?.entries ?? stored.layout.records) + keyPath.prefix(...parts), selection);
  }

  /** Whether a record that was found is still in the range. An undecodable one keeps its place. */
  stillHas(id: string, stored: Uint8Array): boolean {
    const place = this.index && (this.#stored.placeOf(this.index, id, stored) ?? "");
    return typeof place !== "string" || isWithin(this.#range, utf8Bytes(place));
  }

  async page(options: RecordPageOptions): Promise<CursorPage<Found> & Pick<Batch, "unplaced">> {
    const { signal, timeoutMs } = options;
    let unplaced: Batch["unplaced"] = [];
    const page = await readCursorPage({ ...this.#range }, this.#stem, options, async (request) => {
      const batch = await this.#read(request, { signal, timeoutMs });
      unplaced = batch.unplaced;
      return batch;
    });
    return { ...page, unplaced };
  }

  async #read(request: RangeRequest, options: WaitOptions): Promise<Batch> {
    const { index } = this;
    const { client, layout } = this.#stored;
    if (index === undefined) {
      const { kvs, more, revision } = await client.range(request.key, { ...options, ...rangeOptionsOf(request) });
      const found = kvs.map(({ key, value }) => ({ key: utf8Bytes(key), id: key.slice(layout.records.length), stored: value }));
      return { kvs: found, more, revision, unplaced: [] };
    }
    for (let restarts = 0; ;) {
      try {
        const batch = await this.#readIndex(index, request, options);
        if (batch !== undefined) return batch;
        await this.#backfill.wait(index, options);
      } catch (error) {
        if (!isRpcError(error, "compacted") || restarts++ === RESTARTS_MAX) throw error;
      }
    }
  }

  /** Undefined if the index is incomplete. */
  async #readIndex(index: Index<T>, request: RangeRequest, options: WaitOptions): Promise<Batch | undefined> {
    const stored = this.#stored;
    const { results, revision } = await stored.client
      .txn()
      .do(
        op.get(index.registration),
        op.range(request.key, rangeOptionsOf(request)),
        op.range(index.skipped, { prefix: true, limit: SKIPPED_MAX }),
        ...stored.waitingOps(index),
      )
      .commit(options);
    const [registration, entries, skipped, ...waiting] = results;
    const ids = registration && waitingIds(index, waiting);
    if (ids === undefined || skipped === undefined || entries === undefined) return undefined;
    if (ids.length > 0) this.#backfill.start(index);

    const at = { ...options, revision };
    const reported = this.#isWhole ? skipped.kvs.map(({ key }) => key.slice(index.skipped.length)) : [];
    const places = await stored.places(index, [...new Set([...ids, ...reported])], at);
    const unplaced = this.#isWhole ? places.filter((place) => typeof place !== "string").slice(0, SKIPPED_MAX) : [];
    const keys = entries.kvs.map(({ key }) => utf8Bytes(key));
    const added = places.flatMap((place) => (typeof place === "string" ? utf8Bytes(place) : [])).filter((key) => isWithin(request, key));
    const direction = request.sortOrder === SortOrder.DESCEND ? -1 : 1;
    const merged = added.length === 0 ? keys : [...keys, ...added].sort((a, b) => direction * compareBytes(a, b));
    const found = merged.slice(0, request.limit).map((key) => ({ key, id: index.split(utf8Text(key))[1] }));
    const values = await stored.values(
      found.map(({ id }) => id),
      at,
    );
    return {
      kvs: found.map((one, n) => ({ ...one, stored: values[n] })),
      more: entries.more || merged.length > found.length,
      revision,
      unplaced,
    };
  }
}

function rangeOptionsOf({ rangeEnd, limit, countOnly, sortOrder }: RangeRequest) {
  return {
    end: rangeEnd,
    limit,
    countOnly,
    sort: sortOrder === SortOrder.DESCEND ? ({ by: "key", order: "descending" } as const) : undefined,
  };
}

function isWithin({ key: from, rangeEnd, countOnly }: RangeRequest, key: Uint8Array): boolean {
  return !countOnly && compareBytes(key, from) >= 0 && compareBytes(key, rangeEnd) < 0;
}
