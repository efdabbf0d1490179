/**
 * Executes a write request that touches too many keys for one event-loop iteration. It does the
 * same as `WriteTxn`, in slices, at a revision that stays invisible until the store commits it. The
 * index and rows keep history, so concurrent reads see the previous state.
 */
import {
  type DeleteRangeRequest,
  type DeleteRangeResponse,
  type KeyValue,
  type PutRequest,
  RangeRequest,
  type RangeResponse,
  type RequestOp,
  type ResponseOp,
  type TxnRequest,
  type TxnResponse,
} from "../../api/index.ts";
import { assert } from "../../base/assert.ts";
import type { Slicer } from "../../base/async/slicer.ts";
import { type KeyString, keyStringOf } from "../../base/bytes/bytes.ts";
import { EtcdError } from "../../base/errors.ts";
import type { AnswerBudget } from "../answer-budget.ts";
import { weightOfKeys } from "../key-index/key-weight.ts";
import { NEWEST } from "../key-index/tree-index.ts";
import type { ChangeEvent } from "../rows/change-event.ts";
import { DeletedKeys, ManyChanges, ManyRows } from "../rows/changes.ts";
import { DeletionList } from "../rows/deletion-list.ts";
import { SUB_MAX, TOMBSTONE_KEY_BYTES } from "../rows/revision.ts";
import type { LeaseView } from "../types.ts";
import { rowBytes } from "../usage/row-bytes.ts";
import { decideInSlices } from "./compare-scan.ts";
import { endOf, RangeRead, responseHeader } from "./range.ts";
import { emptyResponseOp, WriteTxn, type WriteTxnParts } from "./write-txn.ts";

/** Keys deleted between two clock checks. */
const DELETE_KEYS = 512;

export class LongTxn extends WriteTxn {
  readonly changes = new ManyChanges();
  readonly rows: ManyRows;
  readonly #slicer: Slicer;
  readonly #budget: AnswerBudget;
  /** Why the response is incomplete. */
  refusal: EtcdError | undefined;

  constructor(
    parts: WriteTxnParts,
    leases: LeaseView | undefined,
    before: number,
    compacted: number,
    options: { slicer: Slicer; isAnswered: boolean; budget: AnswerBudget },
  ) {
    const rows = new ManyRows();
    super(parts, leases, rows, before, compacted, options.isAnswered);
    this.rows = rows;
    this.#slicer = options.slicer;
    this.#budget = options.budget;
  }

  override changeAt(sub: number): ChangeEvent | undefined {
    return this.changes.at(sub);
  }

  protected override report(event: ChangeEvent): void {
    this.count += 1;
    this.changes.add(event);
  }

  /** As `txn`. */
  async transact(request: TxnRequest): Promise<TxnResponse> {
    this.follow(request, await decideInSlices(this.parts, request, NEWEST, this.#slicer));
    return this.#run(request, true);
  }

  async #run(request: TxnRequest, isTop: boolean): Promise<TxnResponse> {
    const succeeded = this.nextDecision();
    const responses: ResponseOp[] = [];
    for (const op of succeeded ? request.success : request.failure) {
      responses.push(await this.#runOp(op));
      if (this.#slicer.due) await this.#slicer.pause();
    }
    return { header: responseHeader(isTop ? this.revision : 0), succeeded, responses };
  }

  async #runOp({ requestRange, requestPut, requestDeleteRange, requestTxn }: RequestOp): Promise<ResponseOp> {
    const response = emptyResponseOp();
    if (requestRange !== undefined) response.responseRange = await this.#read(requestRange);
    else if (requestPut !== undefined) {
      response.responsePut = await this.#withRow(requestPut, () => this.put(requestPut));
      this.#charge(response.responsePut.prevKv);
    } else if (requestDeleteRange !== undefined) response.responseDeleteRange = await this.deleteMany(requestDeleteRange);
    else if (requestTxn !== undefined) response.responseTxn = await this.#run(requestTxn, false);
    return response;
  }

  async #read(request: RangeRequest): Promise<RangeResponse> {
    return (this.isAnswered ? await this.#readMany(request, this.readRevision(request), this.revision) : undefined) ?? this.emptyRange();
  }

  /** Runs an operation on a single key, once the row that it reads is in memory. */
  async #withRow<Response>(request: PutRequest | DeleteRangeRequest, run: () => Response): Promise<Response> {
    const { prefetcher } = this.parts;
    const { isAnswered } = this;
    try {
      if (!prefetcher.holdNow(request, isAnswered)) await prefetcher.load([{ request, isAnswered }], this.#slicer);
      return run();
    } finally {
      prefetcher.release();
    }
  }

  /**
   * Undefined if the response is too large. Every member still applies the changes, but the rest of
   * the response is not built.
   */
  async #readMany(request: RangeRequest, revision: number, headerRevision: number): Promise<RangeResponse | undefined> {
    const { index, rows } = this.parts;
    try {
      return await new RangeRead(index, rows, request, revision).sliced(headerRevision, this.#slicer, this.#budget);
    } catch (error) {
      this.#dropResponse(error);
      return undefined;
    }
  }

  #charge(kv: KeyValue | undefined): void {
    try {
      if (kv !== undefined) this.#budget.take(kv.key.length + kv.value.length);
    } catch (error) {
      this.#dropResponse(error);
    }
  }

  #dropResponse(error: unknown): void {
    if (!EtcdError.is(error) || error.reason !== "answer-too-large") throw error;
    this.refusal = error;
    this.isAnswered = false;
  }

  /** As `deleteRange`. */
  async deleteMany(request: DeleteRangeRequest): Promise<DeleteRangeResponse> {
    if (request.rangeEnd.length === 0) {
      const single = await this.#withRow(request, () => this.deleteRange(request));
      this.#charge(single.prevKvs[0]);
      return single;
    }
    const { index } = this.parts;
    const from = keyStringOf(request.key);
    const to = endOf(request.rangeEnd, from);
    const all = RangeRequest.create({ key: request.key, rangeEnd: request.rangeEnd });
    const prevKvs = (request.prevKv && this.isAnswered ? (await this.#readMany(all, NEWEST, 0))?.kvs : undefined) ?? [];
    const list = this.#beginDeleting();
    const removed = { push: (key: KeyString, main: number, sub: number): void => this.#deleted(list, key, main, sub) };
    for (let next: KeyString | undefined = from; next !== undefined;) {
      const end = index.keyAhead(next, to, DELETE_KEYS);
      index.removeRange(next, end ?? to, this.before + 1, this.count, removed);
      next = end;
      if (this.#slicer.due) await this.#slicer.pause();
    }
    return { header: responseHeader(this.revision), deleted: list.length, prevKvs };
  }

  /** Deletes exactly these keys, ascending; absent ones are skipped. */
  async deleteKeys(keys: readonly KeyString[]): Promise<void> {
    const { index } = this.parts;
    const list = this.#beginDeleting();
    let weight = 0;
    for (const key of keys) {
      if (!index.remove(key, this.before + 1, this.count)) continue;
      this.#deleted(list, key, index.main, index.sub);
      weight += weightOfKeys(1, key.length);
      if (weight < DELETE_KEYS) continue;
      weight = 0;
      if (this.#slicer.due) await this.#slicer.pause();
    }
  }

  #beginDeleting(): DeletionList {
    const { index } = this.parts;
    const list = new DeletionList(index, this.before + 1, this.count);
    const deleted = new DeletedKeys(index, this.before + 1, this.count, list);
    this.changes.addDeleted(deleted);
    this.rows.addDeleted(deleted);
    return list;
  }

  /** The position is that of the deleted put. */
  #deleted(list: DeletionList, key: KeyString, main: number, sub: number): void {
    this.parts.meters.onDeleted(key, main, sub);
    list.push(key);
    this.count += 1;
    this.bytes += rowBytes(TOMBSTONE_KEY_BYTES, this.rows.deleted(key));
    assert(this.count <= SUB_MAX, "sub revision does not fit into four bytes");
  }
}
