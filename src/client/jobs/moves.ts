/** A worker's requests that claim jobs and end claims. Concurrent ones share a transaction. */

import { isRpcError } from "../../api/index.ts";
import { EMPTY_BYTES, utf8Bytes } from "../../base/bytes/bytes.ts";
import { QUEUE_KEYS } from "../../layouts/job-folders.ts";
import { Batcher } from "../concurrency/batcher.ts";
import { deleteKey } from "../concurrency/delete-key.ts";
import { untilAnswered } from "../concurrency/outages.ts";
import { encodeRecord, type RecordClient } from "../concurrency/records.ts";
import { Counter } from "../counters/counter.ts";
import type { CallOptions } from "../deadline.ts";
import { type Compare, compare, type Op, op, type PutOp, type TxnOp } from "../kv/txn.ts";
import type { KeyValue } from "../values/coding.ts";
import type { ReadyJob } from "./choice.ts";
import { type ActiveRecord, jobRecord, type ReadyRecord } from "./job-record.ts";
import type { ActiveJob, QueueLayout, Written } from "./layout.ts";
import type { ClaimEnd } from "./policy.ts";
import { processStateOf } from "./process-state.ts";

/** Moves per transaction. With their nested operations, they fit the default limit of 128. */
export const BATCH_MAX = 96;
const COUNT_MS = 1000;

export interface ClaimedJob {
  readonly job: ActiveJob;
  /** Its mod revision distinguishes the job from a later one with the same ID. */
  readonly payload: KeyValue<Uint8Array> | undefined;
  /** A restore has returned the job to the queue during its abort. */
  readonly isAborted: boolean;
}

/** A `given-up` key of this worker: see give-ups.ts. */
export type Notice = Pick<KeyValue<Uint8Array>, "key" | "value" | "modRevision">;

/** An ending that was written, and the notice that was stored with it. */
export interface Left extends ClaimEnd {
  readonly notice?: Notice;
}

interface Move extends TxnOp {
  /** The same move with less to store. */
  readonly lean?: TxnOp;
  readonly isClaim?: true;
}

interface MoveResult {
  readonly succeeded: boolean;
  readonly results: readonly unknown[];
  /** The revision of the whole batch. */
  readonly revision: number;
  /** An earlier request may have made the move. */
  readonly wasResent: boolean;
  readonly wasPaused: boolean;
}

export class Moves {
  /** How long the last transaction took. */
  writeMs = 0;
  readonly #client: RecordClient;
  readonly #layout: QueueLayout;
  readonly #worker: string;
  readonly #stopped: AbortSignal;
  readonly #storesNotices: boolean;
  readonly #batcher: Batcher<Move, MoveResult>;
  readonly #failures: Batcher<undefined, undefined>;

  constructor(client: RecordClient, layout: QueueLayout, worker: string, stopped: AbortSignal, storesNotices: boolean) {
    const { clock } = client;
    const { starts } = processStateOf(clock);
    const failures = new Counter(client, layout.prefix + QUEUE_KEYS.failures);
    this.#client = client;
    this.#layout = layout;
    this.#worker = worker;
    this.#stopped = stopped;
    this.#storesNotices = storesNotices;
    this.#batcher = new Batcher({ share: () => 1 / BATCH_MAX, send: (moves) => this.#send(moves), clock, gather: () => starts.burst });
    this.#failures = new Batcher({
      share: () => 0,
      send: (items) => failures.add(items.length, { signal: stopped, timeoutMs: COUNT_MS }).then(() => items),
    });
  }

  /** Returns undefined if another worker was first, the line is taken, or the queue is paused. */
  async claim(ready: ReadyJob): Promise<ClaimedJob | undefined> {
    const layout = this.#layout;
    const { id, line, dueAt, revision: from } = ready;
    const last = jobRecord<ReadyRecord & ActiveRecord>(ready.record);
    const { attempt, failures, returns, error, createdAt, metadata } = last;
    const place = layout.placeOf(ready.key, last);
    const record: ActiveRecord = { attempt: attempt + 1, failures, returns, error, dueAt, from, createdAt, metadata, place };
    const key = layout.activeKey(ready.key, this.#worker, line);
    const payloadKey = layout.jobs + id;
    const ops: Op[] = [op.get(payloadKey), deleteKey(ready.key), op.put(key, encodeRecord(record))];
    if (last.hinted === true) ops.push(deleteKey(layout.due + id));
    // Only a restore puts the record of a claim into a `ready` key.
    const isAborted = last.from !== undefined && (await this.#batcher.submit(op.txn({ if: [layout.isAborted(id)] }))).succeeded;
    const conditions = [compare.modRevision(ready.key, "=", from), compare.exists(layout.workers + this.#worker)];
    const reads: Op[] = [op.get(key)];
    if (line !== undefined) {
      const restored = `${layout.taken}${line}/`;
      conditions.push(compare.absent(restored));
      reads.push(op.get(restored));
      conditions.push(compare.absent(layout.taken + line));
      ops.push(op.put(layout.taken + line, layout.isOrdered(key) ? utf8Bytes(id) : EMPTY_BYTES));
    }
    const claim: Move = { op: "txn", if: conditions, do: ops, else: reads, isClaim: true };
    const { succeeded, results, revision, wasPaused } = await this.#batcher.submit(claim);
    const found = results[0] as KeyValue<Uint8Array> | undefined;
    if (succeeded) return { job: { id, line, key, revision, record }, payload: found, isAborted };
    if (found === undefined || jobRecord<ActiveRecord>(found.value).from !== from) {
      const isPassed = line !== undefined && results[1] !== undefined && (await this.#passLine(line));
      // The job may still be ready, and no watch event would then offer it again.
      if (wasPaused || isPassed) ready.tried = false;
      return undefined;
    }
    // An earlier request made the claim, and its response was lost.
    const payload = await untilAnswered(this.#client.clock, this.#stopped, (options) => this.#client.get(payloadKey, options));
    return { job: { id, line, key, revision: found.modRevision, record }, payload, isAborted };
  }

  /** A restored dead job waits for the line. Returns false if the line is taken. */
  async #passLine(line: string): Promise<boolean> {
    const read = (options: CallOptions) => this.#client.range(`${this.#layout.taken}${line}/`, { ...options, prefix: true, limit: 3 });
    const [flag, ...blockers] = (await untilAnswered(this.#client.clock, this.#stopped, read)).kvs;
    return flag === undefined || (await this.#batcher.submit(this.#layout.passLine(line, flag, blockers))).succeeded;
  }

  /** Moves a due job into its line, without storing its stack trace a second time. */
  promote({ key, revision, record }: ReadyJob): Promise<unknown> {
    const waiting = this.#layout.hinted(this.#layout.waitingKey(key, revision), { ...jobRecord(record), stack: undefined });
    const ops = [deleteKey(key), ...waiting, ...this.#layout.unblock(key)];
    return this.#batcher.submit(op.txn({ if: [compare.modRevision(key, "=", revision)], do: ops }));
  }

  /**
   * Ends a claim, and returns the ending that was written. Undefined if the claim has ended before.
   * @param deadWorkerKey for the claim of another worker: its key, which must be gone
   */
  async leave(job: ActiveJob, ending: ClaimEnd, deadWorkerKey?: string): Promise<Left | undefined> {
    const layout = this.#layout;
    const { leanOps, ifAborted } = ending;
    const conditions = [compare.modRevision(job.key, "=", job.revision)];
    if (deadWorkerKey !== undefined) conditions.push(compare.absent(deadWorkerKey));
    const mayGiveUp = (ifAborted ?? ending).givenUp !== undefined;
    const noticeKey = mayGiveUp && this.#storesNotices ? layout.noticeKey(this.#worker, job) : undefined;
    const writesOf = ({ ops, keepsLine, givenUp }: ClaimEnd): Op[] => {
      const writes = [...layout.release(job, keepsLine), ...ops];
      if (noticeKey !== undefined && givenUp !== undefined) writes.push(op.put(noticeKey, encodeRecord(givenUp)));
      return writes;
    };
    const moveWith = (usual: ClaimEnd): TxnOp => {
      // If the response is lost, the notice or the stored record shows whether this move gave the
      // job up.
      const { givenUp, ops } = ifAborted ?? usual;
      const record = givenUp && (ops.at(-1) as PutOp);
      const isRecorded = record === undefined ? [] : [op.txn({ if: [compare.value(record.key, "=", record.value)] })];
      const writes =
        ifAborted === undefined
          ? writesOf(usual)
          : [op.txn({ if: [layout.isAborted(job.id)], do: writesOf(ifAborted), else: writesOf(usual) })];
      return op.txn({ if: conditions, do: writes, else: noticeKey === undefined ? isRecorded : [op.get(noticeKey)] });
    };
    const move = leanOps === undefined ? moveWith(ending) : { ...moveWith(ending), lean: moveWith({ ...ending, ops: leanOps }) };
    const { succeeded, results, wasResent, revision } = await this.#batcher.submit(move);
    if (!succeeded && noticeKey !== undefined) return results[0] === undefined ? undefined : { ...ending, notice: results[0] as Notice };
    const isGivenUp = (succeeded || wasResent) && (results[0] as MoveResult | undefined)?.succeeded === true;
    const written = isGivenUp ? (ifAborted ?? ending) : succeeded ? ending : undefined;
    if (noticeKey === undefined || written?.givenUp === undefined) return written;
    return { ...written, notice: { key: noticeKey, value: encodeRecord(written.givenUp), modRevision: revision } };
  }

  /** Moves the notice of a dead worker to this one. Undefined if another worker was first. */
  async takeNotice(orphan: Written, value: Uint8Array): Promise<Notice | undefined> {
    const layout = this.#layout;
    const key = layout.movedNoticeKey(orphan.key, this.#worker);
    const conditions = [
      compare.modRevision(orphan.key, "=", orphan.modRevision),
      compare.absent(layout.workerKeyOf(orphan.key)),
      compare.exists(layout.workers + this.#worker),
    ];
    const move = op.txn({ if: conditions, do: [deleteKey(orphan.key), op.put(key, value)], else: [op.get(key)] });
    const { succeeded, results, revision } = await this.#batcher.submit(move);
    return succeeded ? { key, value, modRevision: revision } : (results[0] as Notice | undefined);
  }

  /** Returns false if another worker has certainly taken the notice over. */
  async deleteNotice({ key, revision }: ActiveJob): Promise<boolean> {
    const removal = op.txn({ if: [compare.modRevision(key, "=", revision)], do: [deleteKey(key)] });
    const { succeeded, wasResent } = await this.#batcher.submit(removal);
    return succeeded || wasResent;
  }

  /** The revision of the abort of this `active` key. Undefined if it has none, or has changed. */
  async abortOf({ key, modRevision }: Written): Promise<number | undefined> {
    const id = this.#layout.idOf(key);
    const conditions = [compare.modRevision(key, "=", modRevision), this.#layout.isAborted(id)];
    const { results } = await this.#batcher.submit(op.txn({ if: conditions, do: [op.get(this.#layout.due + id)] }));
    return (results[0] as KeyValue<Uint8Array> | undefined)?.modRevision;
  }

  /** Deletes the abort with this revision, if the job's attempt has completed first. */
  clearAbort(id: string, revision: number): Promise<unknown> {
    const { jobs, due } = this.#layout;
    const conditions = [compare.absent(jobs + id), compare.modRevision(due + id, "=", revision)];
    return this.#batcher.submit(op.txn({ if: conditions, do: [deleteKey(due + id)] }));
  }

  /**
   * Acknowledges a job that was taken from this worker, if it is still where that has put it.
   * Returns true if the job no longer exists.
   */
  async acknowledgeLate({ job, payload }: ClaimedJob, ops: readonly Op[]): Promise<boolean> {
    const isSameJob = compare.modRevision(this.#layout.jobs + job.id, "=", payload?.modRevision ?? 0);
    for (const key of [this.#layout.frontKey(job), this.#layout.deadKey(job)]) {
      const deletions = [deleteKey(key), deleteKey(this.#layout.due + job.id), ...this.#layout.unblock(key, job.line)];
      const removal = op.txn({ if: [compare.exists(key)], do: [...deletions, ...ops] });
      const { succeeded, results } = await this.#batcher.submit(op.txn({ if: [isSameJob], do: [removal] }));
      if (!succeeded || (results[0] as MoveResult).succeeded) return true;
    }
    return false;
  }

  /** The count only feeds a metric, so it is not retried. Never rejects. */
  countFailure(): Promise<void> {
    return this.#failures.submit(undefined).catch(() => undefined);
  }

  #send(moves: readonly Move[]): Promise<MoveResult[]> {
    if (moves.every(({ lean }) => lean === undefined)) return this.#commit(moves);
    return this.#commit(moves).catch((error: unknown) => {
      if (!isRpcError(error, "no-space")) throw error;
      return this.#commit(moves.map((move) => move.lean ?? move));
    });
  }

  /** A claim requires that the queue is not paused. One condition for the whole batch is faster. */
  async #commit(moves: readonly Move[]): Promise<MoveResult[]> {
    const { clock } = this.#client;
    let requests = 0;
    const send = (conditions: readonly Compare<never, never>[], ops: readonly TxnOp[]) => {
      const txn = this.#client
        .txn()
        .if(...conditions)
        .do(...ops);
      return untilAnswered(clock, this.#stopped, (options) => {
        requests += 1;
        return txn.commit(options);
      });
    };
    const isRunning = compare.absent(this.#layout.paused);
    const sentMs = clock.monotonicMs();
    let response = await send(moves.some(({ isClaim }) => isClaim) ? [isRunning] : [], moves);
    const wasPaused = !response.succeeded;
    if (wasPaused)
      response = await send(
        [],
        moves.map((move) => (move.isClaim ? { ...move, if: [...move.if, isRunning] } : move)),
      );
    this.writeMs = clock.monotonicMs() - sentMs;
    const { revision } = response;
    const wasResent = requests > (wasPaused ? 2 : 1);
    return (response.results as readonly MoveResult[]).map(({ succeeded, results }) => ({
      succeeded,
      results,
      revision,
      wasResent,
      wasPaused,
    }));
  }
}
