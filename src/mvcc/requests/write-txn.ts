/**
 * Executes one write request at one new revision, synchronously and atomically. Every check that
 * can reject the request runs before the first change. After that only a corrupt store can cause a
 * failure, which stops the instance.
 */

import {
  CompactedError,
  type DeleteRangeRequest,
  type DeleteRangeResponse,
  FutureRevisionError,
  type KeyValue,
  LeaseNotFoundError,
  type PutRequest,
  type PutResponse,
  type RangeRequest,
  type RangeResponse,
  type RequestOp,
  type ResponseOp,
  rpcError,
  type TxnRequest,
  type TxnResponse,
} from "../../api/index.ts";
import { assert } from "../../base/assert.ts";
import type { ByteArena } from "../../base/bytes/byte-arena.ts";
import { EMPTY_BYTES, type KeyString, keyStringOf } from "../../base/bytes/bytes.ts";
import { type LeaseId, NO_LEASE } from "../../base/ids.ts";
import type { BackendBatch } from "../../storage/backend/backend.ts";
import { PositionList } from "../key-index/position-list.ts";
import { NEWEST, type TreeIndex } from "../key-index/tree-index.ts";
import { ChangeEvent } from "../rows/change-event.ts";
import { type RevisionPosition, ROW_KEY_BYTES, rowKeyIn, SUB_MAX, TOMBSTONE_KEY_BYTES, tombstoneKeyIn } from "../rows/revision.ts";
import { encodePut, encodeTombstone } from "../rows/row.ts";
import type { Rows } from "../rows/rows.ts";
import type { LeaseView } from "../types.ts";
import type { PrefixMeters } from "../usage/prefix-meters.ts";
import { rowBytes } from "../usage/row-bytes.ts";
import { allHoldNow, decide } from "./compare.ts";
import { KeyRanges } from "./key-ranges.ts";
import { type Prefetcher, readsPrevious } from "./prefetch.ts";
import { endOf, RangeRead, rangeSingle, responseHeader } from "./range.ts";

const NOTHING: readonly ChangeEvent[] = Object.freeze([]);

export interface WriteTxnParts {
  readonly index: TreeIndex;
  readonly rows: Rows;
  readonly arena: ByteArena;
  readonly prefetcher: Prefetcher;
  readonly meters: PrefixMeters;
}

/**
 * Validates the revision of a read inside a transaction. As in etcd, a negative revision can fail as
 * compacted here. Outside a transaction it means the newest.
 */
export function checkTxnRevision(requested: number, current: number, compacted: number): void {
  if (requested === 0) return;
  if (requested > current) throw new FutureRevisionError({ requested, current });
  if (requested < compacted) throw new CompactedError({ requested, compacted });
}

export function emptyResponseOp(): ResponseOp {
  return { responseRange: undefined, responsePut: undefined, responseDeleteRange: undefined, responseTxn: undefined };
}

export class WriteTxn {
  /**
   * The changes so far. Starts as a shared empty list, because pushing to an empty array
   * over-allocates and most requests change one key.
   */
  events: readonly ChangeEvent[] = NOTHING;
  /** How many changes there were so far: the next one's sub revision. */
  protected count = 0;
  /** Bytes of the rows written. */
  bytes = 0;

  protected readonly parts: WriteTxnParts;
  protected readonly leases: LeaseView | undefined;
  protected readonly batch: BackendBatch;
  /** The store's revision before this request; changes are made at the next one. */
  protected readonly before: number;
  protected readonly compacted: number;
  /** False if no client of this member waits for the response, which then lacks all key-values. */
  protected isAnswered: boolean;
  /** Decisions of the transaction tree, consumed in order. */
  #path: readonly boolean[] = [];
  #step = 0;
  /** What the operations that were checked so far will have deleted. */
  #deletes: KeyRanges | undefined;
  /**
   * True if a put keeps the value or lease of a key that an earlier operation of the request
   * deletes. The duplicate-key rule allows this for open-ended deletes. etcd crashes on it, on
   * every member and again at every restart.
   */
  #keepsDeleted = false;

  constructor(
    parts: WriteTxnParts,
    leases: LeaseView | undefined,
    batch: BackendBatch,
    before: number,
    compacted: number,
    isAnswered: boolean,
  ) {
    this.isAnswered = isAnswered;
    this.parts = parts;
    this.leases = leases;
    this.batch = batch;
    this.before = before;
    this.compacted = compacted;
  }

  /** The revision as of now: the new one as soon as something has changed. */
  get revision(): number {
    return this.count === 0 ? this.before : this.before + 1;
  }

  /** A change of this request, for its later operations. */
  changeAt(sub: number): ChangeEvent | undefined {
    return this.events[sub];
  }

  // -- checks --

  /** @throws lease-not-found, key-not-found, in this order */
  checkPut(request: PutRequest): void {
    const lease = request.lease as LeaseId;
    if (lease !== NO_LEASE && this.leases?.exists(lease) !== true) throw new LeaseNotFoundError({ lease });
    if (!request.ignoreValue && !request.ignoreLease) return;
    const { index } = this.parts;
    const key = keyStringOf(request.key);
    if (!index.find(key) || index.version === 0) throw rpcError("key-not-found");
    if (this.#deletes?.has(key) === true) this.#keepsDeleted = true;
  }

  /** Checks the operations that will run, in order. The branches not taken are not looked at. */
  #checkTaken(request: TxnRequest): void {
    for (const op of this.#taken(request)) {
      if (op.requestRange !== undefined) {
        checkTxnRevision(op.requestRange.revision, this.before, this.compacted);
      } else if (op.requestPut !== undefined) {
        this.checkPut(op.requestPut);
      } else if (op.requestDeleteRange !== undefined) {
        const from = keyStringOf(op.requestDeleteRange.key);
        this.#deletes ??= new KeyRanges();
        this.#deletes.add(from, endOf(op.requestDeleteRange.rangeEnd, from));
      } else if (op.requestTxn !== undefined) {
        this.#checkTaken(op.requestTxn);
      }
    }
  }

  /** The next decision of the path, as the branch that it means. */
  #taken(request: TxnRequest): readonly RequestOp[] {
    return this.nextDecision() ? request.success : request.failure;
  }

  protected nextDecision(): boolean {
    const taken = this.#path[this.#step];
    assert(taken !== undefined, "nested transaction has no branch decision");
    this.#step += 1;
    return taken;
  }

  // -- operations --

  put(request: PutRequest): PutResponse {
    const { index, rows, arena } = this.parts;
    const key = keyStringOf(request.key);
    const main = this.before + 1;
    const sub = this.count;
    let value = request.value;
    let lease = request.lease;
    let prevKv: KeyValue | undefined;
    if (readsPrevious(request, this.isAnswered)) {
      const present = index.find(key) && index.version !== 0 ? rows.loadNow(index.main, index.sub, index.place) : undefined;
      if (request.prevKv) prevKv = present?.keyValue;
      if (request.ignoreValue) value = present?.valueBytes ?? EMPTY_BYTES;
      if (request.ignoreLease) lease = present?.lease ?? NO_LEASE;
    }
    index.put(key, main, sub, lease !== NO_LEASE);
    const { newCreate, newVersion, place, main: replacedMain, sub: replacedSub } = index;
    const previous = newVersion === 1 ? undefined : this.#previous(key, main);
    const { row, wire, pair } = encodePut(arena, request.key, newCreate, main, sub, newVersion, value, lease);
    this.batch.put(rowKeyIn(arena, main, sub), row);
    const bytes = rowBytes(ROW_KEY_BYTES, row.length);
    this.bytes += bytes;
    this.parts.meters.onPut(key, bytes, newVersion === 1 ? 0 : replacedMain, replacedSub);
    index.placed(rows.wire.replace(place, wire, main, rows.keepsPrevious));
    this.report(new ChangeEvent(key, main, pair, previous));
    return { header: responseHeader(main), prevKv };
  }

  deleteRange(request: DeleteRangeRequest): DeleteRangeResponse {
    const { index, rows } = this.parts;
    const main = this.before + 1;
    const sub = this.count;
    const from = keyStringOf(request.key);
    const prevKvs: KeyValue[] = [];
    const returnsDeleted = request.prevKv && this.isAnswered;
    if (request.rangeEnd.length === 0) {
      if (returnsDeleted && index.find(from) && index.version !== 0)
        prevKvs.push(rows.loadNow(index.main, index.sub, index.place).keyValue);
      const deleted = this.deleteKey(from);
      return { header: responseHeader(this.revision), deleted: deleted ? 1 : 0, prevKvs };
    }
    const to = endOf(request.rangeEnd, from);
    if (returnsDeleted) {
      // Read before changing anything, so that an unreadable row cannot leave a partial change.
      const present = new PositionList();
      index.collectSlice(from, to, NEWEST, present, Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY);
      for (let i = 0; i < present.length; i += 1)
        prevKvs.push(rows.loadNow(present.mainAt(i), present.subAt(i), present.placeAt(i)).keyValue);
    }
    const before = new PositionList();
    index.removeRange(from, to, main, sub, before);
    const { length } = before;
    assert(sub + length <= SUB_MAX, "sub revision does not fit into four bytes");
    for (let i = 0; i < length; i += 1) {
      const key = before.keyAt(i);
      const previous = { main: before.mainAt(i), sub: before.subAt(i) };
      this.parts.meters.onDeleted(key, previous.main, previous.sub);
      this.#bury(key, sub + i, previous.main === main ? this.#visibleBefore(key, main) : previous);
    }
    return { header: responseHeader(this.revision), deleted: length, prevKvs };
  }

  /** Returns false if the key is absent. */
  deleteKey(key: KeyString): boolean {
    const { index, meters } = this.parts;
    const main = this.before + 1;
    const sub = this.count;
    if (!index.remove(key, main, sub)) return false;
    meters.onDeleted(key, index.main, index.sub);
    this.#bury(key, sub, this.#previous(key, main));
    return true;
  }

  range(request: RangeRequest): RangeResponse {
    if (!this.isAnswered) return this.emptyRange();
    const { index, rows } = this.parts;
    const revision = this.readRevision(request);
    if (request.rangeEnd.length === 0) {
      const single = rangeSingle(index, rows, request, revision, this.revision, true);
      if (single !== undefined) return single;
    }
    return new RangeRead(index, rows, request, revision).now(this.revision);
  }

  protected emptyRange(): RangeResponse {
    return { header: responseHeader(this.revision), kvs: [], more: false, count: 0 };
  }

  /** The requested past revision, or NEWEST, which includes this transaction's changes. */
  protected readRevision({ revision }: RangeRequest): number {
    return revision > 0 && revision <= this.before ? revision : NEWEST;
  }

  /**
   * Evaluates, checks and runs a transaction.
   * @throws the rejection of any operation that would run, before any change
   */
  txn(request: TxnRequest): TxnResponse {
    const { index, rows } = this.parts;
    this.follow(
      request,
      decide(request, (compares) => allHoldNow(index, rows, compares, NEWEST, true) === true),
    );
    return this.#run(request, true);
  }

  /**
   * Adopts these branch decisions and checks the operations that they select.
   * @throws the rejection of any operation that would run
   */
  protected follow(request: TxnRequest, path: readonly boolean[]): void {
    this.#path = path;
    this.#step = 0;
    this.#checkTaken(request);
    // Checked last, so that etcd's own errors take precedence.
    if (this.#keepsDeleted) throw rpcError("key-not-found");
    this.#step = 0;
  }

  #run(request: TxnRequest, isTop: boolean): TxnResponse {
    const succeeded = this.nextDecision();
    const responses: ResponseOp[] = [];
    for (const op of succeeded ? request.success : request.failure) responses.push(this.#runOp(op));
    // As in etcd, the header of a nested response has no revision.
    return { header: responseHeader(isTop ? this.revision : 0), succeeded, responses };
  }

  #runOp(op: RequestOp): ResponseOp {
    const response = emptyResponseOp();
    if (op.requestRange !== undefined) response.responseRange = this.range(op.requestRange);
    else if (op.requestPut !== undefined) response.responsePut = this.put(op.requestPut);
    else if (op.requestDeleteRange !== undefined) response.responseDeleteRange = this.deleteRange(op.requestDeleteRange);
    else if (op.requestTxn !== undefined) response.responseTxn = this.#run(op.requestTxn, false);
    return response;
  }

  // -- helpers --

  /** The row and the event of a deletion that the index has recorded already. */
  #bury(key: KeyString, sub: number, previous: RevisionPosition | undefined): void {
    const main = this.before + 1;
    const row = encodeTombstone(this.parts.arena, key, main, sub);
    this.batch.put(tombstoneKeyIn(this.parts.arena, main, sub), row);
    this.bytes += rowBytes(TOMBSTONE_KEY_BYTES, row.length);
    this.report(new ChangeEvent(key, main, undefined, previous));
  }

  protected report(event: ChangeEvent): void {
    this.count += 1;
    if (this.events === NOTHING) this.events = [event];
    else (this.events as ChangeEvent[]).push(event);
  }

  /**
   * After the index took a change of `key` at `main` (and its registers hold what was before): what
   * a read at `main - 1` sees.
   */
  #previous(key: KeyString, main: number): RevisionPosition | undefined {
    const { index, rows } = this.parts;
    if (index.main === main) return this.#visibleBefore(key, main);
    if (index.version === 0) return undefined;
    return rows.keepsPrevious ? { main: index.main, sub: index.sub, place: index.place } : { main: index.main, sub: index.sub };
  }

  #visibleBefore(key: KeyString, main: number): RevisionPosition | undefined {
    const { index } = this.parts;
    return index.findAt(key, main - 1) ? { main: index.main, sub: index.sub } : undefined;
  }
}
