/**
 * Registers an index and completes it: first the records from before it, then those that programs
 * without it have written. All progress is stored, so any process continues after a crash.
 */
import { isRpcError } from "../../../api/index.ts";
import { EMPTY_BYTES, utf8Bytes, utf8Text } from "../../../base/bytes/bytes.ts";
import { Deadline } from "../../deadline.ts";
import { isDeadlineExceeded } from "../../errors.ts";
import { compare, op } from "../../txn.ts";
import { IndexNotReadyError } from "../errors.ts";
import type { WaitOptions } from "../session.ts";
import type { AnyTransaction } from "../stm-scope.ts";
import { Batches } from "./batches.ts";
import { endOf, type Index } from "./layout.ts";
import { RecordWrites } from "./record-writes.ts";
import { cannotWrite, DUPLICATES_MAX, despiteCompaction, isPlaced, type Stored, WAIT_MS } from "./stored.ts";
import type { BackfillProgress } from "./types.ts";
import { duplicateIn } from "./unique-keys.ts";
import type { Verifier } from "./verifier.ts";

/**
 * Beside a busy old replica, a run need not end. A waiting call therefore also checks its progress.
 */
const POLL_MS = 250;

export class Backfill<T> {
  readonly #stored: Stored<T>;
  readonly #verifier: Verifier<T>;
  readonly #running = new Map<Index<T>, Promise<void>>();
  readonly #knownCompleted = new Set<Index<T>>();
  #mayWrite = true;
  #hasResumed = false;

  constructor(stored: Stored<T>, verifier: Verifier<T>) {
    this.#stored = stored;
    this.#verifier = verifier;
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
  start(index: Index<T>): void {
    if (!this.#mayWrite || this.#running.has(index)) return;
    this.run(index).catch((error: unknown) => {
      if (isRpcError(error, "permission-denied")) this.#mayWrite = false;
      else if (!this.#stored.client.closed) this.#stored.warn(index, `its backfill has stopped until its next use: ${error}`);
    });
  }

  run(index: Index<T>): Promise<void> {
    const running = this.#running.get(index) ?? this.#complete(index).finally(() => this.#running.delete(index));
    this.#running.set(index, running);
    return running;
  }

  /**
   * Runs the backfill until at most `pendingMax` records lack an entry. False if it cannot write.
   * The backfill continues after the timeout.
   * @throws IndexNotReadyError
   */
  async wait(index: Index<T>, pendingMax: number, { timeoutMs = WAIT_MS, signal }: WaitOptions): Promise<boolean> {
    const stored = this.#stored;
    const deadline = new Deadline(stored.client.clock, timeoutMs, signal);
    try {
      const isDone = this.run(index).then(() => true);
      while (!(await Promise.race([isDone, deadline.pause(POLL_MS)])))
        if ((await stored.waiting(index, pendingMax, { signal: deadline.signal, revision: 0 })).ids !== undefined) break;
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
  async progress(index: Index<T>, options: WaitOptions | undefined): Promise<BackfillProgress> {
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
  async reset(index: Index<T>, options: WaitOptions): Promise<void> {
    const emptied = [index.entries, index.skipped, index.duplicates].map((folder) => op.delete(folder, { prefix: true }));
    await this.#stored.client
      .txn()
      .do(...emptied, op.put(index.registration, EMPTY_BYTES), op.put(index.pending, EMPTY_BYTES))
      .commit(options);
  }

  /** @throws DuplicateError with the first duplicates that the backfill has found, if they still exist */
  async requireNoDuplicates(index: Index<T>, options: WaitOptions): Promise<void> {
    const { client } = this.#stored;
    for (let more = index.isUnique; more;) {
      const marks = await client.keys(index.duplicates, { ...options, prefix: true, limit: DUPLICATES_MAX });
      const groups: string[][] = [];
      for (const { key, modRevision } of marks.keys) {
        const { keys } = await client.keys(index.entries + key.slice(index.duplicates.length), {
          ...options,
          prefix: true,
          limit: DUPLICATES_MAX,
        });
        if (keys.length > 1) groups.push(keys.map((entry) => entry.key));
        else
          await client
            .txn()
            .if(compare.modRevision(key, "=", modRevision))
            .do(op.delete(key))
            .commit(options);
      }
      if (groups.length > 0) throw duplicateIn(this.#stored, index, groups);
      more = marks.more;
    }
  }

  async #complete(index: Index<T>): Promise<void> {
    const batches = new Batches(this.#stored.client, undefined);
    for (let isDone = false; !isDone;) {
      const step = await batches.next((transaction, size) => this.#step(index, transaction, size));
      if (step.hasDuplicates) this.#stored.warn(index, "several records have the same key; indexed() lists them");
      isDone = step.isDone;
    }
    await this.#markCompleted(index);
    const { client, triedUpTo } = this.#stored;
    const { keys, revision } = await client.keys(index.skipped, {
      prefix: true,
      limit: 1,
      minModRevision: this.#stored.untriedFrom(index),
    });
    if (keys.length === 0) return;
    for (let after: string | undefined = ""; after !== undefined;) {
      const last: string = after;
      after = await batches.next((transaction, size) => this.#retrySkipped(index, transaction, last, size));
    }
    triedUpTo.set(index, revision);
  }

  /** An index that 0.9.0 has completed lacks the key, so every program checks it once. */
  async #markCompleted(index: Index<T>): Promise<void> {
    if (!index.isUnique || this.#knownCompleted.has(index)) return;
    const { client } = this.#stored;
    if ((await client.get(index.completed)) === undefined)
      await client.put(index.completed, EMPTY_BYTES, { retry: "always" }).catch((error) => cannotWrite(error) || Promise.reject(error));
    this.#knownCompleted.add(index);
  }

  #writesIn(transaction: AnyTransaction): RecordWrites<T> {
    return new RecordWrites({ stored: this.#stored, backfill: this, verifier: this.#verifier }, transaction);
  }

  /** Returns the ID after which to continue. */
  async #retrySkipped(index: Index<T>, transaction: AnyTransaction, after: string, size: number): Promise<string | undefined> {
    const writes = this.#writesIn(transaction);
    if ((await writes.scope.read(index.registration)).stored === undefined) return undefined;
    const { ids, more } = await this.#idsAfter(writes, index.skipped, after, size);
    await writes.preload(ids);
    for (const id of ids) {
      const stored = await writes.value(id);
      if (stored !== undefined && !isPlaced(this.#stored.placeOf(index, id, stored))) {
        this.#stored.warn(index, "it lacks records that the schema rejects; a page of the whole index lists them");
        continue;
      }
      await writes.reindex(index, [id]);
      writes.scope.delete(index.skipped + id);
    }
    return more ? ids.at(-1) : undefined;
  }

  async #idsAfter({ scope }: RecordWrites<T>, folder: string, after: string, limit: number): Promise<{ ids: string[]; more: boolean }> {
    const [from, end] = [`${folder}${after}\0`, endOf(folder)];
    const { keys, more } = await scope.attempt.peek((options) => this.#stored.client.keys(from, { ...options, end, limit }));
    return { ids: keys.map(({ key }) => key.slice(folder.length)), more };
  }

  /** It ends once a batch has taken all pending records, because new ones may never stop. */
  async #step(index: Index<T>, transaction: AnyTransaction, size: number): Promise<{ isDone: boolean; hasDuplicates: boolean }> {
    const writes = this.#writesIn(transaction);
    const { scope } = writes;
    const [registration, progress] = await Promise.all([scope.read(index.registration), scope.read(index.pending)]);
    if (registration.stored === undefined) {
      scope.put(index.registration, EMPTY_BYTES);
      scope.put(index.pending, EMPTY_BYTES);
      return { isDone: false, hasDuplicates: false };
    }
    // A record that appears meanwhile is no conflict: its writer has seen the registration.
    const folder = progress.stored === undefined ? index.pending : this.#stored.layout.records;
    const { ids, more } = await this.#idsAfter(writes, folder, utf8Text(progress.stored ?? EMPTY_BYTES), size);
    const hasDuplicates = await writes.reindex(index, ids);
    if (progress.stored === undefined) for (const id of ids) scope.delete(index.pending + id);
    if (progress.stored === undefined) return { isDone: !more, hasDuplicates };
    if (more) scope.put(index.pending, utf8Bytes(ids.at(-1) as string));
    else scope.delete(index.pending);
    if (!more && index.isUnique) scope.put(index.completed, EMPTY_BYTES);
    return { isDone: false, hasDuplicates };
  }
}
