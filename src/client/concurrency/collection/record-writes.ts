/** Writes records with their index keys in one `stm` attempt. `layout.ts` states the invariants. */
import { rpcError } from "../../../api/index.ts";
import { EMPTY_BYTES } from "../../../base/bytes/bytes.ts";
import { InvalidUseError } from "../../errors.ts";
import { leaseId } from "../../ids.ts";
import { rejectWriteBack, rewrite } from "../../validation.ts";
import { DuplicateError } from "../errors.ts";
import { decodeRecord, encodeRecord } from "../records.ts";
import type { WriteOptions } from "../stm.ts";
import type { StoredEntry } from "../stm-attempt.ts";
import { type AnyTransaction, StmScope } from "../stm-scope.ts";
import { rejectChangedKeys } from "./changed-keys.ts";
import { type Index, partsIn } from "./layout.ts";
import { PENDING_MAX, type Stored } from "./stored.ts";

/** So many records with one key are reported. */
export const DUPLICATES_MAX = 100;

/** The stored records that a transaction has returned. Each attempt has its own byte arrays. */
export const returned = new WeakSet<Uint8Array>();

interface Current extends StoredEntry {
  readonly owned: readonly string[];
}

export function duplicateIn<T>({ layout }: Stored<T>, index: Index<T>, groups: readonly (readonly string[])[]): DuplicateError {
  const duplicates = groups.map((entries) => ({
    key: partsIn(
      index
        .split(entries[0] as string)[0]
        .slice(index.entries.length)
        .replace(/(?<=[^/])\$\/!$|\/!$/, ""),
    ),
    ids: entries.map((entry) => partsIn(index.split(entry)[1])),
  }));
  return new DuplicateError({ collection: layout.name, index: index.name, duplicates });
}

export class RecordWrites<T> {
  readonly scope: StmScope;
  readonly #stored: Stored<T>;
  readonly #onPending: (index: Index<T>) => void;
  #registered: Promise<string[]> | undefined;

  /** Calls must not overlap, or two could take the same unique key. */
  constructor(stored: Stored<T>, transaction: AnyTransaction, onPending: (index: Index<T>) => void) {
    this.scope = new StmScope(transaction, stored.client);
    this.#stored = stored;
    this.#onPending = onPending;
  }

  async current(id: string): Promise<Current> {
    const { layout } = this.#stored;
    const [record, owned] = await Promise.all([this.scope.read(layout.records + id), this.scope.read(layout.owned + id)]);
    const keys = owned.stored && decodeRecord<{ keys: unknown }>(owned.stored).keys;
    return { ...record, owned: Array.isArray(keys) ? keys.map((key) => layout.indexFolders + key) : [] };
  }

  /** Returns the record as a read would. */
  async put(value: T, options: WriteOptions | undefined): Promise<T> {
    return this.#write(value, this.#stored.layout.codec.encode(value), options);
  }

  /** Stores the result of `change`. `record` is the decoded `stored`. Returns undefined if `change` does. */
  async update(
    id: string,
    stored: Uint8Array,
    record: T,
    change: (record: T) => T | undefined,
    options: WriteOptions,
  ): Promise<T | undefined> {
    const next = rewrite(this.#stored.layout.codec, stored, record, change);
    return next && this.#write(next.value, next.stored, options, id);
  }

  /** With `expectedId`, the record must have that ID. */
  async #write(value: T, stored: Uint8Array, options: WriteOptions | undefined, expectedId?: string): Promise<T> {
    const { layout } = this.#stored;
    // The indexes must see what the backfill would: JSON turns a date into a string.
    const record = this.#stored.decode(expectedId ?? "", stored);
    rejectChangedKeys(layout, value, record);
    const id = layout.idOf(record);
    if (id !== (expectedId ?? id)) throw new InvalidUseError("an update must not change a record's ID; delete it and put another");
    const entries = layout.indexes.map((index) => index.entryOf(record, id));
    this.#registered ??= this.scope.keys(layout.registrations);
    const [current, registered] = await Promise.all([this.current(id), this.#registered]);
    if (options?.keepLease === true && current.stored === undefined) throw rpcError("key-not-found");
    if (expectedId === undefined && current.stored && returned.has(current.stored)) rejectWriteBack(layout.codec, [current.stored, stored]);
    const kept = current.stored === undefined ? [] : current.owned;
    const isNew = (entry: string | undefined): entry is string => entry !== undefined && !kept.includes(entry);
    await Promise.all(layout.indexes.map((index, at) => index.isUnique && isNew(entries[at]) && this.#requireUnique(index, entries[at])));

    // Another program may have dropped it, or the first use may have failed to register it.
    for (const index of layout.indexes) if (!registered.includes(index.registration)) this.#onPending(index);
    const unknown = registered.filter((key) => !layout.indexes.some(({ registration }) => registration === key));
    const pending = unknown.map((key) => layout.pendingOf(key.slice(layout.registrations.length)) + id);
    const lifetime = options?.keepLease === true ? current.lifetime : { lease: options?.lease, ttlSeconds: options?.ttlSeconds };
    const hasSameLease =
      (lifetime.ttlSeconds ?? current.lifetime.ttlSeconds) === undefined && leaseId(lifetime.lease) === leaseId(current.lifetime.lease);
    this.scope.put(layout.records + id, stored, lifetime);
    this.#own(id, { ...current, lifetime }, [...entries.filter((entry) => entry !== undefined), ...pending], hasSameLease ? kept : []);
    return record;
  }

  async delete(id: string): Promise<boolean> {
    const current = await this.current(id);
    if (current.stored !== undefined) this.scope.delete(this.#stored.layout.records + id);
    this.#own(id, current, [], []);
    return current.stored !== undefined;
  }

  /** Gives a stored record its place in one index. Returns true if it is a duplicate there. */
  async reindex(index: Index<T>, id: string): Promise<boolean> {
    const current = await this.current(id);
    let place = current.stored && this.#stored.placeOf(index, id, current.stored);
    // A program with a wider schema may have placed it.
    if (typeof place === "object") place = current.owned.find((key) => key.startsWith(index.entries)) ?? place;
    const others = current.stored === undefined ? [] : current.owned.filter((key) => !key.startsWith(index.folder));
    this.#own(id, current, place === undefined ? others : [...others, typeof place === "string" ? place : index.skipped + id], others);
    if (!index.isUnique || typeof place !== "string") return false;
    const [same] = index.split(place);
    if ((await this.scope.firstKeys(same, 2)).length === 1) return false;
    this.scope.put(index.duplicates + same.slice(index.entries.length), EMPTY_BYTES);
    return true;
  }

  /** Replaces the keys that the record owns. Those in `kept` are already stored on the right lease. */
  #own(id: string, { owned, lifetime }: Current, keys: readonly string[], kept: readonly string[]): void {
    const { layout } = this.#stored;
    const [removed, added] = [owned.filter((key) => !keys.includes(key)), keys.filter((key) => !kept.includes(key))];
    if (removed.length + added.length === 0) return;
    for (const key of removed) this.scope.delete(key);
    for (const key of added) this.scope.put(key, EMPTY_BYTES, lifetime);
    if (keys.length === 0) this.scope.delete(layout.owned + id);
    else this.scope.put(layout.owned + id, encodeRecord({ keys: keys.map((key) => key.slice(layout.indexFolders.length)) }), lifetime);
  }

  /**
   * Pending records are checked without conflict detection. A program without the index could just
   * as well write its duplicate after this commit, and any other write of one adds an entry.
   */
  async #requireUnique(index: Index<T>, entry: string): Promise<void> {
    const { layout } = this.#stored;
    const { attempt } = this.scope;
    const [same, id] = index.split(entry);
    const [entries, waiting] = await Promise.all([
      this.scope.firstKeys(same, DUPLICATES_MAX),
      attempt.peek((options) => this.#stored.waiting(index, PENDING_MAX, options)),
    ]);
    if (waiting?.length !== 0) this.#onPending(index);
    const ids = waiting?.filter((other) => !this.scope.hasWritten(layout.records + other)) ?? [];
    const places = await attempt.peek((options) => this.#stored.places(index, ids, options));
    const taken = [...entries, ...places].filter(
      (place): place is string => typeof place === "string" && place.startsWith(same) && place !== same + id,
    );
    if (taken.length > 0) throw duplicateIn(this.#stored, index, [[...taken, entry]]);
  }
}
