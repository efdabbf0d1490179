/**
 * Registers an index and completes it: first the records from before it, then those that replicas
 * of 0.10.0 have marked. All progress is stored, so any process continues after a crash.
 */
import { isRpcError } from "../../api/index.ts";
import { EMPTY_BYTES, utf8Bytes, utf8Text } from "../../base/bytes/bytes.ts";
import { DuplicateError, IndexNotReadyError } from "../concurrency/errors.ts";
import type { WaitOptions } from "../concurrency/session.ts";
import { Deadline } from "../deadline.ts";
import { isDeadlineExceeded } from "../errors.ts";
import { op } from "../kv/txn.ts";
import { outsideStm } from "../stm/stm-outside.ts";
import type { AnyTransaction } from "../stm/stm-scope.ts";
import { validationOf } from "../values/validation.ts";
import { Batches } from "./batches.ts";
import { endOf, type Index } from "./layout.ts";
import { readMarks } from "./pending-marks.ts";
import { RecordWrites } from "./record-writes.ts";
import { cannotWrite, despiteCompaction, type Stored, WAIT_MS } from "./stored.ts";
import type { BackfillProgress } from "./types.ts";
import { requireNoDuplicates } from "./unique-keys.ts";
import { readBoth, schemaMismatch } from "./verify.ts";

/**
 * Beside a busy old replica, a run need not end. A waiting call therefore also checks its progress.
 */
const POLL_MS = 250;

/** The objects that all calls of one `Collection` share. */
export interface Services<T> {
  readonly stored: Stored<T>;
  readonly backfill: Backfill<T>;
}

export class Backfill<T> {
  readonly #stored: Stored<T>;
  readonly #running = new Map<Index, Promise<boolean>>();
  #mayWrite = true;
  #hasResumed = false;

  constructor(stored: Stored<T>) {
    this.#stored = stored;
  }

  /**
   * Starts all backfills, or continues those of a crashed process. Call it only if the collection
   * has records.
   */
  resume(): void {
    if (!this.#hasResumed) for (const index of this.#stored.layout.indexes) this.start(index);
    this.#hasResumed = true;
  }

  /** Completes the index in the background. The next use tries again if that fails. */
  start(index: Index): void {
    if (!this.#mayWrite || this.#running.has(index)) return;
    const checked = this.run(index).then((hasFilled) => (hasFilled ? requireNoDuplicates(this.#stored, index, {}) : undefined));
    checked.catch((error: unknown) => {
      if (error instanceof DuplicateError) this.#stored.warn(index, "several records have the same key; indexed() lists them");
      else if (isRpcError(error, "permission-denied")) this.#mayWrite = false;
      else if (!this.#stored.client.closed) this.#stored.warn(index, `its backfill has stopped until its next use: ${error}`);
    });
  }

  /** Resolves with whether this run has passed the last record. */
  run(index: Index): Promise<boolean> {
    const running = this.#running.get(index) ?? outsideStm(() => this.#complete(index)).finally(() => this.#running.delete(index));
    this.#running.set(index, running);
    return running;
  }

  /**
   * Runs the backfill until at most `pendingMax` records lack an entry. False if it cannot write.
   * The backfill continues after the timeout.
   * @throws IndexNotReadyError
   */
  async wait(index: Index, pendingMax: number, { timeoutMs = WAIT_MS, signal }: WaitOptions): Promise<boolean> {
    const stored = this.#stored;
    const deadline = new Deadline(stored.client.clock, timeoutMs, signal);
    try {
      const isDone = this.run(index).then(() => true);
      while (!(await Promise.race([isDone, deadline.pause(POLL_MS)])))
        if ((await readMarks(stored, index, pendingMax, { signal: deadline.signal, revision: 0 }))[0].ids !== undefined) break;
      return true;
    } catch (cause) {
      if (cannotWrite(cause)) return false;
      throw isDeadlineExceeded(deadline.error)
        ? new IndexNotReadyError({ collection: stored.layout.name, index: index.name }, { cause })
        : cause;
    } finally {
      deadline.done();
    }
  }

  /** It reads the stored progress, so every program reports the same. */
  async progress(index: Index, options: WaitOptions | undefined): Promise<BackfillProgress> {
    const { client, layout } = this.#stored;
    const counted = { prefix: true, countOnly: true } as const;
    const progress = await despiteCompaction(async (): Promise<BackfillProgress> => {
      const { results, revision } = await client
        .txn()
        .do(op.get(index.registration), op.get(index.pending), op.range(layout.records, counted), op.range(index.pending, counted))
        .commit(options);
      const [registration, cursor, records, marks] = results;
      const total = records?.count ?? 0;
      if (registration === undefined) return { total, remaining: total };
      if (cursor === undefined) return { total, remaining: marks?.count ?? 0 };
      // A record after the cursor counts once, even if it has a mark.
      const after = (folder: string) => client.count(`${folder}${utf8Text(cursor.value)}\0`, { ...options, end: endOf(folder), revision });
      const [unpassed, marksAhead] = await Promise.all([after(layout.records), after(index.pending)]);
      return { total, remaining: unpassed + (marks?.count ?? 1) - 1 - marksAhead };
    });
    if (progress.remaining > 0) this.start(index);
    // The mark of a record outlasts a plain delete.
    return { total: progress.total, remaining: Math.min(progress.remaining, progress.total) };
  }

  /** Empties the index, and registers it for a backfill from the start. */
  async reset(index: Index, options: WaitOptions): Promise<void> {
    const puts = registrationOf(index).map(([key, value]) => op.put(key, value));
    await this.#stored.client
      .txn()
      .do(op.delete(index.entries, { prefix: true }), ...puts)
      .commit(options);
  }

  async #complete(index: Index): Promise<boolean> {
    const batches = new Batches(this.#stored.client, undefined);
    for (let hasFilled = false; ;) {
      const step = await batches.next((transaction, size) => this.#step(index, transaction, size));
      if (step === "done") return hasFilled;
      hasFilled ||= step === "filled";
    }
  }

  /** It is done once a batch has taken all marked records, because new ones may never stop. */
  async #step(index: Index, transaction: AnyTransaction, size: number): Promise<"more" | "filled" | "done"> {
    const stored = this.#stored;
    const writes = new RecordWrites({ stored, backfill: this }, transaction);
    const { scope } = writes;
    const [registration, cursor] = await Promise.all([scope.read(index.registration), scope.read(index.pending)]);
    if (registration.stored === undefined) {
      // An index that only other programs declare stays dropped.
      if (!stored.layout.indexes.includes(index)) return "done";
      for (const [key, value] of registrationOf(index)) scope.put(key, value);
      return "more";
    }
    const read = (folder: string, range: Parameters<Stored<T>["folder"]>[1]) =>
      scope.attempt.peek((at) => stored.folder(folder, range, at));
    if (cursor.stored === undefined) {
      const marks = await read(index.pending, { after: "", limit: size });
      await writes.preload([...marks.kvs.keys()], false);
      for (const id of marks.kvs.keys()) {
        await writes.reindex(index, id);
        scope.delete(index.pending + id);
      }
      return marks.last === undefined ? "done" : "more";
    }
    // A record that appears meanwhile is no conflict: its writer has seen the registration.
    const [{ records, owned }, after] = [stored.layout, utf8Text(cursor.stored)];
    const { kvs, last } = await read(records, { after, limit: size });
    const lists = await read(owned, { after, last });
    const hasSchema = stored.layout.indexes.includes(index) && validationOf(stored.layout.codec) !== undefined;
    for (const [id, kv] of kvs) {
      scope.adopt(records + id, kv);
      scope.adopt(owned + id, lists.kvs.get(id));
      await writes.reindex(index, id);
      if (hasSchema) this.#warnOfMismatch(index, kv.value);
    }
    if (last !== undefined) scope.put(index.pending, utf8Bytes(last));
    else scope.delete(index.pending);
    if (last === undefined && index.isUnique) scope.put(index.completed, EMPTY_BYTES);
    return last === undefined ? "filled" : "more";
  }

  /** Without this, only a program that calls `indexed` would learn that its reads miss records. */
  #warnOfMismatch(index: Index, value: Uint8Array): void {
    const stored = this.#stored;
    const problem = schemaMismatch(stored, index, readBoth(stored, value));
    if (problem !== undefined) stored.warn(index, `its reads miss records, because ${problem}; indexed() lists them`);
  }
}

/** The puts that register an index, for a backfill from the start. */
function registrationOf(index: Index): [key: string, value: Uint8Array][] {
  return [
    [index.registration, EMPTY_BYTES],
    [index.definitionKey, utf8Bytes(index.text)],
    [index.pending, EMPTY_BYTES],
  ];
}
