/**
 * Looks up and claims the keys of unique indexes in one `stm` attempt.
 *
 * Invariant: once a unique index of a name has been complete, no write stores a duplicate in a
 * registered one of that name. A write of a new key checks the entries and the marked records, and
 * first waits for the backfill. Only in the very first backfill does it check the entries alone.
 * Its commit fails if an entry with the key has appeared.
 */
import { TextMap } from "../../base/collections/text-map.ts";
import { END_OF_PARTS, type IndexKeys } from "../../layouts/stored-index.ts";
import { DuplicateError } from "../concurrency/errors.ts";
import type { WaitOptions } from "../concurrency/session.ts";
import { endOf, type Index, partsIn } from "./layout.ts";
import { excludeRivals, type Marks, markedEntries, PENDING_MAX, readMarks, WRITE_PENDING_MAX } from "./pending-marks.ts";
import type { RecordWrites } from "./record-writes.ts";
import { DUPLICATES_MAX, SCAN_PAGE, type Stored } from "./stored.ts";

/** Each group has the entries of one key. */
export function duplicateIn<T>({ layout }: Stored<T>, index: Index, groups: readonly (readonly string[])[]): DuplicateError {
  const duplicates = groups.map((entries) => ({
    key: partsIn(
      index
        .split(entries[0] as string)[0]
        .slice(index.entries.length)
        .replace(/(?<=#[^/]+Z)\d+/g, "")
        .replace(/(?<=[^/])\$\/!$|\/!$/, ""),
    ),
    ids: entries.map((entry) => partsIn(index.split(entry)[1])),
  }));
  return new DuplicateError({ collection: layout.name, index: index.name, duplicates });
}

/** @throws DuplicateError with the first keys that records from before the index share */
export async function requireNoDuplicates<T>(stored: Stored<T>, index: Index, options: WaitOptions): Promise<void> {
  const groups: string[][] = [];
  const keyOf = (name: string): string => name.slice(0, name.indexOf(END_OF_PARTS) + 1);
  for (let after = index.isUnique ? "" : undefined; after !== undefined && groups.length < DUPLICATES_MAX;) {
    const page = await stored.folder(index.entries, { after, limit: SCAN_PAGE }, { ...options, revision: 0 });
    const names = [...page.kvs.keys()];
    // The next page reads the last key again, so that its entries are compared at one revision.
    after = page.last && keyOf(page.last);
    if (after !== undefined && names[0]?.startsWith(after)) after = endOf(after);
    const keys = names.map(keyOf);
    for (const key of new Set(keys.filter((one, at) => one === keys[at + 1] && one !== after)))
      groups.push(names.flatMap((name) => (name.startsWith(key) ? index.entries + name : [])).slice(0, DUPLICATES_MAX));
  }
  if (groups.length > 0) throw duplicateIn(stored, index, groups.slice(0, DUPLICATES_MAX));
}

interface KeyState {
  readonly marks: Marks;
  /** The first entries of the key, as of `revision`. */
  readonly entries: readonly string[];
  readonly revision: number;
}

/** `same` is always the prefix of one key's entries. */
export class UniqueKeys<T> {
  readonly #stored: Stored<T>;
  readonly #writes: RecordWrites<T>;
  /** By `same`. The commit's conditions keep them valid. */
  readonly #states = new TextMap<string, KeyState>();
  readonly #marked = new Map<Marks, Promise<string[]>>();

  constructor(writes: RecordWrites<T>) {
    this.#stored = writes.services.stored;
    this.#writes = writes;
  }

  /** Reads these keys with one request, or assumes that they have no entries. */
  async preload(index: Index, sames: readonly string[], assumesFree = false): Promise<void> {
    const ranges = assumesFree ? [] : sames.map((prefix) => ({ prefix, limit: DUPLICATES_MAX }));
    const [marks, found] = await this.#writes.scope.attempt.peek((at) => readMarks(this.#stored, index, WRITE_PENDING_MAX, at, ranges));
    for (const [at, same] of sames.entries())
      this.#states.set(same, { marks, entries: found[at] ?? [], revision: assumesFree ? 0 : marks.revision });
  }

  /** Returns the ID of the record with the key. @throws DuplicateError */
  async find(index: Index, same: string): Promise<string | undefined> {
    const others = (await this.#writes.unlisted(index, (entry) => entry.startsWith(same))).map((id) => same + id);
    const holders = await this.#holders(index, await this.#writes.scope.keys(same), others);
    if (holders.length > 1) throw duplicateIn(this.#stored, index, [holders]);
    return holders[0] && index.split(holders[0])[1];
  }

  /** @throws DuplicateError, IndexNotReadyError */
  async claim(index: Index, entry: string, registered: readonly IndexKeys[]): Promise<void> {
    const { scope, services } = this.#writes;
    const [same] = index.split(entry);
    if (!this.#states.has(same)) await this.preload(index, [same]);
    const { marks, entries, revision } = this.#states.get(same) as KeyState;
    scope.requireNoPuts(same, endOf(same), revision);
    const isFilling = marks.isFilling || !registered.includes(index);
    const ids = isFilling ? undefined : marks.ids;
    if (ids?.length !== 0) services.backfill.start(index);
    let others: string[] = [];
    if (!isFilling || (await this.#wasComplete(index, registered))) {
      if (ids === undefined) others = await this.#writes.ofIncomplete(index, (one) => one.startsWith(same), PENDING_MAX);
      await excludeRivals(this.#stored, scope, index, marks);
      if (ids !== undefined && ids.length > 0) {
        const marked = this.#marked.get(marks) ?? scope.attempt.peek((options) => markedEntries(this.#stored, index, ids, options));
        this.#marked.set(marks, marked);
        others = (await marked).filter((one) => one.startsWith(same));
      }
    }
    const listed = [...entries, ...scope.writtenKeys(same)];
    if (listed.length + others.length === 0) return;
    const isOther = (one: string): boolean => one !== entry;
    const holders = await this.#holders(index, listed.filter(isOther), others.filter(isOther).slice(0, DUPLICATES_MAX));
    if (holders.length > 0) throw duplicateIn(this.#stored, index, [[...holders, entry]]);
  }

  /** Data of 0.9.0 has no `completed` key, so another unique index of the name stands for it. */
  async #wasComplete(index: Index, registered: readonly IndexKeys[]): Promise<boolean> {
    if (registered.some((other) => other !== index && other.isUnique && other.name === index.name)) return true;
    return (await this.#writes.scope.read(index.completed)).stored !== undefined;
  }

  /** Returns those of the stored and the possible entries that match their records. */
  async #holders(index: Index, entries: readonly string[], possible: readonly string[]): Promise<string[]> {
    const holders: string[] = [];
    for (const entry of new Set([...entries, ...possible])) {
      const id = index.split(entry)[1];
      const value = await this.#writes.value(id);
      if (value !== undefined && (this.#stored.placeOf(index, id, value) ?? entries).includes(entry)) holders.push(entry);
    }
    return holders;
  }
}
