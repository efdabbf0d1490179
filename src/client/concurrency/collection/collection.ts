/** Records with declared indexes. `layout.ts` has their keys and invariants. */
import type { EtcdClient } from "../../client.ts";
import { bytes } from "../../codec.ts";
import { Deadline } from "../../deadline.ts";
import { InvalidUseError } from "../../errors.ts";
import { keyPath } from "../../key-path.ts";
import { CALL_NAMES, FLAG, OptionNames, WAIT_OPTIONS } from "../../option-names.ts";
import { op } from "../../txn.ts";
import type { WaitOptions } from "../session.ts";
import { stm, type WriteOptions } from "../stm.ts";
import type { AnyTransaction } from "../stm-scope.ts";
import { Backfill } from "./backfill.ts";
import { Batches } from "./batches.ts";
import { Layout, listOf } from "./layout.ts";
import { duplicateIn, RecordWrites } from "./record-writes.ts";
import { type Found, Selection } from "./selection.ts";
import { Stored } from "./stored.ts";
import { RecordTransaction, WRITE_NAMES } from "./transaction.ts";
import type {
  BulkResult,
  CollectionOptions,
  CollectionTransaction,
  IndexDefinitions,
  IndexKey,
  KeyParts,
  RecordPage,
  RecordPageOptions,
  RecordSelection,
  UndecodableRecord,
  UniqueIndex,
} from "./types.ts";

const SELECTION_NAMES = { index: true, parts: true, from: true, before: true, ...CALL_NAMES } as const;
const SELECTION_OPTIONS = new OptionNames<RecordSelection>(SELECTION_NAMES);
const PAGE_OPTIONS = new OptionNames<RecordPageOptions>({ ...SELECTION_NAMES, limit: true, descending: FLAG, cursor: true });
const WRITE_OPTIONS = new OptionNames<WriteOptions & WaitOptions>({ ...WRITE_NAMES, ...CALL_NAMES });
const REPORTED_MAX = 100;

/**
 * Records of one type, found by their ID or by indexes. Every write keeps the indexes right, also in
 * a program that does not declare all of them. A new index is filled in the background.
 */
export class Collection<T, Id extends KeyParts = KeyParts, const Indexes extends IndexDefinitions<T> = IndexDefinitions<T>> {
  /** The prefix of the records' keys, for watches and views. Each key ends with the `keyPath` of its ID. */
  readonly prefix: string;
  readonly #stored: Stored<T>;
  readonly #backfill: Backfill<T>;
  #isUsed = false;

  /** Sends no request. @throws InvalidUseError */
  constructor(client: Pick<EtcdClient, "text">, name: string, options: CollectionOptions<T, Id, Indexes>) {
    this.#stored = new Stored(client.text().withValues(bytes), new Layout(name, options));
    this.#backfill = new Backfill(this.#stored);
    this.prefix = this.#stored.layout.records;
  }

  /** The collection inside an `stm` function, whose writes commit together. */
  in(transaction: AnyTransaction): CollectionTransaction<T, Id, Indexes> {
    return new RecordTransaction(this.#used(), this.#backfill, transaction) as CollectionTransaction<T, Id, Indexes>;
  }

  /** @throws UndecodableError */
  async get(id: Id, options?: WaitOptions): Promise<T | undefined> {
    WAIT_OPTIONS.check("get", options);
    const path = keyPath(...listOf(id));
    const kv = await this.#used().client.get(this.prefix + path, options);
    return kv && this.#stored.decode(path, kv.value);
  }

  /**
   * Finds a record by a unique index.
   * @throws IndexNotReadyError, UndecodableError, or DuplicateError if a program without the index
   * has given the key to several records
   */
  async getBy<Name extends UniqueIndex<Indexes>>(name: Name, key: IndexKey<Indexes[Name]>, options?: WaitOptions): Promise<T | undefined> {
    WAIT_OPTIONS.check("getBy", options);
    const stored = this.#used();
    const index = stored.layout.index(name, true);
    const same = index.entriesWith(key as KeyParts);
    const { kvs } = await new Selection(stored, this.#backfill, index, same).page({ ...options, limit: REPORTED_MAX });
    if (kvs.length > 1) throw duplicateIn(stored, index, [kvs.map(({ id }) => same + id)]);
    return kvs[0]?.stored && stored.decode(kvs[0].id, kvs[0].stored);
  }

  /** Reads one page of an index or of the IDs. Its cursors never leave the selection. @throws IndexNotReadyError, InvalidCursorError */
  async page(options: RecordPageOptions<keyof Indexes & string> = {}): Promise<RecordPage<T>> {
    PAGE_OPTIONS.check("page", options);
    const stored = this.#used();
    const { kvs, unplaced, ...place } = await Selection.of(stored, this.#backfill, options).page(options);
    const [records, undecodable]: [T[], UndecodableRecord[]] = [[], [...unplaced]];
    for (const { id, stored: value } of kvs) {
      try {
        if (value !== undefined) records.push(stored.decode(id, value));
      } catch (error) {
        undecodable.push(stored.undecodable(id, error));
      }
    }
    return { records, undecodable, ...place };
  }

  /** Creates or replaces a record. Without options it has no TTL. @throws DuplicateError */
  put(record: T, options?: WriteOptions & WaitOptions): Promise<void> {
    return this.#write("put", options, (records, lifetime) => records.put(record, lifetime));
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
   * Like {@link update} for each record of the selection. It is not atomic: it commits in batches, and
   * may miss records that enter the selection meanwhile. Repeat it after a failure, so `change` should
   * be idempotent. If `change` returns undefined, the record stays as it is.
   */
  updateAll(selection: RecordSelection<keyof Indexes & string>, change: (record: T) => T | undefined): Promise<BulkResult> {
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
  deleteAll(selection: RecordSelection<keyof Indexes & string>): Promise<BulkResult> {
    return this.#inBatches("deleteAll", selection, (writes, id) => writes.delete(id));
  }

  /**
   * Resolves when all declared indexes are complete. It has no timeout by default.
   * @throws DuplicateError if existing records share the key of a unique index
   */
  indexed(options: WaitOptions = {}): Promise<void> {
    return this.#within("indexed", options, async (deadline) => {
      for (const index of this.#used().layout.indexes) {
        // A run that is about to end has not seen the latest writes.
        await deadline.race(this.#backfill.run(index).then(() => this.#backfill.run(index)));
        await this.#backfill.requireNoDuplicates(index, { signal: deadline.signal });
      }
    });
  }

  /** Fills the declared indexes again, as after plain puts to the records' keys. Their reads wait meanwhile. */
  rebuild(options: WaitOptions = {}): Promise<void> {
    return this.#within("rebuild", options, async ({ signal }) => {
      for (const index of this.#stored.layout.indexes) await this.#backfill.reset(index, { signal });
      await this.indexed({ signal });
    });
  }

  /**
   * Deletes the indexes and versions that this program does not declare, and returns their names. Call
   * it when no other program needs them: one that does would fill them again.
   */
  async dropOtherIndexes(options?: WaitOptions): Promise<string[]> {
    WAIT_OPTIONS.check("dropOtherIndexes", options);
    const { client, layout } = this.#stored;
    const { keys } = await client.keys(layout.registrations, { ...options, prefix: true });
    const others = keys
      .map(({ key }) => key.slice(layout.registrations.length))
      .filter((id) => !layout.indexes.some((index) => index.id === id));
    for (const id of others)
      await client
        .txn()
        .do(op.delete(layout.registrations + id), op.delete(`${layout.indexFolders}${id}/`, { prefix: true }))
        .commit(options);
    return others;
  }

  /** The first use starts the backfills, or continues those of a process that has crashed. */
  #used(): Stored<T> {
    if (!this.#isUsed) for (const index of this.#stored.layout.indexes) this.#backfill.start(index);
    this.#isUsed = true;
    return this.#stored;
  }

  async #write<Result>(
    call: string,
    options: (WriteOptions & WaitOptions) | undefined,
    write: (records: CollectionTransaction<T, Id, Indexes>, lifetime: WriteOptions) => Promise<Result>,
  ): Promise<Result> {
    WRITE_OPTIONS.check(call, options);
    const { signal, timeoutMs, lease, ttlSeconds, keepLease } = options ?? {};
    const run = (transaction: AnyTransaction): Promise<Result> => write(this.in(transaction), { lease, ttlSeconds, keepLease });
    return (await stm(this.#stored.client, run, { isolation: "serializable", signal, timeoutMs })).value;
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

  async #inBatches(
    call: string,
    options: RecordSelection,
    write: (writes: RecordWrites<T>, id: string, value: Uint8Array) => Promise<boolean | UndecodableRecord>,
  ): Promise<BulkResult> {
    if (options === undefined) throw new InvalidUseError(`${call} needs a selection; pass {} for all records`);
    const run = async ({ signal }: Deadline): Promise<BulkResult> => {
      const stored = this.#used();
      const [selection, batches] = [Selection.of(stored, this.#backfill, options), new Batches(stored.client, signal)];
      const undecodable = new Map<string, UndecodableRecord>();
      // An update can move its record ahead in the index.
      const written = new Set<string>();
      let count = 0;
      const writeAll = async (found: readonly Found[], transaction: AnyTransaction): Promise<(boolean | UndecodableRecord)[]> => {
        const writes = new RecordWrites(stored, transaction, this.#backfill.start);
        const outcomes: (boolean | UndecodableRecord)[] = [];
        for (const [at, { stored: value }] of (await Promise.all(found.map(({ id }) => writes.current(id)))).entries()) {
          const { id } = found[at] as Found;
          outcomes.push(value !== undefined && selection.stillHas(id, value) && (await write(writes, id, value)));
        }
        return outcomes;
      };
      for (let cursor: string | undefined = ""; cursor !== undefined;) {
        const page = await selection.page({ cursor, signal, timeoutMs: options.timeoutMs });
        const outcomes: (boolean | UndecodableRecord)[] = [];
        const left = page.kvs.filter(({ id }) => !written.has(id));
        while (outcomes.length < left.length)
          outcomes.push(
            ...(await batches.next((transaction, size) => writeAll(left.slice(outcomes.length, outcomes.length + size), transaction))),
          );
        for (const [at, outcome] of [...outcomes, ...page.unplaced].entries()) {
          if (typeof outcome === "object" && undecodable.size < REPORTED_MAX) undecodable.set(outcome.key, outcome);
          if (outcome !== true) continue;
          count += 1;
          if (selection.index !== undefined && call === "updateAll") written.add((left[at] as Found).id);
        }
        cursor = page.next;
      }
      return { count, undecodable: [...undecodable.values()] };
    };
    return this.#within(call, options, run, SELECTION_OPTIONS);
  }
}
