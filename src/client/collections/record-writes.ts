/**
 * Writes records with their index keys in one `stm` attempt. `layout.ts` states their invariants.
 *
 * Invariant: a lease for `ttlSeconds` holds keys of one collection only. An update attaches keys to
 * the record's lease, which needs the permission to write all keys of that lease.
 */
import { rpcError } from "../../api/index.ts";
import { EMPTY_BYTES } from "../../base/bytes/bytes.ts";
import { ENTRIES_MAX, type IndexKeys, StoredIndex, tooManyKeys } from "../../layouts/stored-index.ts";
import { encodeRecord } from "../concurrency/records.ts";
import { InvalidUseError } from "../errors.ts";
import { leaseId } from "../ids.ts";
import { op } from "../kv/txn.ts";
import { LEASE_SCOPE } from "../leases/time-to-live.ts";
import type { WriteOptions } from "../stm/stm.ts";
import type { StoredEntry } from "../stm/stm-attempt.ts";
import { type AnyTransaction, StmScope } from "../stm/stm-scope.ts";
import { rewrite } from "../values/readings.ts";
import type { Services } from "./backfill.ts";
import { exactPathOf, tooFineError } from "./key-range.ts";
import { endOf, type Index } from "./layout.ts";
import { lockedMarks, READ_PENDING_MAX } from "./pending-marks.ts";
import { cannotHold, type Prepared, prepare } from "./prepared.ts";
import { hasInstant, type Stored } from "./stored.ts";
import { UniqueKeys } from "./unique-keys.ts";

interface Current extends StoredEntry {
  readonly owned: readonly string[];
}

interface Indexes {
  readonly registered: readonly IndexKeys[];
  /** Those with a definition, and the declared ones that are not registered yet. */
  readonly defined: readonly Index[];
}

export class RecordWrites<T> {
  readonly services: Services<T>;
  readonly scope: StmScope;
  readonly unique: UniqueKeys<T>;
  readonly #stored: Stored<T>;
  readonly #timeoutMs: number | undefined;
  /** The keys of all programs' registrations. A change is a conflict. */
  #registrations: readonly string[] | undefined;
  #indexes: Indexes | undefined;

  /**
   * Calls must not overlap, or two could take the same unique key. `timeoutMs` limits a wait for a
   * backfill.
   */
  constructor(services: Services<T>, transaction: AnyTransaction, timeoutMs?: number) {
    this.services = services;
    this.scope = new StmScope(transaction, services.stored.client);
    this.unique = new UniqueKeys(this);
    this.#stored = services.stored;
    this.#timeoutMs = timeoutMs;
  }

  /** Reads what the writes of these records need. For one record, that takes one request. */
  async preload(ids: readonly string[], willPut = true): Promise<void> {
    const { scope } = this;
    const { client, layout } = this.#stored;
    const keys = [...ids.map((id) => layout.records + id), ...ids.map((id) => layout.owned + id)].filter((key) => !scope.knows(key));
    const [first, folders] = [keys.length > 2 ? [] : keys, willPut && this.#registrations === undefined ? [layout.registrations] : []];
    if (first.length + folders.length > 0) {
      const read = await scope.attempt.pinned(({ revision, signal }) => {
        const ranges = [...first, ...folders].map((key, at) => op.range(key, { prefix: at >= first.length, revision }));
        return client
          .txn()
          .do(...ranges)
          .commit({ signal });
      });
      for (const [at, key] of first.entries()) scope.adopt(key, read.results[at]?.kvs[0]);
      const registrations = read.results[first.length]?.kvs;
      if (registrations !== undefined) {
        for (const kv of registrations) scope.adopt(kv.key, kv);
        scope.requireNoPuts(layout.registrations, endOf(layout.registrations), read.revision);
        this.#registrations = registrations.map(({ key }) => key);
      }
    }
    if (first !== keys) await scope.preload(keys);
  }

  /** With `assumesNew`, it reads no record and no entry, and the commit fails if one exists. */
  async preloadPuts(batch: readonly Prepared<T>[], assumesNew: boolean): Promise<void> {
    const { records, owned } = this.#stored.layout;
    if (assumesNew) for (const { id } of batch) for (const folder of [records, owned]) this.scope.adopt(folder + id, undefined);
    await this.preload(batch.map(({ id }) => id));
    for (const index of (await this.#readIndexes()).defined) {
      const sames = index.isUnique ? batch.flatMap(({ parsed }) => this.#stored.entriesIn(index, "", parsed)) : [];
      if (sames.length > 0) await this.unique.preload(index, sames, assumesNew);
    }
  }

  async #readIndexes(): Promise<Indexes> {
    if (this.#indexes !== undefined) return this.#indexes;
    const { stored, backfill } = this.services;
    const registered: IndexKeys[] = [];
    for (const key of this.#registrations ?? []) registered.push(await this.scope.attempt.peek((at) => stored.registeredAs(key, at)));
    // Another program may have dropped them, or the first write may have failed to register them.
    const missing = stored.layout.indexes.filter((index) => !registered.includes(index));
    for (const index of missing) backfill.start(index);
    backfill.resume();
    this.#indexes = { registered, defined: [...registered.filter((index) => index instanceof StoredIndex), ...missing] };
    return this.#indexes;
  }

  /** Undefined if the record does not exist. */
  async value(id: string): Promise<Uint8Array | undefined> {
    return (await this.scope.read(this.#stored.layout.records + id)).stored;
  }

  async current(id: string): Promise<Current> {
    const { layout } = this.#stored;
    const { stored, lifetime } = await this.scope.read(layout.records + id);
    return { stored, lifetime, owned: layout.ownedKeys((await this.scope.read(layout.owned + id)).stored) };
  }

  /**
   * The IDs of all records that may have a wanted entry which is not stored yet. The caller must
   * read each. A further one is a conflict.
   * @throws IndexNotReadyError
   */
  async unlisted(index: Index, isWanted: (entry: string) => boolean): Promise<string[]> {
    const registration = await this.scope.read(index.registration);
    const ids = await lockedMarks(this.#stored, this.scope, index);
    if (registration.stored === undefined || ids === undefined)
      return (await this.ofIncomplete(index, isWanted, READ_PENDING_MAX)).map((entry) => index.split(entry)[1]);
    if (ids.length > 0) this.services.backfill.start(index);
    return ids;
  }

  /**
   * Waits for the backfill and runs the transaction again. If the backfill cannot write, it scans
   * the records, and returns the wanted entries.
   */
  async ofIncomplete(index: Index, isWanted: (entry: string) => boolean, pendingMax: number): Promise<string[]> {
    const { stored, backfill } = this.services;
    const { attempt } = this.scope;
    // This also makes a put of any record a conflict.
    if ((await this.scope.firstKeys(stored.layout.records, 1)).length === 0) return [];
    if (await backfill.wait(index, pendingMax, { signal: attempt.signal, timeoutMs: this.#timeoutMs })) throw attempt.restart();
    return (await attempt.peek((options) => stored.scan(index, isWanted, options)))[0];
  }

  /**
   * Stores the result of `change`. `record` is the decoded `stored`. Returns undefined if `change`
   * does.
   */
  async update(
    id: string,
    stored: Uint8Array,
    record: T,
    change: (record: T) => T | undefined,
    options: WriteOptions,
  ): Promise<T | undefined> {
    const next = rewrite(this.#stored.layout.codec, stored, record, change);
    if (next !== undefined) await this.put(prepare(this.#stored, next.record, next, id), options);
    return next?.record;
  }

  /** Stores the same bytes with another lease. False if the record does not exist. */
  async touch(id: string, options: WriteOptions): Promise<boolean> {
    await this.preload([id]);
    const stored = await this.value(id);
    const parsed = stored && (this.#stored.parse(stored) ?? this.#stored.decode(id, stored));
    return stored !== undefined && this.put({ id, parts: id, stored, parsed }, options);
  }

  /** Returns whether the record existed. */
  async put({ id, parts, stored, parsed }: Omit<Prepared<T>, "record">, options: WriteOptions | undefined): Promise<boolean> {
    const { layout } = this.#stored;
    if (this.#registrations === undefined || !this.scope.knows(layout.owned + id)) await this.preload([id]);
    const [current, { registered, defined }] = [await this.current(id), await this.#readIndexes()];
    if (options?.keepLease === true && current.stored === undefined) throw rpcError("key-not-found");
    // A record that 0.10.0 has stored with a finer instant stays writable.
    if (hasInstant(parts) && !(current.stored ? this.#stored.hasId(current.stored, parts) : exactPathOf(parts) === id))
      throw tooFineError();

    const entries = defined.map((index) => this.#entriesFor(index, id, parsed));
    const keys = entries.flat();
    if (keys.length > ENTRIES_MAX) throw new InvalidUseError(tooManyKeys(keys.length));
    const claims: Promise<void>[] = [];
    for (const [at, index] of defined.entries()) {
      if (!index.isUnique) continue;
      const held = current.stored === undefined ? [] : this.#stored.entriesOf(index, id, current.stored);
      for (const entry of entries[at] ?? []) if (!held.includes(entry)) claims.push(this.unique.claim(index, entry, registered));
    }
    // A caller may handle the error and commit, so no claim may still be running then.
    if (claims.length > 1) await Promise.allSettled(claims);
    for (const claim of claims) await claim;
    const marks = registered.filter((index) => !(index instanceof StoredIndex)).map(({ pending }) => pending + id);

    const { lease, ttlSeconds, keepLease } = options ?? {};
    const given = ttlSeconds === undefined ? { lease } : { ttlSeconds, [LEASE_SCOPE]: this.#stored.fullName };
    const lifetime: WriteOptions = keepLease === true ? current.lifetime : given;
    const hasSameLease =
      (lifetime.ttlSeconds ?? current.lifetime.ttlSeconds) === undefined && leaseId(lifetime.lease) === leaseId(current.lifetime.lease);
    this.scope.put(layout.records + id, stored, lifetime);
    // Marks are always rewritten, so that the write conflicts with a claim by 0.10.0.
    const kept = hasSameLease && current.stored ? current.owned.filter((key) => !marks.includes(key)) : [];
    this.#own(id, { owned: current.owned, lifetime }, [...keys, ...marks], kept);
    return current.stored !== undefined;
  }

  #entriesFor(index: Index, id: string, parsed: unknown): string[] {
    try {
      return index.keysOf(parsed).map((key) => index.entries + key + id);
    } catch (error) {
      throw cannotHold(this.#stored.layout, index, (error as Error).message);
    }
  }

  async delete(id: string): Promise<boolean> {
    const current = await this.current(id);
    if (current.stored !== undefined) this.scope.delete(this.#stored.layout.records + id);
    this.#own(id, current, [], []);
    return current.stored !== undefined;
  }

  /** Gives a stored record its entries in one index. */
  async reindex(index: Index, id: string): Promise<void> {
    const current = await this.current(id);
    const others = current.stored === undefined ? [] : current.owned.filter((key) => !key.startsWith(index.folder));
    const place = current.stored === undefined ? [] : this.#stored.placeOf(index, id, current.stored);
    const keys = [...others, ...(place ?? current.owned.filter((key) => key.startsWith(index.entries)))];
    if (keys.length > 2 * ENTRIES_MAX) throw new InvalidUseError(tooManyKeys(keys.length));
    this.#own(id, current, keys, others);
  }

  /**
   * Replaces the keys that the record owns. Those in `kept` are already stored on the right lease.
   */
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
