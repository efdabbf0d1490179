/** Records with declared indexes. `layout.ts` has their keys and invariants. */
import { EMPTY_BYTES } from "../../base/bytes/bytes.ts";
import { IndexKeys } from "../../layouts/stored-index.ts";
import type { EtcdClient } from "../client.ts";
import { IndexNotReadyError } from "../concurrency/errors.ts";
import type { WaitOptions } from "../concurrency/session.ts";
import { Deadline } from "../deadline.ts";
import { InvalidUseError, isDeadlineExceeded } from "../errors.ts";
import { op } from "../kv/txn.ts";
import { unchangedIfInTime, withHeadroom } from "../leases/sliding-ttl.ts";
import { checkOneLease } from "../leases/time-to-live.ts";
import { CALL_NAMES, FLAG, OptionNames, WAIT_OPTIONS } from "../option-names.ts";
import { stm, type WriteOptions } from "../stm/stm.ts";
import type { AnyTransaction } from "../stm/stm-scope.ts";
import { bytes } from "../values/codec.ts";
import { keyPath } from "../values/key-path.ts";
import { Backfill, type Services } from "./backfill.ts";
import { type BulkWrite, putAll, writeSelection } from "./bulk.ts";
import { entriesWith, RANGE_NAMES, requireExplicit } from "./key-range.ts";
import { Layout, listOf } from "./layout.ts";
import { RecordWatcher } from "./record-watcher.ts";
import { RecordWrites } from "./record-writes.ts";
import { Selection } from "./selection.ts";
import { DUPLICATES_MAX, hasInstant, Stored } from "./stored.ts";
import { RecordTransaction, WRITE_NAMES } from "./transaction.ts";
import type {
  BackfillProgress,
  BulkResult,
  CheckedSelection,
  CollectionOptions,
  CollectionTransaction,
  IndexDefinitions,
  IndexKey,
  KeyParts,
  KeysByIndex,
  RecordPage,
  RecordPageOptions,
  RecordSelection,
  RecordWatchOptions,
  UndecodableRecord,
  UniqueIndex,
} from "./types.ts";
import { duplicateIn, requireNoDuplicates } from "./unique-keys.ts";
import { verify } from "./verify.ts";

const SELECTION_NAMES = { ...RANGE_NAMES, ...CALL_NAMES } as const;
const SELECTION_OPTIONS = new OptionNames<RecordSelection>(SELECTION_NAMES);
const PAGE_OPTIONS = new OptionNames<RecordPageOptions>({ ...SELECTION_NAMES, limit: true, descending: FLAG, cursor: true });
const RECORDS_OPTIONS = new OptionNames<Omit<RecordPageOptions, "limit" | "cursor">>({ ...SELECTION_NAMES, descending: FLAG });
const TOUCH_OPTIONS = new OptionNames<{ ttlSeconds: number } & WaitOptions>({ ttlSeconds: true, ...CALL_NAMES });
const WATCH_OPTIONS = new OptionNames<RecordWatchOptions>({ ...RANGE_NAMES, fromRevision: true, progress: FLAG, signal: true });
const WRITE_OPTIONS = new OptionNames<WriteOptions & WaitOptions>({ ...WRITE_NAMES, ...CALL_NAMES });

/**
 * Records of one type, found by their ID or by indexes. Every write keeps all registered indexes
 * exact, also those that its program does not declare. A new index is filled in the background.
 * A put also takes the schema's `Input`, which may lack the fields that have a default.
 */
export class Collection<T, Id extends KeyParts = KeyParts, const Indexes extends IndexDefinitions<T> = IndexDefinitions<T>, Input = T> {
  /**
   * The prefix of the records' keys, for watches and views. Each key ends with the `keyPath` of its
   * ID.
   */
  readonly prefix: string;
  readonly #stored: Stored<T>;
  readonly #services: Services<T>;
  /** A transaction reads and compares the registrations once, however often it calls `in`. */
  readonly #inside = new WeakMap<AnyTransaction, RecordTransaction<T>>();

  /** Sends no request. @throws InvalidUseError */
  constructor(client: Pick<EtcdClient, "text">, name: string, options: CollectionOptions<T, Id, Indexes, Input>) {
    this.#stored = new Stored(client.text().withValues(bytes), new Layout(name, options));
    this.#services = { stored: this.#stored, backfill: new Backfill(this.#stored) };
    this.prefix = this.#stored.layout.records;
  }

  /** The collection inside an `stm` function, whose writes commit together. */
  in(transaction: AnyTransaction): CollectionTransaction<T, Id, Indexes, Input> {
    const records = this.#inside.get(transaction) ?? new RecordTransaction(this.#services, transaction);
    this.#inside.set(transaction, records);
    return records as CollectionTransaction<T, Id, Indexes, Input>;
  }

  /** @throws UndecodableError */
  async get(id: Id, options?: WaitOptions): Promise<T | undefined> {
    WAIT_OPTIONS.check("get", options);
    const path = keyPath(...listOf(id));
    const kv = await this.#stored.client.get(this.prefix + path, options);
    if (kv !== undefined) this.#services.backfill.resume();
    return kv && this.#stored.hasId(kv.value, id) ? this.#stored.decode(path, kv.value) : undefined;
  }

  /**
   * Finds a record by a unique index.
   * @throws IndexNotReadyError, UndecodableError, or DuplicateError if records from before the
   * index share the key
   */
  async getBy<Name extends UniqueIndex<Indexes>>(
    name: Name,
    key: IndexKey<T, Indexes[Name]>,
    options?: WaitOptions,
  ): Promise<T | undefined> {
    WAIT_OPTIONS.check("getBy", options);
    const index = this.#stored.layout.index(name, true);
    const same = entriesWith(index, key as KeyParts);
    const { kvs } = await Selection.ofKey(this.#services, index, same).page({ ...options, limit: DUPLICATES_MAX });
    const holders = kvs.filter(({ record, undecodable }) => record !== undefined || undecodable !== undefined);
    if (holders.length > 1) throw duplicateIn(this.#stored, index, [holders.map(({ id }) => same + id)]);
    if (holders[0]?.undecodable !== undefined) throw holders[0].undecodable.error;
    return holders[0]?.record;
  }

  /**
   * Reads one page of an index or of the IDs. Its cursors never leave the selection.
   * @throws IndexNotReadyError, InvalidCursorError
   */
  async page<const Given extends RecordPageOptions<keyof Indexes & string>>(
    selection?: CheckedSelection<Given, Id, KeysByIndex<T, Indexes>, undefined>,
  ): Promise<RecordPage<T>> {
    const options: RecordPageOptions = selection === undefined ? {} : selection;
    PAGE_OPTIONS.check("page", options);
    const { kvs, ...place } = await Selection.of(this.#services, options).page(options);
    const [records, undecodable]: [T[], UndecodableRecord[]] = [[], []];
    for (const one of kvs) {
      if (one.record !== undefined) records.push(one.record);
      if (one.undecodable !== undefined) undecodable.push(one.undecodable);
    }
    return { records, undecodable, ...place };
  }

  /**
   * Yields the records of a selection in order, reading them in pages. Each that stays in it
   * appears once. `timeoutMs` applies to each page.
   * @throws UndecodableError, IndexNotReadyError
   */
  async *records<const Given extends Omit<RecordPageOptions<keyof Indexes & string>, "limit" | "cursor">>(
    selection?: CheckedSelection<Given, Id, KeysByIndex<T, Indexes>, undefined, Omit<RecordPageOptions, "limit" | "cursor">>,
  ): AsyncGenerator<T, void, undefined> {
    const options: RecordPageOptions = selection === undefined ? {} : selection;
    RECORDS_OPTIONS.check("records", options);
    yield* Selection.of(this.#services, options).records(options);
  }

  /**
   * Counts the records of a selection by their keys. An index sees a plain put only after
   * `rebuild`. A count across several keys of one record reads all entries.
   * @throws IndexNotReadyError
   */
  async count<const Given extends RecordSelection<keyof Indexes & string>>(
    selection?: CheckedSelection<Given, Id, KeysByIndex<T, Indexes>, undefined, RecordSelection>,
  ): Promise<number> {
    const options: RecordSelection = selection === undefined ? {} : selection;
    SELECTION_OPTIONS.check("count", options);
    return Selection.of(this.#services, options).count({ signal: options.signal, timeoutMs: options.timeoutMs });
  }

  /**
   * Yields the records that enter, change in and leave a selection. To continue a page, pass its
   * `revision + 1` as `fromRevision`.
   *
   * A watch of an index reads every write of the collection. The watches of one `Collection` object
   * share a stream once they have reached the same revision. One with 10,000 unconsumed changes
   * stops reading until you have consumed them, and does not delay the others.
   * @throws InvalidUseError
   */
  watch<const Given extends RecordWatchOptions<keyof Indexes & string>>(
    selection?: CheckedSelection<Given, Id, KeysByIndex<T, Indexes>, undefined, RecordWatchOptions>,
  ): RecordWatcher<T> {
    const options: RecordWatchOptions = selection === undefined ? {} : selection;
    WATCH_OPTIONS.check("watch", options);
    return new RecordWatcher(this.#stored, Selection.of(this.#services, options), options);
  }

  /**
   * Creates or replaces a record. Without options it has no TTL.
   * @throws DuplicateError, IndexNotReadyError
   */
  put(record: T | Input, options?: WriteOptions & WaitOptions): Promise<void> {
    return this.#write("put", options, (records, lifetime) => records.put(record, lifetime));
  }

  /**
   * Like {@link put}, unless a record has the ID.
   * @throws RecordExistsError, DuplicateError, IndexNotReadyError
   */
  create(record: T | Input, options?: Omit<WriteOptions, "keepLease"> & WaitOptions): Promise<T> {
    return this.#write("create", options, (records, lifetime) => records.create(record, lifetime));
  }

  /**
   * Puts the records in order, and returns their number. It is not atomic: it commits in batches,
   * so repeat it after a failure. It has no timeout by default.
   * @throws DuplicateError, InvalidUseError, IndexNotReadyError. The message of the first two has
   * the position of the rejected record.
   */
  async putAll(records: Iterable<T | Input> | AsyncIterable<T | Input>, options: WriteOptions & WaitOptions = {}): Promise<number> {
    if (typeof records !== "object" || records === null || !(Symbol.iterator in records || Symbol.asyncIterator in records))
      throw new InvalidUseError("putAll needs an array of records, or another iterable");
    const run = ({ signal }: Deadline): Promise<number> => {
      const { lease, ttlSeconds, keepLease, timeoutMs } = options;
      checkOneLease(options);
      return putAll(this.#services, records as Iterable<T> | AsyncIterable<T>, { lease, ttlSeconds, keepLease }, { signal, timeoutMs });
    };
    return this.#within("putAll", options, run, WRITE_OPTIONS);
  }

  /**
   * Makes a record and its entries expire after `ttlSeconds` from now, or up to 2 % and two seconds
   * later. It writes nothing if they already do. Returns whether the record exists.
   */
  async touch(id: Id, options: { readonly ttlSeconds: number } & WaitOptions): Promise<boolean> {
    const { client } = this.#stored;
    const path = keyPath(...listOf(id));
    const run = async ({ signal }: Deadline): Promise<boolean> => {
      const { ttlSeconds, timeoutMs } = { ...options };
      if (hasInstant(id) && (await this.get(id, { signal })) === undefined) return false;
      const key = client.encodeKey(this.prefix + path);
      // A record's keys share its lease, so its own key stands for all.
      const isInTime = async (): Promise<boolean> =>
        (await unchangedIfInTime(client.caller, key, ttlSeconds, { signal, timeoutMs })) !== undefined;
      const write = async (transaction: AnyTransaction): Promise<boolean> => {
        const writes = new RecordWrites(this.#services, transaction, timeoutMs);
        // A concurrent touch may have won.
        return (writes.scope.attempt.isRetry && (await isInTime())) || writes.touch(path, { ttlSeconds: withHeadroom(ttlSeconds) });
      };
      return (await isInTime()) || (await stm(client, write, { isolation: "serializable", signal })).value;
    };
    return this.#within("touch", options ?? {}, run, TOUCH_OPTIONS);
  }

  /**
   * Replaces a record with the function's result, and returns it. The function runs again after a
   * conflict. Returns undefined if there is no such record. Without options it keeps its TTL.
   */
  update(id: Id, change: (record: T) => T, options?: WriteOptions & WaitOptions): Promise<T | undefined> {
    return this.#write("update", options, (records, lifetime) => records.update(id, change, lifetime));
  }

  /** Returns whether the record existed. */
  async delete(id: Id, options?: WaitOptions): Promise<boolean> {
    WAIT_OPTIONS.check("delete", options);
    return this.#write("delete", options, (records) => records.delete(id));
  }

  /**
   * Like {@link update} for each record of the selection. It is not atomic: it commits in batches,
   * and may miss records that enter the selection meanwhile. Repeat it after a failure, so `change`
   * should be idempotent. If `change` returns undefined, the record stays as it is.
   */
  updateAll<const Given extends RecordSelection<keyof Indexes & string>>(
    selection: CheckedSelection<Given, Id, KeysByIndex<T, Indexes>, never>,
    change: (record: T) => T | undefined,
  ): Promise<BulkResult> {
    return this.#inBatches("updateAll", selection, async (writes, id, value) => {
      let record: T;
      try {
        record = this.#stored.decode(id, value);
      } catch (error) {
        return this.#stored.undecodable(id, error);
      }
      return (await writes.update(id, value, record, change, { keepLease: true })) !== undefined;
    });
  }

  /** Deletes each record of the selection. It is not atomic, as {@link updateAll}. */
  deleteAll<const Given extends RecordSelection<keyof Indexes & string>>(
    selection: CheckedSelection<Given, Id, KeysByIndex<T, Indexes>, never>,
  ): Promise<BulkResult> {
    return this.#inBatches("deleteAll", selection, (writes, id) => writes.delete(id));
  }

  /**
   * Resolves when all declared indexes are complete, and every record matches its entries. That
   * reads all records. It has no timeout by default.
   * @throws DuplicateError if existing records share the key of a unique index
   * @throws IndexMismatchError after plain puts, or if an indexed field is only a schema's default
   */
  indexed(options: WaitOptions = {}): Promise<void> {
    const { backfill } = this.#services;
    return this.#within("indexed", options, async (deadline) => {
      const call = { signal: deadline.signal };
      const { indexes } = this.#stored.layout;
      do {
        // A run that is about to end has not seen the latest writes.
        for (const index of indexes) await deadline.race(backfill.run(index).then(() => backfill.run(index)));
      } while (!(await verify(this.#stored, call)));
      for (const index of indexes) await requireNoDuplicates(this.#stored, index, call);
    });
  }

  /** How far the backfill of an index is, whichever program runs it. It starts one if necessary. */
  async backfillProgress(index: keyof Indexes & string, options?: WaitOptions): Promise<BackfillProgress> {
    WAIT_OPTIONS.check("backfillProgress", options);
    return this.#services.backfill.progress(this.#stored.layout.index(index), options);
  }

  /**
   * Fills the declared indexes again, as after plain puts to the records' keys. Their reads and new
   * unique keys wait meanwhile.
   */
  rebuild(options: WaitOptions = {}): Promise<void> {
    return this.#within("rebuild", options, async ({ signal }) => {
      for (const index of this.#stored.layout.indexes) await this.#services.backfill.reset(index, { signal });
      await this.indexed({ signal });
    });
  }

  /**
   * Deletes the indexes that this program does not declare, and returns their stored names. Call it
   * when no other program needs them: one that does would fill them again.
   */
  async dropOtherIndexes(options?: WaitOptions): Promise<string[]> {
    WAIT_OPTIONS.check("dropOtherIndexes", options);
    const { client, layout } = this.#stored;
    const { keys } = await client.keys(layout.registrations, { ...options, prefix: true });
    const others = keys
      .map(({ key }) => key.slice(layout.registrations.length))
      .filter((id) => !layout.indexes.some((index) => index.id === id));
    for (const id of others) {
      const { registration, folder, isUnique, completed } = new IndexKeys(layout.root, id);
      await client
        .txn()
        .do(op.delete(registration), op.delete(folder, { prefix: true }))
        .do(...(isUnique ? [op.put(completed, EMPTY_BYTES)] : []))
        .commit(options);
    }
    return others;
  }

  async #write<Result>(
    call: string,
    options: (WriteOptions & WaitOptions) | undefined,
    write: (records: CollectionTransaction<T, Id, Indexes, Input>, lifetime: WriteOptions) => Promise<Result>,
  ): Promise<Result> {
    WRITE_OPTIONS.check(call, options);
    const { signal, timeoutMs, lease, ttlSeconds, keepLease } = options ?? {};
    let notReady: IndexNotReadyError | undefined;
    const run = async (transaction: AnyTransaction): Promise<Result> => {
      const records = new RecordTransaction(this.#services, transaction, timeoutMs) as CollectionTransaction<T, Id, Indexes, Input>;
      try {
        return await write(records, { lease, ttlSeconds, keepLease });
      } catch (error) {
        if (error instanceof IndexNotReadyError) notReady = error;
        throw error;
      }
    };
    try {
      return (await stm(this.#stored.client, run, { isolation: "serializable", signal, timeoutMs })).value;
    } catch (error) {
      // At its timeout, stm does not say what it was waiting for.
      throw (isDeadlineExceeded(error) && notReady) || error;
    }
  }

  async #within<Result>(
    call: string,
    options: WaitOptions,
    run: (deadline: Deadline) => Promise<Result>,
    names: Pick<OptionNames<unknown>, "check"> = WAIT_OPTIONS,
  ): Promise<Result> {
    names.check(call, options);
    const deadline = new Deadline(this.#stored.client.clock, options.timeoutMs ?? 0, options.signal);
    try {
      return await run(deadline);
    } catch (error) {
      throw deadline.error ?? error;
    } finally {
      deadline.done();
    }
  }

  async #inBatches(call: string, options: RecordSelection, write: BulkWrite<T>): Promise<BulkResult> {
    requireExplicit(call, options);
    const run = ({ signal }: Deadline): Promise<BulkResult> =>
      writeSelection(this.#services, Selection.of(this.#services, options, "bulk"), write, { signal, timeoutMs: options.timeoutMs });
    return this.#within(call, options, run, SELECTION_OPTIONS);
  }
}
