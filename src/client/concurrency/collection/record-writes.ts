/**
 * Writes records with their index keys in one `stm` attempt. `layout.ts` states their invariants.
 *
 * Invariant: a lease for `ttlSeconds` holds keys of one collection only. An update attaches keys to
 * the record's lease, which needs the permission to write all keys of that lease.
 */
import { rpcError } from "../../../api/index.ts";
import { EMPTY_BYTES } from "../../../base/bytes/bytes.ts";
import { leaseId } from "../../ids.ts";
import { LEASE_SCOPE } from "../../time-to-live.ts";
import { rewrite } from "../../validation.ts";
import { encodeRecord } from "../records.ts";
import type { WriteOptions } from "../stm.ts";
import type { StoredEntry } from "../stm-attempt.ts";
import { type AnyTransaction, StmScope } from "../stm-scope.ts";
import { ENTRIES_MAX, type Index, tooManyEntries } from "./layout.ts";
import { type Prepared, prepare } from "./prepared.ts";
import type { Services } from "./services.ts";
import { isPlaced, type Stored } from "./stored.ts";
import { UniqueKeys } from "./unique-keys.ts";
import { Unlisted } from "./unlisted.ts";

interface Current extends StoredEntry {
  readonly owned: readonly string[];
}

export class RecordWrites<T> {
  readonly scope: StmScope;
  readonly unlisted: Unlisted<T>;
  readonly unique: UniqueKeys<T>;
  readonly #services: Services<T>;
  readonly #stored: Stored<T>;
  #registered: Promise<string[]> | undefined;

  /**
   * Calls must not overlap, or two could take the same unique key. `timeoutMs` limits a wait for a
   * backfill.
   */
  constructor(services: Services<T>, transaction: AnyTransaction, timeoutMs?: number) {
    this.scope = new StmScope(transaction, services.stored.client);
    this.unlisted = new Unlisted(services, this.scope, timeoutMs);
    this.unique = new UniqueKeys(services, this.scope, this.unlisted);
    this.#services = services;
    this.#stored = services.stored;
  }

  /** Reads records and their `owned` keys together, so that their writes need no request for them. */
  preload(ids: readonly string[]): Promise<void> {
    const { records, owned } = this.#stored.layout;
    return this.scope.preload([...ids.map((id) => records + id), ...ids.map((id) => owned + id)]);
  }

  /** The registrations of all programs' indexes. A change is a conflict. */
  registered(): Promise<string[]> {
    this.#registered ??= this.scope.keys(this.#stored.layout.registrations);
    return this.#registered;
  }

  /** Undefined if the record does not exist. */
  async value(id: string): Promise<Uint8Array | undefined> {
    return (await this.scope.read(this.#stored.layout.records + id)).stored;
  }

  async #current(id: string): Promise<Current> {
    const { layout } = this.#stored;
    const [record, owned] = await Promise.all([this.scope.read(layout.records + id), this.scope.read(layout.owned + id)]);
    return { stored: record.stored, lifetime: record.lifetime, owned: layout.ownedKeys(owned.stored) };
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
    return next && this.put(prepare(this.#stored, next.record, next, id), options);
  }

  /** Stores the same bytes with another lease. False if the record does not exist. */
  async touch(id: string, options: WriteOptions): Promise<boolean> {
    const stored = await this.value(id);
    if (stored === undefined) return false;
    const record = this.#stored.decode(id, stored);
    await this.put(prepare(this.#stored, record, { stored, record }, id), options);
    return true;
  }

  /** Returns the record as a read would. */
  async put({ id, stored, record, entries }: Prepared<T>, options: WriteOptions | undefined): Promise<T> {
    const { layout } = this.#stored;
    const [current, registered] = await Promise.all([this.#current(id), this.registered()]);
    if (options?.keepLease === true && current.stored === undefined) throw rpcError("key-not-found");
    const kept = current.stored === undefined ? [] : current.owned;
    const { backfill } = this.#services;
    backfill.resume();
    // Another program may have dropped it, or the first write may have failed to register it.
    for (const index of layout.indexes) if (!registered.includes(index.registration)) backfill.start(index);

    const [all, held]: [string[], { index: Index<T>; entry: string }[]] = [[], []];
    const claimed: typeof held = [];
    for (const [at, index] of layout.indexes.entries()) {
      const own = entries[at] ?? [];
      all.push(...own);
      if (!index.isUnique) continue;
      const before = current.stored === undefined ? [] : this.#stored.placeOf(index, id, current.stored);
      for (const entry of own) (isPlaced(before) && before.includes(entry) ? held : claimed).push({ index, entry });
    }
    if (claimed.length > 0) await Promise.all(claimed.map(({ index, entry }) => this.unique.claim(index, entry, registered)));

    const unknown = registered.filter((key) => !layout.indexes.some(({ registration }) => registration === key));
    const pending = unknown.map((key) => layout.pendingOf(key.slice(layout.registrations.length)) + id);
    const { lease, ttlSeconds, keepLease } = options ?? {};
    const given = ttlSeconds === undefined ? { lease } : { ttlSeconds, [LEASE_SCOPE]: this.#stored.fullName };
    const lifetime: WriteOptions = keepLease === true ? current.lifetime : given;
    const hasSameLease =
      (lifetime.ttlSeconds ?? current.lifetime.ttlSeconds) === undefined && leaseId(lifetime.lease) === leaseId(current.lifetime.lease);
    this.scope.put(layout.records + id, stored, lifetime);
    // A claim rewrites the pending marks, so that it conflicts with one in another version of the
    // index.
    const unchanged = hasSameLease ? kept.filter((key) => claimed.length === 0 || !pending.includes(key)) : [];
    this.#own(id, { owned: current.owned, lifetime }, [...all, ...pending], unchanged);
    // The record had this key before, but no entry, so this write does the work of the backfill.
    for (const one of held) if (!kept.includes(one.entry)) await this.#markIfDuplicate(one.index, one.entry);
    return record;
  }

  async delete(id: string): Promise<boolean> {
    const current = await this.#current(id);
    if (current.stored !== undefined) this.scope.delete(this.#stored.layout.records + id);
    this.#own(id, current, [], []);
    return current.stored !== undefined;
  }

  /** Gives stored records their places in one index. Returns true if one is a duplicate there. */
  async reindex(index: Index<T>, ids: readonly string[]): Promise<boolean> {
    await this.preload(ids);
    const entries: string[] = [];
    for (const id of ids) entries.push(...this.#place(index, id, await this.#current(id)));
    if (!index.isUnique) return false;
    await this.unique.preload(index, entries, 0);
    let hasDuplicates = false;
    for (const entry of entries) hasDuplicates = (await this.#markIfDuplicate(index, entry)) || hasDuplicates;
    return hasDuplicates;
  }

  /** Returns the record's entries. */
  #place(index: Index<T>, id: string, current: Current): readonly string[] {
    const place = current.stored === undefined ? [] : this.#stored.placeOf(index, id, current.stored);
    // A program with a wider schema may have placed it.
    const entries = isPlaced(place) ? place : current.owned.filter((key) => key.startsWith(index.entries));
    const others = current.stored === undefined ? [] : current.owned.filter((key) => !key.startsWith(index.folder));
    const keys = [...others, ...(isPlaced(place) || entries.length > 0 ? entries : [index.skipped + id])];
    if (keys.length > 2 * ENTRIES_MAX) throw tooManyEntries(`the indexes of ${this.#stored.layout.name}`, keys.length);
    this.#own(id, current, keys, others);
    return entries;
  }

  async #markIfDuplicate(index: Index<T>, entry: string): Promise<boolean> {
    if (!(await this.unique.isShared(index, entry))) return false;
    const [same] = index.split(entry);
    this.scope.put(index.duplicates + same.slice(index.entries.length), EMPTY_BYTES);
    return true;
  }

  /** Replaces the keys that the record owns. Those in `kept` are already stored on the right lease. */
  #own(id: string, { owned, lifetime }: Omit<Current, "stored">, keys: readonly string[], kept: readonly string[]): void {
    const { layout } = this.#stored;
    const [removed, added] = [owned.filter((key) => !keys.includes(key)), keys.filter((key) => !kept.includes(key))];
    if (removed.length + added.length === 0) return;
    for (const key of removed) this.scope.delete(key);
    for (const key of added) this.scope.put(key, EMPTY_BYTES, lifetime);
    if (keys.length === 0) this.scope.delete(layout.owned + id);
    else this.scope.put(layout.owned + id, encodeRecord({ keys: keys.map((key) => key.slice(layout.indexFolders.length)) }), lifetime);
  }
}
