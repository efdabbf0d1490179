/**
 * Follows the limits that operators have stored (`base/prefix-limit.ts`), and meters their prefixes.
 * Without a limit it meters nothing. `services/limited-writes.ts` enforces them.
 */
import * as api from "../../api/index.ts";
import type { CancelSignal } from "../../base/async/slicer.ts";
import { bytesOfKey, type KeyString, keyStringOf, utf8Text } from "../../base/bytes/bytes.ts";
import { endOfPrefix } from "../../base/bytes/range-end.ts";
import type { Revision } from "../../base/ids.ts";
import { LIMIT_FORM, LIMITS_FOLDER, type PrefixLimit, parseLimit } from "../../base/prefix-limit.ts";
import type { MvccStore, PrefixMeter } from "../../mvcc/index.ts";
import type { Parts } from "../member/parts.ts";
import type { State } from "../state/state.ts";
import { Limit } from "./limit.ts";

export const LIMITS_RANGE: readonly [KeyString, KeyString] = [LIMITS_FOLDER as KeyString, endOfPrefix(LIMITS_FOLDER as KeyString)];

type LimitsParts = Parts<"shutdown" | "installer">;

/** The limits of one store. A snapshot from the leader replaces both. */
class Followed {
  readonly store: MvccStore;
  limits = new Map<PrefixMeter, Limit>();
  /** Counts the changes of the limits. Undefined while there is none. */
  folder: PrefixMeter | undefined;
  /** The folder's `writtenRows` when `limits` was read. */
  loadedRows = 0;
  checkedRevision: Revision = 0;
  /** Set while it loads or measures. */
  busySinceMs: number | undefined;

  constructor(store: MvccStore) {
    this.store = store;
  }

  get isLoaded(): boolean {
    return (this.folder?.writtenRows ?? 0) === this.loadedRows;
  }
}

export class PrefixLimits {
  readonly #member: LimitsParts;
  #followed: Followed;

  constructor(member: LimitsParts) {
    this.#member = member;
    this.#followed = new Followed(member.state.store);
  }

  /** False if the store has no limit. */
  get isActive(): boolean {
    return this.#followed.folder !== undefined || !this.#followed.isLoaded;
  }

  /** False until a changed limit has been read. */
  get isLoaded(): boolean {
    return this.#followed.isLoaded;
  }

  /** For how long it has been loading or measuring. Infinite if it is not. */
  get busyMs(): number {
    return this.#member.deps.clock.monotonicMs() - (this.#followed.busySinceMs ?? Number.NEGATIVE_INFINITY);
  }

  /** In key order. */
  get all(): Limit[] {
    return [...this.#followed.limits.values()];
  }

  /** Visits the limits that apply to the key, innermost first. */
  each(key: KeyString, visit: (limit: Limit) => void): void {
    const { store, limits } = this.#followed;
    for (let meter = store.meters.innermost(key); meter !== undefined; meter = meter.outer) {
      const limit = limits.get(meter);
      if (limit !== undefined) visit(limit);
    }
  }

  /** Call this whenever the store has changed. */
  check(): void {
    const { state, installer, deps } = this.#member;
    const { store } = state;
    if (installer.running) return;
    if (this.#followed.store !== store) this.#followed = new Followed(store);
    const followed = this.#followed;
    if (followed.folder === undefined && followed.checkedRevision !== store.revision && store.countNow(...LIMITS_RANGE) > 0)
      followed.loadedRows = -1;
    followed.checkedRevision = store.revision;
    if (followed.busySinceMs !== undefined || (followed.isLoaded && store.meters.isSettled)) return;
    followed.busySinceMs = deps.clock.monotonicMs();
    void this.#work(state, followed);
  }

  async #work(state: State, followed: Followed): Promise<void> {
    const member = this.#member;
    const signal: CancelSignal = {
      get aborted() {
        return member.shutdown.stopped !== undefined || member.state !== state;
      },
      reason: api.rpcError("canceled"),
    };
    const slicer = state.slicer(signal);
    try {
      while (!followed.isLoaded || !followed.store.meters.isSettled) {
        await (followed.isLoaded ? followed.store.meters.settleNext(slicer) : this.#load(state, followed, signal));
        if (slicer.due) await slicer.pause();
      }
      for (const limit of followed.limits.values()) limit.onSettled();
      followed.busySinceMs = undefined;
    } catch (error) {
      if (!signal.aborted && !member.installer.running) member.shutdown.onError(error);
      // If the installation fails, this store stays, and a walk may have ended halfway.
      else if (this.#followed === followed) this.#startOver(followed);
    }
  }

  #startOver({ store }: Followed): void {
    store.meters.choose([]);
    this.#followed = new Followed(store);
  }

  async #load(state: State, followed: Followed, signal: CancelSignal): Promise<void> {
    const { store } = followed;
    const slicer = state.slicer(signal);
    // Meters are chosen between requests, and a long one runs in slices.
    while (!store.isNewest(store.revision)) await slicer.pause();
    // The folder is metered before it is read, so that no change is missed.
    followed.folder ??= store.meters.choose([LIMITS_RANGE[0]])[0];
    const loadedRows = followed.folder?.writtenRows ?? 0;
    const stored = await this.#read(store, signal);
    while (!store.isNewest(store.revision)) await slicer.pause();
    const isEmpty = store.countNow(...LIMITS_RANGE) === 0;
    const previous = followed.limits;
    followed.limits = new Map();
    for (const meter of store.meters.choose(isEmpty ? [] : [LIMITS_RANGE[0], ...stored.keys()])) {
      const setting = stored.get(meter.prefix);
      if (setting !== undefined) followed.limits.set(meter, (previous.get(meter) ?? new Limit(meter)).set(setting));
    }
    if (isEmpty) followed.folder = undefined;
    followed.loadedRows = isEmpty ? 0 : loadedRows;
  }

  async #read(store: MvccStore, signal: CancelSignal): Promise<Map<KeyString, PrefixLimit>> {
    const stored = new Map<KeyString, PrefixLimit>();
    const [key, rangeEnd] = LIMITS_RANGE.map(bytesOfKey) as [Uint8Array, Uint8Array];
    for (const kv of (await store.reads.range(api.RangeRequest.create({ key, rangeEnd }), { signal })).kvs) {
      const limit = parseLimit(utf8Text(kv.value));
      // A member of an earlier release, or etcd, accepts any value.
      if (limit === undefined) this.#member.deps.logger.warn({ key: utf8Text(kv.key), error: LIMIT_FORM }, "ignored an invalid limit");
      else stored.set(keyStringOf(kv.key.subarray(LIMITS_FOLDER.length)), limit);
    }
    return stored;
  }
}
