/**
 * Compares records with their entries. They differ for one of three reasons:
 *
 * - The index function or the schema has changed without a new `version`. That is certain if the
 *   entry is not older than the record. The index may then hide any record, so the call fails.
 * - A plain put has written the record. Only that record is hidden, so a read ignores its stale
 *   entry.
 * - The schema generates a field that the stored record lacks, and the key differs at each read.
 *   The entry then stays valid.
 */
import { isRpcError } from "../../../api/index.ts";
import { Deadline, pause } from "../../deadline.ts";
import { readMany } from "../../many-keys.ts";
import { op } from "../../txn.ts";
import { IndexMismatchError } from "../errors.ts";
import type { WaitOptions } from "../session.ts";
import { endOf, type Index, partsIn } from "./layout.ts";
import { despiteCompaction, isPlaced, type Place, type ReadOptions, type Stored } from "./stored.ts";

const SAMPLE_SIZE = 32;
/**
 * So many differences in a sample are taken for a changed function, even if all records are newer
 * than their entries.
 */
const SAMPLE_DIFFERENCES_MAX = 8;
const PAGE_SIZE = 128;
const REPORTED_MAX = 100;
/** A generated time differs after this pause. */
const TICK_MS = 2;

interface StoredRecord {
  readonly key: string;
  readonly value: Uint8Array;
  readonly modRevision: number;
}

interface Difference<T> {
  readonly index: Index<T>;
  readonly id: string;
  /** The entries that the record owns. */
  readonly entries: readonly string[];
  readonly reason: "changed-function" | "plain-put" | "generated-key";
}

function isSame(place: Place, entries: readonly string[]): boolean {
  return isPlaced(place) && place.length === entries.length && place.every((entry) => entries.includes(entry));
}

export class Verifier<T> {
  readonly #stored: Stored<T>;
  /** True once the sample has passed. */
  readonly #samples = new Map<Index<T>, Promise<void> | true>();

  constructor(stored: Stored<T>) {
    this.#stored = stored;
  }

  isSampled(index: Index<T>): boolean {
    return this.#samples.get(index) === true;
  }

  /**
   * Compares the first records before this program first relies on a complete index.
   * @throws IndexMismatchError
   */
  async sample(index: Index<T>, { timeoutMs = 0, signal }: WaitOptions): Promise<void> {
    const known = this.#samples.get(index);
    if (known === true) return;
    const running = known ?? this.#sample(index);
    this.#samples.set(index, running);
    const deadline = new Deadline(this.#stored.client.clock, timeoutMs, signal);
    await deadline.race(running).finally(() => deadline.done());
  }

  /** Compares all records. False if an index has become incomplete. @throws IndexMismatchError */
  async verify(indexes: readonly Index<T>[], options: WaitOptions): Promise<boolean> {
    if (indexes.length === 0) return true;
    const differences: Difference<T>[] = [];
    for (
      let after: string | undefined = this.#stored.layout.records;
      after !== undefined && differences.length < REPORTED_MAX * indexes.length;
    ) {
      const page = await this.#page(indexes, after, PAGE_SIZE, options);
      if (page === undefined) return false;
      differences.push(...page.differences);
      after = page.last;
    }
    for (const index of indexes) {
      const own = differences.filter((one) => one.index === index);
      if (own.length > 0) throw this.#mismatch(index, own);
      this.#samples.set(index, true);
    }
    return true;
  }

  /**
   * Takes entries whose records give another key, and returns those that a read must ignore.
   * @throws IndexMismatchError
   */
  async staleAmong(index: Index<T>, entries: readonly string[], options: ReadOptions): Promise<string[]> {
    const { client, layout } = this.#stored;
    const keys = entries.map((entry) => layout.records + index.split(entry)[1]);
    const records = (await client.getMany([...new Set(keys)], options)).filter((kv) => kv !== undefined);
    const differences = await this.#compare([index], records, options);
    const wrong = differences.filter(({ reason }) => reason !== "generated-key");
    this.#report(index, wrong, Number.POSITIVE_INFINITY);
    return entries.filter((entry) => !differences.some((one) => one.entries.includes(entry) && one.reason === "generated-key"));
  }

  async #sample(index: Index<T>): Promise<void> {
    let hasPassed = false;
    try {
      const page = await this.#page([index], this.#stored.layout.records, SAMPLE_SIZE, {});
      this.#report(index, page?.differences ?? [], SAMPLE_DIFFERENCES_MAX);
      hasPassed = page !== undefined;
    } catch (error) {
      // A role may cover only some of the records.
      hasPassed = isRpcError(error, "permission-denied");
      if (!hasPassed) throw error;
    } finally {
      if (hasPassed) this.#samples.set(index, true);
      else this.#samples.delete(index);
    }
  }

  /** Compares the records after the key `after`. Undefined if an index is incomplete. */
  #page(indexes: readonly Index<T>[], after: string, limit: number, options: WaitOptions) {
    const { client, layout } = this.#stored;
    return despiteCompaction(async (): Promise<{ differences: Difference<T>[]; last: string | undefined } | undefined> => {
      const { results, revision } = await client
        .txn()
        .do(op.range(`${after}\0`, { end: endOf(layout.records), limit }))
        .do(...indexes.flatMap((index) => [op.get(index.registration), op.get(index.pending)]))
        .commit(options);
      const [records, ...states] = results;
      if (records === undefined || indexes.some((_, at) => states[2 * at] === undefined || states[2 * at + 1] !== undefined))
        return undefined;
      const differences = await this.#compare(indexes, records.kvs, { ...options, revision });
      return {
        differences: differences.filter(({ reason }) => reason !== "generated-key"),
        last: records.more ? records.kvs.at(-1)?.key : undefined,
      };
    });
  }

  async #compare(indexes: readonly Index<T>[], records: readonly StoredRecord[], options: ReadOptions): Promise<Difference<T>[]> {
    const stored = this.#stored;
    const { client, layout } = stored;
    const ids = records.map(({ key }) => key.slice(layout.records.length));
    const owned = await readMany(
      client.coding,
      client.caller,
      ids.map((id) => layout.owned + id),
      options,
      (kv) => layout.ownedKeys(kv?.value).filter((key) => indexes.some(({ folder }) => key.startsWith(folder))),
    );
    const revisions = await readMany(client.coding, client.caller, owned.flat(), options, (kv) => kv?.modRevision ?? 0);
    const differing = [];
    let read = 0;
    for (const [at, { value, modRevision }] of records.entries()) {
      const id = ids[at] as string;
      const held = (owned[at] ?? []).map((key) => ({ key, revision: revisions[read++] ?? 0 })).filter(({ revision }) => revision > 0);
      for (const index of indexes) {
        const place = stored.placeOf(index, id, value);
        const own = held.filter(({ key }) => key.startsWith(index.folder));
        const entries = own.map(({ key }) => key);
        // Reads place a record with a mark themselves, and an undecodable one keeps its place.
        if (!isPlaced(place) || isSame(place, entries) || entries.some((key) => !key.startsWith(index.entries))) continue;
        differing.push({ index, id, entries, value, place, isFromThisValue: own.some(({ revision }) => revision >= modRevision) });
      }
    }
    if (differing.length > 0) await pause(client.clock, TICK_MS, options.signal);
    return differing.map(({ index, id, entries, value, place, isFromThisValue }) => {
      if (entries.length > 0 && !isSame(stored.placeOf(index, id, value), place)) return { index, id, entries, reason: "generated-key" };
      return { index, id, entries, reason: isFromThisValue ? "changed-function" : "plain-put" };
    });
  }

  #report(index: Index<T>, differences: readonly Difference<T>[], max: number): void {
    if (differences.length > max || differences.some(({ reason }) => reason === "changed-function"))
      throw this.#mismatch(index, differences);
    if (differences.length > 0) this.#stored.warn(index, "a record does not match its entry; indexed() lists all such records");
  }

  #mismatch(index: Index<T>, differences: readonly Difference<T>[]): IndexMismatchError {
    const ids = differences.slice(0, REPORTED_MAX).map(({ id }) => partsIn(id));
    return new IndexMismatchError({ collection: this.#stored.layout.name, index: index.name, ids });
  }
}
