/**
 * Looks up and claims the keys of unique indexes in one `stm` attempt.
 *
 * Invariant: once any version of a unique index has been complete, a program that declares it never
 * stores a duplicate. A write of a new key checks the entries and all pending records, and first
 * waits for the backfill if it cannot. Only in the very first backfill does it check the entries
 * alone.
 *
 * The commit must also fail if another such program takes the key meanwhile. Its entry alone does
 * not ensure that: it may belong to another version, or an old replica may rewrite the record and
 * so replace it with a pending mark. Therefore one of two conditions holds at the commit:
 *
 * - Usually, no pending mark was written since the check, and the index has no guard key.
 * - Beside a busy old replica that would never hold, so a retry creates the guard key, which
 *   expires. While it exists, each write of a new key reads and rewrites it, and so conflicts with
 *   the others. A duplicate that the old replica writes meanwhile is its own: it could as well have
 *   come later.
 */
import { EMPTY_BYTES, utf8Bytes } from "../../../base/bytes/bytes.ts";
import { TextMap } from "../../../base/collections/text-map.ts";
import { compare, op } from "../../txn.ts";
import { DuplicateError } from "../errors.ts";
import type { StmScope } from "../stm-scope.ts";
import { endOf, type Index, partsIn } from "./layout.ts";
import type { Services } from "./services.ts";
import { cannotWrite, DUPLICATES_MAX, isPlaced, type KeyState, PENDING_MAX, type Stored } from "./stored.ts";
import type { Unlisted } from "./unlisted.ts";

/** A write compares no pending record. It accepts more than it waits for, so that one wait suffices. */
const WRITE_PENDING_MAX = 8 * PENDING_MAX;
const GUARD_TTL_SECONDS = 10;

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

/** `same` is always the prefix of one key's entries. */
export class UniqueKeys<T> {
  readonly #services: Services<T>;
  readonly #scope: StmScope;
  readonly #unlisted: Unlisted<T>;
  /** By `same`. The commit's conditions keep them valid. */
  readonly #states = new TextMap<string, KeyState>();
  /** By the IDs of a state. */
  readonly #places = new Map<readonly string[], Promise<unknown[]>>();

  constructor(services: Services<T>, scope: StmScope, unlisted: Unlisted<T>) {
    this.#services = services;
    this.#scope = scope;
    this.#unlisted = unlisted;
  }

  /** Reads the keys of these entries with one request. */
  async preload(index: Index<T>, entries: readonly string[], pendingMax = WRITE_PENDING_MAX): Promise<void> {
    const sames = entries.map((entry) => index.split(entry)[0]).filter((same) => !this.#states.has(same));
    if (sames.length === 0) return;
    const states = await this.#scope.attempt.peek((options) => this.#services.stored.statesOf(index, sames, pendingMax, options));
    for (const [at, state] of states.entries()) this.#states.set(sames[at] as string, state);
  }

  /** Whether another entry has the key of this one, which the transaction has written. */
  async isShared(index: Index<T>, entry: string): Promise<boolean> {
    const [same] = index.split(entry);
    const { entries } = await this.#stateOf(index, entry);
    const written = this.#scope.writtenKeys(same);
    for (const other of written) if (other !== entry && (await this.#scope.read(other)).stored !== undefined) return true;
    return entries.some((other) => other !== entry && !written.includes(other));
  }

  /** A new entry with the same key is a conflict. */
  async #stateOf(index: Index<T>, entry: string): Promise<KeyState> {
    const [same] = index.split(entry);
    if (!this.#states.has(same)) await this.preload(index, [entry]);
    const state = this.#states.get(same) as KeyState;
    this.#scope.requireNoPuts(same, endOf(same), state.revision);
    return state;
  }

  /** Returns the ID of the record with the key. @throws DuplicateError */
  async find(index: Index<T>, same: string): Promise<string | undefined> {
    const others = (await this.#unlisted.ids(index, (entry) => entry.startsWith(same))).map((id) => same + id);
    const holders = await this.#holders(index, await this.#scope.keys(same), others);
    if (holders.length > 1) throw duplicateIn(this.#services.stored, index, [holders]);
    return holders[0] && index.split(holders[0])[1];
  }

  /**
   * `registered` are the registrations that the transaction has read.
   * @throws DuplicateError, IndexNotReadyError
   */
  async claim(index: Index<T>, entry: string, registered: readonly string[]): Promise<void> {
    const { stored, backfill, verifier } = this.#services;
    const scope = this.#scope;
    const [same] = index.split(entry);
    const state = await this.#stateOf(index, entry);
    const isFilling = state.isFilling || !registered.includes(index.registration);
    const ids = isFilling ? undefined : state.ids;
    if (ids?.length !== 0) backfill.start(index);
    let others: readonly string[] = [];
    if (!isFilling || (await this.#wasComplete(index, registered))) {
      if (ids === undefined) others = await this.#unlisted.ofIncomplete(index, (one) => one.startsWith(same), PENDING_MAX);
      else if (!verifier.isSampled(index)) await verifier.sample(index, { signal: scope.attempt.signal });
      await this.#excludeRivals(index, state);
      if (ids !== undefined && ids.length > 0) {
        const places = this.#places.get(ids) ?? scope.attempt.peek((options) => stored.places(index, ids, options));
        this.#places.set(ids, places);
        others = (await places).filter((place): place is string => typeof place === "string" && place.startsWith(same));
      }
    }
    const entries = [...state.entries, ...scope.writtenKeys(same)];
    for (const version of this.#otherVersions(index, registered)) entries.push(...(await this.#undecodableIn(version, index, same)));
    if (entries.length + others.length === 0) return;
    const isOther = (one: string): boolean => one !== entry;
    const holders = await this.#holders(index, entries.filter(isOther), others.filter(isOther).slice(0, DUPLICATES_MAX));
    if (holders.length > 0) throw duplicateIn(stored, index, [[...holders, entry]]);
  }

  /** The registrations of the index's other unique versions. */
  #otherVersions(index: Index<T>, registered: readonly string[]): string[] {
    const { layout } = this.#services.stored;
    return registered.filter((key) => key !== index.registration && layout.completedOf(key) === index.completed);
  }

  /** A record that this program cannot place counts as having the key that another version gives it. */
  async #undecodableIn(registration: string, index: Index<T>, same: string): Promise<string[]> {
    const { stored } = this.#services;
    const { client, layout } = stored;
    const theirs = layout.indexFolders + registration.slice(layout.registrations.length) + same.slice(index.folder.length - 1);
    return this.#scope.attempt.peek(async (options) => {
      const { keys } = await client.keys(theirs, { ...options, prefix: true, limit: DUPLICATES_MAX });
      const ids = keys.map(({ key }) => key.slice(theirs.length));
      const values = ids.length === 0 ? [] : await stored.values(ids, options);
      return ids.filter((id, at) => values[at] && !isPlaced(stored.placeOf(index, id, values[at]))).map((id) => same + id);
    });
  }

  /**
   * 0.9.0 writes no `completed` key. Another version, or a registration that a rebuild has
   * rewritten, stands for it.
   */
  async #wasComplete(index: Index<T>, registered: readonly string[]): Promise<boolean> {
    const { client } = this.#services.stored;
    if (this.#otherVersions(index, registered).length > 0) return true;
    if ((await this.#scope.read(index.completed)).stored !== undefined) return true;
    const registration = await this.#scope.attempt.peek((options) => client.get(index.registration, options));
    return (registration?.version ?? 0) > 1;
  }

  /** Adds one of the two conditions in this file's header. */
  async #excludeRivals(index: Index<T>, { ids, hasGuard, revision }: KeyState): Promise<void> {
    const scope = this.#scope;
    const { attempt } = scope;
    scope.requireNoPuts(index.guard, `${index.guard}\0`, revision);
    if (hasGuard) {
      if ((await scope.read(index.guard)).stored === undefined) throw attempt.restart();
      // `stm-fairness.ts` takes a write of the same value for a touch.
      scope.put(index.guard, utf8Bytes(String(revision)), { keepLease: true });
      return;
    }
    if (attempt.isRetry && ids?.length !== 0 && (await this.#createGuard(index))) throw attempt.restart();
    this.#unlisted.requireNoNewMarks(index, revision);
  }

  /** False if there is no space for it. */
  #createGuard({ guard }: Index<T>): Promise<boolean> {
    return this.#services.stored.client
      .txn()
      .if(compare.absent(guard))
      .do(op.put(guard, EMPTY_BYTES, { ttlSeconds: GUARD_TTL_SECONDS }))
      .commit({ signal: this.#scope.attempt.signal, retry: "always" })
      .then(
        () => true,
        (error) => (cannotWrite(error) ? false : Promise.reject(error)),
      );
  }

  /** Returns those of the stored and the possible entries that match their records. */
  async #holders(index: Index<T>, entries: readonly string[], possible: readonly string[]): Promise<string[]> {
    const { stored, verifier } = this.#services;
    const [holders, differing]: [string[], string[]] = [[], []];
    for (const entry of new Set([...entries, ...possible])) {
      const id = index.split(entry)[1];
      const { stored: value } = await this.#scope.read(stored.layout.records + id);
      if (value === undefined) continue;
      const place = stored.placeOf(index, id, value);
      if (isPlaced(place) && place.includes(entry)) holders.push(entry);
      // An undecodable record keeps its place.
      else if (entries.includes(entry)) (isPlaced(place) ? differing : holders).push(entry);
    }
    if (differing.length === 0) return holders;
    const stale = await this.#scope.attempt.peek((options) => verifier.staleAmong(index, differing, options));
    return [...holders, ...differing.filter((entry) => !stale.includes(entry))];
  }
}
