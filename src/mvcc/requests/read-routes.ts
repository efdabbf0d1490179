/**
 * The store's ranges and read-only transactions. A range takes one of five routes.
 *
 * Each read sees one fixed revision. The index keeps history until it is compacted, and a compaction
 * waits for the reads that still need it. A response's header has only `revision`: the current one
 * when the read began.
 *
 * A range inside a write takes no route: it runs in `range.ts` when the write is applied. A
 * descending page finds its first key by rank, so it examines only its own keys. The encoded routes
 * compute the response's length from the index and the row tables.
 * `server/services/range-transfer.ts` reads a cursor's next piece when the client has taken the
 * last.
 *
 * The first three routes are synchronous. The factor is the CPU time without the route, for one
 * call with cached values and without the transport.
 * - Get (`range.ts`, factor 4): one key.
 * - Small encoded list (`range-cursor.ts`, factor 5): as the cursor, up to 1,024 current keys and
 *   256 KiB.
 * - Small list (`range.ts`, factor 2): up to 1,000 keys as objects, or a count.
 * - Cursor (`range-cursor.ts`, factor 3 to 11): an unfiltered list in ascending key order, as
 *   protobuf.
 * - General (`range.ts`): any range, as objects and in slices.
 *
 * The encoded routes copy the stored key-values into a reused buffer, and verify them there.
 */
import type { RangeRequest, RangeResponse, TxnRequest, TxnResponse } from "../../api/index.ts";
import type { Slicer } from "../../base/async/slicer.ts";
import type { Revision } from "../../base/ids.ts";
import { AnswerBudget } from "../answer-budget.ts";
import type { CursorOptions, ReadOptions } from "../types.ts";
import { RangeRead, rangeSingle } from "./range.ts";
import { type CursorParts, encodeNow, isEncodable, RangeCursor } from "./range-cursor.ts";
import { lowestRevision, readOnlyTxn, readOnlyTxnNow } from "./read-only-txn.ts";

/** What reads need of the store. */
export interface ReadSource {
  readonly revision: Revision;
  readonly compactRevision: Revision;
  /** The revision that a read outside transactions sees. @throws FutureRevisionError, CompactedError */
  readRevision(requested: Revision): Revision;
  /** True if the index has no changes after this revision. */
  isNewest(revision: Revision): boolean;
  slicer(options: ReadOptions): Slicer;
}

export class ReadRoutes {
  readonly #store: ReadSource;
  readonly #parts: CursorParts;
  readonly #answerBytesMax: number | undefined;

  constructor(store: ReadSource, parts: CursorParts, answerBytesMax: number | undefined) {
    this.#store = store;
    this.#parts = parts;
    this.#answerBytesMax = answerBytesMax;
  }

  /**
   * The response, if it is small and needs no wait for the disk. Otherwise undefined. With `encoded`,
   * it may be an `EncodedRange`. `bytesMax` limits the key-values of any other list.
   * @throws FutureRevisionError, CompactedError
   */
  rangeNow(request: RangeRequest, encoded = false, bytesMax = Number.POSITIVE_INFINITY): RangeResponse | undefined {
    const store = this.#store;
    const { index, rows } = this.#parts;
    const revision = store.readRevision(request.revision);
    if (request.rangeEnd.length === 0) return rangeSingle(index, rows, request, revision, store.revision, false);
    const isNewest = store.isNewest(revision);
    if (encoded && isEncodable(request)) return isNewest ? encodeNow(this.#parts, request, revision) : undefined;
    return new RangeRead(index, rows, request, revision).peek(store.revision, isNewest, bytesMax);
  }

  /**
   * Any response as objects, in slices of a few ms.
   * @throws FutureRevisionError, CompactedError, RowCorruptError, the signal's reason
   */
  async range(request: RangeRequest, options: ReadOptions = {}): Promise<RangeResponse> {
    const { index, rows } = this.#parts;
    const revision = this.#store.readRevision(request.revision);
    return await this.#pinned(revision, options, (slicer, budget) =>
      new RangeRead(index, rows, request, revision).sliced(this.#store.revision, slicer, budget),
    );
  }

  /**
   * Measures the encoded response to a request that `isEncodable`. Compaction waits until the
   * cursor is closed or read to its end.
   * @throws FutureRevisionError, CompactedError, answer-too-large, the signal's reason
   */
  async openRange(request: RangeRequest, options: CursorOptions = {}): Promise<RangeCursor> {
    const store = this.#store;
    const slicer = store.slicer(options);
    slicer.throwIfAborted();
    const cursor = new RangeCursor(this.#parts, request, store.readRevision(request.revision), store.revision);
    try {
      await cursor.measure(slicer, options.count);
      new AnswerBudget(options.isStreamed === true ? undefined : this.#answerBytesMax).expect(cursor.bytes);
      return cursor;
    } catch (error) {
      cursor.close();
      throw error;
    }
  }

  /** As `rangeNow`, for a transaction whose operations are all ranges. */
  readOnlyTxnNow(request: TxnRequest, bytesMax = Number.POSITIVE_INFINITY): TxnResponse | undefined {
    const { revision, compactRevision } = this.#store;
    return readOnlyTxnNow(this.#parts, request, revision, compactRevision, this.#store.isNewest(revision), bytesMax);
  }

  /** As `range`, for a transaction whose operations are all ranges. */
  readOnlyTxn(request: TxnRequest, options: ReadOptions = {}): Promise<TxnResponse> {
    const { revision, compactRevision } = this.#store;
    // Past revisions of both branches are pinned too, because the compares have not chosen one yet.
    return this.#pinned(Math.max(compactRevision, lowestRevision(request, revision)), options, (slicer, budget) =>
      readOnlyTxn(this.#parts, request, revision, compactRevision, slicer, budget),
    );
  }

  /** Starts `read` synchronously, and keeps the rows of `revision` and later ones until it ends. */
  async #pinned<Response>(
    revision: Revision,
    options: ReadOptions,
    read: (slicer: Slicer, budget: AnswerBudget) => Promise<Response>,
  ): Promise<Response> {
    const { readers } = this.#parts;
    const slicer = this.#store.slicer(options);
    slicer.throwIfAborted();
    readers.enter(revision);
    try {
      return await read(slicer, new AnswerBudget(this.#answerBytesMax, options.meter));
    } finally {
      readers.leave(revision);
    }
  }
}
