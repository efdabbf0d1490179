/**
 * Follows the limits that operators have stored (`layouts/prefix-limit.ts`), and meters their
 * prefixes. It reads only the limits that change. `services/limit-checks.ts` enforces them.
 */
import * as api from "../../api/index.ts";
import type { CancelSignal, Slicer } from "../../base/async/slicer.ts";
import { bytesOfKey, type KeyString, keyStringOf, utf8Text } from "../../base/bytes/bytes.ts";
import { endOfPrefix } from "../../base/bytes/range-end.ts";
import { CEILINGS_FOLDER, LIMIT_FORM, LIMIT_KEYS, LIMITS_FOLDER, parseLimit, SEPARATE_FOLDER } from "../../layouts/prefix-limit.ts";
import type { MvccStore, PrefixMeter } from "../../mvcc/index.ts";
import type { Parts } from "../member/parts.ts";
import type { State } from "../state/state.ts";
import { parseCeiling } from "./ceiling.ts";
import { Limit, type StoredLimit } from "./limit.ts";

export const LIMIT_KEYS_RANGE: readonly [KeyString, KeyString] = [LIMIT_KEYS as KeyString, endOfPrefix(LIMIT_KEYS as KeyString)];
const LIMITS_RANGE: readonly [KeyString, KeyString] = [LIMITS_FOLDER as KeyString, endOfPrefix(LIMITS_FOLDER as KeyString)];

type LimitsParts = Parts<"shutdown" | "installer">;

/** The work that is left for one store. A snapshot from the leader replaces both. */
interface Followed {
  readonly store: MvccStore;
  /** False until the limits that the store had at first are in `unread`. */
  isListed: boolean;
  /** The prefixes whose limit has changed, each with the number of its changes. */
  readonly unread: Map<KeyString, number>;
  /** Includes the lengths of those prefixes, so that a write need not compare its key with each. */
  readonly unreadLengths: Set<number>;
  isWorking: boolean;
}

export class PrefixLimits {
  readonly #member: LimitsParts;
  /** They outlive a store, because their pending writes do. */
  readonly #limits = new Map<KeyString, Limit>();
  #byMeter = new Map<PrefixMeter | undefined, Limit>();
  #followed: Followed;

  constructor(member: LimitsParts) {
    this.#member = member;
    this.#followed = this.#follow(member.state.store);
  }

  /** False if the store has no limit. */
  get isActive(): boolean {
    return this.#limits.size > 0 || !this.#isRead;
  }

  /** True once every limit is read, and its usage is exact. */
  get isSettled(): boolean {
    return this.#isRead && this.#followed.store.meters.isSettled;
  }

  /** In key order. */
  get all(): Limit[] {
    return this.#followed.store.meters.all.flatMap((meter) => this.#byMeter.get(meter) ?? []);
  }

  get #isRead(): boolean {
    return this.#followed.isListed && this.#followed.unread.size === 0;
  }

  /** False while a limit of the key has changed and is not read yet. */
  isKnownFor(key: KeyString): boolean {
    const { isListed, unread, unreadLengths } = this.#followed;
    return isListed && (unread.size === 0 || !unreadLengths.values().some((length) => unread.has(key.slice(0, length) as KeyString)));
  }

  /** Whether the limit of exactly this prefix, if it has one, is read and measured. */
  isMeasured(prefix: KeyString): boolean {
    return this.#followed.isListed && !this.#followed.unread.has(prefix) && this.of(prefix)?.isMeasured !== false;
  }

  of(prefix: KeyString): Limit | undefined {
    return this.#limits.get(prefix);
  }

  /** The limit of the key's longest limited prefix. */
  innermost(key: KeyString): Limit | undefined {
    return this.#byMeter.get(this.#followed.store.meters.innermost(key));
  }

  /** The limit of the next shorter prefix, unless this one is separate. */
  around({ meter }: Limit): Limit | undefined {
    return meter.isSeparate ? undefined : this.#byMeter.get(meter.outer);
  }

  /** Call this whenever the store has changed. */
  check(): void {
    const { state, installer } = this.#member;
    if (installer.running) return;
    if (this.#followed.store !== state.store) this.#followed = this.#follow(state.store);
    if (!this.#followed.isWorking && !this.isSettled) void this.#work(state, this.#followed);
  }

  #follow(store: MvccStore): Followed {
    const isListed = store.countNow(...LIMITS_RANGE) === 0;
    const followed: Followed = { store, isListed, unread: new Map(), unreadLengths: new Set(), isWorking: false };
    for (const prefix of this.#limits.keys()) markUnread(followed, prefix);
    this.#byMeter = new Map();
    store.meters.observe(LIMIT_KEYS_RANGE[0], (key) =>
      markUnread(followed, key.slice(key.indexOf("/", LIMIT_KEYS.length) + 1) as KeyString),
    );
    return followed;
  }

  async #work(state: State, followed: Followed): Promise<void> {
    const member = this.#member;
    const { meters } = followed.store;
    const signal: CancelSignal = {
      get aborted() {
        return member.shutdown.stopped !== undefined || member.state !== state;
      },
      reason: api.rpcError("canceled"),
    };
    const slicer = state.slicer(signal);
    followed.isWorking = true;
    try {
      if (!followed.isListed) await this.#list(followed, signal);
      while (!signal.aborted && !this.isSettled) {
        const [prefix] = followed.unread.keys();
        if (prefix !== undefined) await this.#read(followed, prefix, slicer, signal);
        else this.#byMeter.get(await meters.settleNext(slicer))?.onCompacted();
        if (slicer.due) await slicer.pause();
      }
      followed.isWorking = false;
    } catch (error) {
      if (!signal.aborted && !member.installer.running) member.shutdown.onError(error);
      else if (this.#followed === followed) {
        // If the installation fails, this store stays, and a walk may have ended halfway.
        for (const meter of meters.all.toReversed()) meters.remove(meter);
        this.#followed = this.#follow(followed.store);
      }
    }
  }

  async #list(followed: Followed, signal: CancelSignal): Promise<void> {
    const [key, rangeEnd] = LIMITS_RANGE.map(bytesOfKey) as [Uint8Array, Uint8Array];
    const { kvs } = await followed.store.reads.range(api.RangeRequest.create({ key, rangeEnd, keysOnly: true }), { signal });
    for (const kv of kvs) markUnread(followed, keyStringOf(kv.key.subarray(LIMITS_FOLDER.length)));
    followed.isListed = true;
  }

  async #read({ store, unread }: Followed, prefix: KeyString, slicer: Slicer, signal: CancelSignal): Promise<void> {
    // A long request runs in slices. Its changes are not visible yet, and no meter may be added.
    while (!store.isNewest(store.revision)) await slicer.pause();
    const changes = unread.get(prefix);
    const stored = await this.#readKeys(store, prefix, signal);
    while (!store.isNewest(store.revision)) await slicer.pause();
    // Its keys were read at different revisions if one has changed meanwhile.
    if (signal.aborted || unread.get(prefix) !== changes) return;
    unread.delete(prefix);
    const known = this.#limits.get(prefix);
    let meter = known !== undefined && this.#byMeter.has(known.meter) ? known.meter : undefined;
    if (meter !== undefined && meter.isSeparate !== stored?.isSeparate) {
      this.#byMeter.delete(meter);
      store.meters.remove(meter);
      meter = undefined;
    }
    if (stored === undefined) {
      if (known !== undefined) known.changes += 1;
      this.#limits.delete(prefix);
      return;
    }
    // `prefix` may be a sliced string, which V8 compares slowly.
    meter ??= store.meters.add(keyStringOf(bytesOfKey(prefix)), stored.isSeparate);
    const limit = known ?? new Limit(meter, stored);
    limit.meter = meter;
    limit.set(stored);
    this.#limits.set(prefix, limit);
    this.#byMeter.set(meter, limit);
  }

  async #readKeys(store: MvccStore, prefix: KeyString, signal: CancelSignal): Promise<StoredLimit | undefined> {
    const read = async (folder: string): Promise<api.KeyValue | undefined> =>
      (await store.reads.range(api.RangeRequest.create({ key: bytesOfKey((folder + prefix) as KeyString) }), { signal })).kvs[0];
    const limit = await read(LIMITS_FOLDER);
    const setting = limit && parseLimit(utf8Text(limit.value));
    // A member of an earlier release, or etcd, accepts any value.
    if (limit && !setting) this.#member.deps.logger.warn({ key: utf8Text(limit.key), error: LIMIT_FORM }, "ignored an invalid limit");
    if (limit === undefined || setting === undefined) return undefined;
    // A plain put or deletion of the limit's key leaves the other two behind.
    const [ceiling, separate] = [await read(CEILINGS_FOLDER), await read(SEPARATE_FOLDER)];
    return {
      setting,
      isSeparate: separate !== undefined && separate.modRevision >= limit.modRevision,
      ceiling: ceiling !== undefined && ceiling.modRevision >= limit.createRevision ? parseCeiling(utf8Text(ceiling.value)) : undefined,
      limitRevision: limit.modRevision,
      ceilingRevision: ceiling?.modRevision ?? 0,
    };
  }
}

function markUnread({ unread, unreadLengths }: Followed, prefix: KeyString): void {
  if (unread.size === 0) unreadLengths.clear();
  unread.set(prefix, (unread.get(prefix) ?? 0) + 1);
  unreadLengths.add(prefix.length);
}
