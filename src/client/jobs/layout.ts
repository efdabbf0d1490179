/**
 * The keys of a work queue, and the transactions that move a job between its states.
 *
 *     jobs/<id>                  the payload; only a transaction of the program rewrites it
 *     ready/<due>-<order>/<id>   the job waits for a worker, or for its due time
 *     active/<worker>/<id>       a worker runs the job
 *     dead/<id>                  the job has used up its attempts
 *     due/<id>                   a hint that finds the `ready` key; it may be stale or missing.
 *                                An abort replaces it: see invariant 6
 *     workers/<worker>           attached to the worker's lease, whose ID is its name
 *     stop/<worker>              notifies the worker of an abort; attached to the same lease
 *     limit/<window length>      the current window of the queue's rate limit
 *     suspended                  the queue is paused
 *     given-up/<worker>/<claim>/<id>   the worker owes a call of `onGiveUp`: see give-ups.ts
 *
 * A worker watches the range from `ready` to `workers`. A key that workers must notice therefore
 * needs a name that sorts between those two.
 *
 * The jobs that were added with the same option `key` form a line, which is named by that key. They
 * have their own folders:
 *
 *     timed/<due>-<order>/<line>/<id>     a `ready` key: the job waits for its due time
 *     waiting/<line>/<due>-<order>/<id>   a `ready` key: the job is due, and waits in its line
 *     active-keyed/<worker>/<line>/<id>   an `active` key
 *     dead-keyed/<id>                     a `dead` key
 *     taken/<line>                        a job of the line is active
 *
 * The ordered jobs of a line have further folders. Their `<place>` begins with the revision that
 * added them. A producer cannot know that, so a worker sorts them in:
 *
 *     unsorted/<due>-<order>/<line>/<id>        a `ready` key: the job was just added
 *     waiting-ordered/<line>/<place>/<id>       a `ready` key: the job waits in its line
 *     timed-ordered/<due>-<place>/<line>/<id>   a `ready` key: the job waits for its retry
 *     active-ordered/<worker>/<line>/<id>       an `active` key
 *     dead-ordered/<id>                         a `dead` key
 *     taken/<line>/<id>                         a restored dead job waits for `taken`
 *     taken/<line>/                             such a key may exist; a range in a claim is slow
 *
 * Invariants:
 * 1. While a job exists, it has exactly one of the keys `ready`, `active` and `dead`. Every move is
 *    one transaction that compares the mod revision of the old key. A move therefore happens at
 *    most once, even if its request is retried or arrives late.
 * 2. Only the worker's key has a lease. No expiry can delete a job.
 * 3. A claim requires the worker's key. Another process moves an `active` key only after that key
 *    is gone, and it never returns.
 * 4. `taken` is created and deleted together with the `active` key, and a claim requires its
 *    absence. So a line has at most one active job. A lease on `taken` would break this, because a
 *    claim can still commit after its worker's lease has expired.
 * 5. An ordered job keeps `taken`, whose value is its ID, while it waits for its retry or is dead.
 *    It gives `taken` up only when it is deleted, or returns to its place at the front of the line.
 *    A restore takes the line for a dead job. If another job has it, the next claim passes it on.
 * 6. `abort` writes "abort" to the `due` key of an active job. Every move from `active` to `ready`
 *    compares that key, and gives the job up instead. So an abort outlasts its worker. A mark in
 *    the `active` key would change its revision, which the worker takes for its own commit.
 *
 * The payload has its own key so that moves and watch events stay small. A generated ID ends with
 * the position of its first `ready` key, so that most jobs need no hint.
 */

import { equalBytes, utf8Bytes } from "../../base/bytes/bytes.ts";
import {
  asLine,
  blocksLine,
  dueAtIn,
  FOLDERS,
  folderNamed,
  isReady,
  type JobFolder,
  placeAt,
  QUEUE_KEYS,
  REVISION_DIGITS,
  sortableTime,
  TIME_DIGITS,
} from "../../layouts/job-folders.ts";
import { deleteKey } from "../concurrency/delete-key.ts";
import { encodeRecord } from "../concurrency/records.ts";
import { type Compare, compare, type Op, op, type TxnOp } from "../kv/txn.ts";
import { type KeyValue, verbatim } from "../values/coding.ts";
import { type AbortRecord, type ActiveRecord, type DeadRecord, jobRecord, NEW, originOf, type ReadyRecord } from "./job-record.ts";

/** A job that a worker has claimed. Here and in all keys, `id` and `line` are percent-encoded. */
export interface ActiveJob {
  readonly id: string;
  readonly line: string | undefined;
  readonly key: string;
  /** The mod revision of `key`, which is also the fencing token. */
  readonly revision: number;
  readonly record: ActiveRecord;
}

export type Written = Pick<KeyValue<Uint8Array>, "key" | "modRevision">;
export type Writes = readonly Op<never, never>[];

const ORDER_DIGITS = 4;
const POSITION_LENGTH = TIME_DIGITS + 1 + ORDER_DIGITS;
export const ORDERS = 36 ** ORDER_DIGITS;
const ABORT = utf8Bytes("abort");
const PLACE = /^[0-9a-z-]{1,64}$/;
const POSITION_IN_ID = /-([0-9a-z]{1,10})-([0-9a-z]{1,4})$/;

export function sortableOrder(order: number): string {
  return order.toString(36).padStart(ORDER_DIGITS, "0");
}

/** Appends a job's position to a unique name: see {@link QueueLayout.readyKeyIn}. */
export function idWithPosition(name: string, dueAt: number, order: number): string {
  return `${name}-${dueAt.toString(36)}-${order.toString(36)}`;
}

function positionOf(dueAt: number, order: number | string): string {
  return `${sortableTime(dueAt)}-${typeof order === "string" ? order : sortableOrder(order)}`;
}

export class QueueLayout {
  readonly prefix: string;
  readonly jobs: string;
  readonly ready: string;
  readonly active: string;
  readonly dead: string;
  readonly due: string;
  readonly workers: string;
  readonly timed: string;
  readonly waiting: string;
  readonly activeKeyed: string;
  readonly deadKeyed: string;
  readonly taken: string;
  readonly unsorted: string;
  readonly waitingOrdered: string;
  readonly timedOrdered: string;
  readonly activeOrdered: string;
  readonly deadOrdered: string;
  readonly givenUp: string;
  readonly stop: string;
  readonly paused: string;

  constructor(prefix: string) {
    this.prefix = prefix;
    this.jobs = prefix + QUEUE_KEYS.jobs;
    this.ready = this.pathOf(FOLDERS.ready);
    this.active = this.pathOf(FOLDERS.active);
    this.dead = this.pathOf(FOLDERS.dead);
    this.due = prefix + QUEUE_KEYS.due;
    this.workers = prefix + QUEUE_KEYS.workers;
    this.timed = this.pathOf(FOLDERS.timed);
    this.waiting = this.pathOf(FOLDERS.waiting);
    this.activeKeyed = this.pathOf(FOLDERS.activeKeyed);
    this.deadKeyed = this.pathOf(FOLDERS.deadKeyed);
    this.taken = prefix + QUEUE_KEYS.taken;
    this.unsorted = this.pathOf(FOLDERS.unsorted);
    this.waitingOrdered = this.pathOf(FOLDERS.waitingOrdered);
    this.timedOrdered = this.pathOf(FOLDERS.timedOrdered);
    this.activeOrdered = this.pathOf(FOLDERS.activeOrdered);
    this.deadOrdered = this.pathOf(FOLDERS.deadOrdered);
    this.givenUp = prefix + QUEUE_KEYS.givenUp;
    this.stop = `${prefix}stop/`;
    this.paused = prefix + QUEUE_KEYS.paused;
  }

  pathOf({ name }: JobFolder): string {
    return `${this.prefix}${name}/`;
  }

  folderOf(key: string): JobFolder | undefined {
    return folderNamed(key.slice(this.prefix.length, key.indexOf("/", this.prefix.length)));
  }

  /** @param order sorts the jobs with one due time: a producer's counter, or a retry's place */
  readyKey(id: string, dueAt: number, order: number | string = 0, line?: string, isDelayed = false): string {
    const position = positionOf(dueAt, order);
    if (line === undefined) return `${this.ready}${position}/${id}`;
    return isDelayed ? `${this.timed}${position}/${line}/${id}` : `${this.waiting}${line}/${position}/${id}`;
  }

  unsortedKey(id: string, addedAt: number, order: number, line: string): string {
    return `${this.unsorted}${positionOf(addedAt, order)}/${line}/${id}`;
  }

  /** The `ready` key with a new due time for the job that has `key`. */
  retryKey(key: string, record: Partial<DeadRecord>, dueAt: number, isDelayed: boolean): string {
    const [id, line, place] = [this.idOf(key), this.#lineIn(key, record), this.placeOf(key, record)];
    if (line === undefined || !this.isOrdered(key)) return this.readyKey(id, dueAt, place, line, isDelayed);
    return isDelayed ? `${this.timedOrdered}${positionOf(dueAt, place)}/${line}/${id}` : `${this.waitingOrdered}${line}/${place}/${id}`;
  }

  /** Where an interrupted job returns. Every release computes the same key. */
  frontKey({ id, line, key, record }: ActiveJob): string {
    return this.isOrdered(key) ? this.retryKey(key, record, record.dueAt, false) : this.readyKey(id, record.dueAt, 0, line);
  }

  /** Whether `frontKey` may have made this `waiting` key. */
  isFrontKey(key: string): boolean {
    return this.#segment(key, 2).slice(TIME_DIGITS + 1) === sortableOrder(0);
  }

  /** Where a job moves from `timed`, `timed-ordered` or `unsorted`, given its mod revision. */
  waitingKey(key: string, revision: number): string {
    const [position, line, id] = [this.#segment(key, 1), this.#segment(key, 2), this.idOf(key)];
    if (key.startsWith(this.timed)) return `${this.waiting}${line}/${position}/${id}`;
    const isNew = key.startsWith(this.unsorted);
    const place = isNew ? placeAt(revision, position) : position.slice(TIME_DIGITS + 1);
    return `${this.waitingOrdered}${line}/${place}/${id}`;
  }

  /** The revision that added the job of a `waiting-ordered` key. */
  revisionIn(key: string): number {
    return Number(this.#segment(key, 2).slice(0, REVISION_DIGITS)) || 0;
  }

  activeKey(readyKey: string, worker: string, line: string | undefined): string {
    const id = this.idOf(readyKey);
    if (line === undefined) return `${this.active}${worker}/${id}`;
    return `${this.isOrdered(readyKey) ? this.activeOrdered : this.activeKeyed}${worker}/${line}/${id}`;
  }

  deadKey({ id, line, key }: ActiveJob): string {
    if (line === undefined) return this.dead + id;
    return (this.isOrdered(key) ? this.deadOrdered : this.deadKeyed) + id;
  }

  /** The claim's revision distinguishes the notices of a job that is retried and given up again. */
  noticeKey(worker: string, { id, revision }: ActiveJob): string {
    return `${this.givenUp}${worker}/${revision}/${id}`;
  }

  /** The key of a notice once `worker` has taken it over. */
  movedNoticeKey(key: string, worker: string): string {
    return `${this.givenUp}${worker}/${this.#segment(key, 2)}/${this.idOf(key)}`;
  }

  /** The `ready` key that the value of a `due` key names. */
  hintedKey(id: string, hint: string): string {
    const folder = this.folderOf(this.prefix + hint);
    return `${folder !== undefined && isReady(folder) ? this.prefix : this.ready}${hint}/${id}`;
  }

  isOrdered(key: string): boolean {
    return this.folderOf(key)?.kind === "ordered";
  }

  /** Whether the later jobs of a line wait for this job, although it is not running. */
  blocksLine(key: string): boolean {
    const folder = this.folderOf(key);
    return folder !== undefined && blocksLine(folder);
  }

  /** The line of a `ready`, `active` or `dead` key. Only a `dead` key needs its `value`. */
  lineOf(key: string, value?: Uint8Array): string | undefined {
    return this.#lineIn(key, value !== undefined && this.folderOf(key)?.state === "dead" ? jobRecord<DeadRecord>(value) : {});
  }

  #lineIn(key: string, { line }: Partial<DeadRecord>): string | undefined {
    const folder = this.folderOf(key);
    if (folder === undefined || folder.kind === "keyless") return undefined;
    if (folder.state !== "dead") return this.#segment(key, 1 + folder.segments.indexOf("line"));
    return asLine(line);
  }

  /** Jobs in the order of their places are in the order in which they first waited. */
  placeOf(key: string, { place, failedAt, dueAt }: Partial<DeadRecord & ActiveRecord>): string {
    if (typeof place === "string" && PLACE.test(place)) return place;
    if (key.startsWith(this.waitingOrdered)) return this.#segment(key, 2);
    // A stored record may have no place.
    const time = failedAt ?? dueAt;
    if (typeof time === "number") return positionOf(time, 0);
    return this.#segment(key, key.startsWith(this.waiting) ? 2 : 1).slice(-POSITION_LENGTH);
  }

  workerKeyOf(activeKey: string): string {
    return this.workers + this.#segment(activeKey, 1);
  }

  #segment(key: string, index: number): string {
    return key.slice(this.prefix.length).split("/")[index] ?? "";
  }

  /** The first `ready` key of a job with a generated ID. For other IDs, it is any key or none. */
  readyKeyIn(id: string): string | undefined {
    const [, dueAt, order = ""] = POSITION_IN_ID.exec(id) ?? [];
    return dueAt === undefined ? undefined : this.readyKey(id, Number.parseInt(dueAt, 36), Number.parseInt(order, 36));
  }

  dueAtOf(readyKey: string): number {
    if (readyKey.startsWith(this.ready)) return Number(readyKey.slice(this.ready.length, this.ready.length + TIME_DIGITS));
    return dueAtIn(this.folderOf(readyKey) ?? FOLDERS.ready, readyKey.slice(this.prefix.length).split("/").slice(1));
  }

  idOf(key: string): string {
    return key.slice(key.lastIndexOf("/") + 1);
  }

  /** Creates a job, unless one with this ID exists. */
  add(payload: Uint8Array, readyKey: string, record: ReadyRecord = NEW, isHinted = false): TxnOp {
    const key = this.jobs + this.idOf(readyKey);
    const ready = isHinted ? this.hinted(readyKey, record) : [op.put(readyKey, verbatim(encodeRecord(record)))];
    return op.txn({ if: [compare.absent(key)], do: [op.put(key, payload), ...ready] });
  }

  /** The unconditional writes of `operation`, if {@link add} has made it for this ID and namespace. */
  additionIn(operation: Op, id: string, namespace: Uint8Array): readonly Op[] | undefined {
    if (operation.op !== "txn" || operation.if.length !== 1 || operation.if[0]?.key !== this.jobs + id) return undefined;
    if (!equalBytes(operation.origin?.coding.prefix ?? namespace, namespace)) return undefined;
    const ops = operation.do as readonly Op[];
    return ops[0]?.op === "put" && ops[0].key === this.jobs + id ? ops : undefined;
  }

  /** Writes a `ready` key with its hint. */
  hinted(readyKey: string, record: ReadyRecord): Writes {
    const base = readyKey.startsWith(this.ready) ? this.ready : this.prefix;
    const position = utf8Bytes(readyKey.slice(base.length, readyKey.lastIndexOf("/")));
    const value = encodeRecord({ ...record, hinted: true } satisfies ReadyRecord);
    return [op.put(readyKey, verbatim(value)), op.put(this.due + this.idOf(readyKey), verbatim(position))];
  }

  /** Makes a dead job ready, with all its attempts. */
  revive(deadKey: string, value: Uint8Array, nowMs: number): Writes {
    const record = jobRecord<DeadRecord>(value);
    const ready = this.hinted(this.retryKey(deadKey, record, nowMs, false), { ...NEW, ...originOf(record) });
    return [deleteKey(deadKey), ...ready, ...this.unblock(deadKey, this.#lineIn(deadKey, record))];
  }

  /** Gives a `ready` key a new due time. Undefined for an ordered job that must keep its place. */
  reschedule(key: string, value: Uint8Array, dueAt: number, nowMs: number): Writes | undefined {
    if (this.isOrdered(key) && !this.blocksLine(key)) return undefined;
    const record = jobRecord<ReadyRecord>(value);
    const next = this.retryKey(key, record, dueAt, dueAt > nowMs);
    if (next === key) return [];
    return [deleteKey(key), ...this.hinted(next, record), ...(this.blocksLine(next) ? [] : this.unblock(key))];
  }

  /** Deletes a job that has this `ready` or `dead` key. */
  remove(key: string, value: Uint8Array): Writes {
    const id = this.idOf(key);
    return [deleteKey(key), deleteKey(this.jobs + id), deleteKey(this.due + id), ...this.unblock(key, this.lineOf(key, value))];
  }

  /** Frees the line that `key` blocks. After a restore, `taken` can belong to another job. */
  unblock(key: string, line = this.lineOf(key)): Writes {
    if (!this.blocksLine(key)) return [];
    const [taken, id] = [this.taken + line, this.idOf(key)];
    return [op.txn({ if: [compare.value(taken, "=", verbatim(utf8Bytes(id)))], do: [deleteKey(taken)] })];
  }

  /**
   * Gives a free line to the next restored job, if that is still dead.
   * @param flag the key `taken/<line>/`, which is passed together with the two keys after it
   */
  passLine(line: string, flag: Written, [next, later]: readonly Written[]): TxnOp {
    const taken = this.taken + line;
    const ops: Op[] = later === undefined ? [deleteKey(flag.key)] : [];
    if (next !== undefined) {
      const id = this.idOf(next.key);
      const isDead = compare.modRevision(this.deadOrdered + id, "=", next.modRevision);
      ops.push(deleteKey(next.key), op.txn({ if: [isDead], do: [op.put(taken, verbatim(utf8Bytes(id)))] }));
    }
    return op.txn({ if: [compare.absent(taken), compare.modRevision(flag.key, "=", flag.modRevision)], do: ops });
  }

  /** Aborts the claim with this mod revision, and notifies its worker if that is alive. */
  abort(activeKey: string, revision: number): Writes {
    const [id, worker] = [this.idOf(activeKey), this.#segment(activeKey, 1)];
    const lease = /^[0-9a-f]{1,16}$/.test(worker) ? BigInt.asIntN(64, BigInt(`0x${worker}`)) : 0n;
    const notice = op.put(this.stop + worker, verbatim(encodeRecord({ id, revision } satisfies AbortRecord)), { lease });
    return [op.put(this.due + id, verbatim(ABORT)), op.txn({ if: [compare.exists(this.workers + worker)], do: [notice] })];
  }

  /**
   * Whether the job with this key and record is aborted, given the value of its `due` key. Only an
   * active job can be, or one that a restore has returned with the record of its claim. Beside any
   * other, the abort was left by an earlier job with the same ID.
   */
  hasAbort(key: string, record: Uint8Array, due: Uint8Array | undefined): boolean {
    if (due === undefined || !equalBytes(due, ABORT)) return false;
    return this.folderOf(key)?.state === "active" || jobRecord<ActiveRecord>(record).from !== undefined;
  }

  isNotDead(id: string): Compare<never, never>[] {
    return [this.dead, this.deadKeyed, this.deadOrdered].map((folder) => compare.absent(folder + id));
  }

  isAborted(id: string): Compare<never, never> {
    return compare.value(this.due + id, "=", verbatim(ABORT));
  }

  /** The deletions that end a claim. */
  release({ key, line }: ActiveJob, keepsLine = false): Writes {
    return line === undefined || keepsLine ? [deleteKey(key)] : [deleteKey(key), deleteKey(this.taken + line)];
  }
}
