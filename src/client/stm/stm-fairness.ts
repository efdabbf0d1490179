/**
 * Lets a slow client win an `stm` conflict, with the signal of `fair-swap.ts`. A call that keeps
 * losing to other connections touches the keys that they have changed. A connection that has been
 * winning then has a conflict on an unchanged value, and pauses its writes of that key.
 *
 * Invariant: this only delays commits and touches keys. Every commit keeps its conditions, so
 * isolation does not depend on it. Without a conflict it sends no request.
 */
import { equalBytes, type KeyString } from "../../base/bytes/bytes.ts";
import { TextMap } from "../../base/collections/text-map.ts";
import type { EtcdClient } from "../client.ts";
import { giveWay, KEYS_MAX, type Stored, touchOf } from "../concurrency/fair-swap.ts";
import { unlessAborted } from "../deadline.ts";

const LOSSES_BEFORE_TOUCH = 3;
/** For so long after a touch, one loss is enough for the next. */
const STARVING_MS = 1000;
/** Each touch is a nested transaction, which counts toward the server's limit on operations. */
const TOUCHES_MAX = 16;

/** A key that an attempt has read, and that it may touch. */
export interface Contested extends Stored {
  readonly name: KeyString;
  readonly key: Uint8Array;
}

/** A connection's share of one key, from its first conflict there. */
interface Share {
  /** The commits since `sinceMs`, the last touch or the end of the last pause. */
  commits: number;
  sinceMs: number;
  /** Of the last commit. */
  revision: number;
  touchedAtMs?: number;
  pause?: Promise<void> | undefined;
}

type RawClient = EtcdClient<Uint8Array, Uint8Array>;

const sharesByConnection = new WeakMap<object, TextMap<KeyString, Share>>();

/** The conflicts of one `stm` call. */
export class Fairness {
  readonly #client: Pick<EtcdClient, "raw" | "caller" | "clock">;
  readonly #signal: AbortSignal;
  readonly #shares: TextMap<KeyString, Share>;
  #losses = 0;

  constructor(client: Pick<EtcdClient, "raw" | "caller" | "clock">, signal: AbortSignal) {
    this.#client = client;
    this.#signal = signal;
    this.#shares = sharesByConnection.get(client.caller) ?? new TextMap();
    sharesByConnection.set(client.caller, this.#shares);
  }

  /** Undefined unless the connection has paused one of the keys. */
  pauseOf(written: Iterable<KeyString>): Promise<void> | undefined {
    for (const name of written) {
      const pause = this.#shares.get(name)?.pause;
      if (pause !== undefined) return unlessAborted(pause, this.#signal);
    }
    return undefined;
  }

  onCommit(written: Iterable<KeyString>, revision: number): void {
    for (const name of written) {
      const share = this.#shares.get(name);
      if (share === undefined) continue;
      share.commits += 1;
      share.revision = revision;
    }
  }

  /** Returns true if it has touched or paused, after which the call should retry without a backoff. */
  async onConflict(reads: readonly Contested[]): Promise<boolean> {
    // The retry locks settle conflicts within a connection.
    if (reads.length === 0 || reads.some(({ name, modRevision }) => (this.#shares.get(name)?.revision ?? 0) > modRevision)) return false;
    try {
      return await this.#settle(this.#client.raw(), reads);
    } catch {
      // The user may lack the permission to touch. The next attempt reports any other failure.
      return false;
    }
  }

  async #settle(client: RawClient, reads: readonly Contested[]): Promise<boolean> {
    const options = { signal: this.#signal };
    const keys = reads.map(({ key }) => key);
    const found = await client.getMany(keys, options);
    const nowMs = client.clock.monotonicMs();
    const lost: [Uint8Array, Share][] = [];
    for (const [at, { name, key, value, modRevision }] of reads.entries()) {
      const now = found[at];
      if (now === undefined || now.modRevision === modRevision) continue;
      const share = this.#shareOf(name, nowMs);
      if (share.revision > modRevision) return false;
      if (!equalBytes(now.value, value)) lost.push([key, share]);
      else if (share.commits > 0) {
        // A client that only reads the key never shows that it has finished, so time limits the pause too.
        const limits = { commits: share.commits, longestMs: 2 * (nowMs - share.sinceMs), signal: this.#signal };
        share.pause ??= this.#pause(
          share,
          giveWay(client.clock, () => client.get(key, options), now, limits),
        );
        await unlessAborted(share.pause, this.#signal);
        return true;
      }
    }
    if (lost.length === 0) return false;
    this.#losses += 1;
    const isStarving = lost.some(([, { touchedAtMs }]) => touchedAtMs !== undefined && nowMs - touchedAtMs < STARVING_MS);
    if (!isStarving && this.#losses < LOSSES_BEFORE_TOUCH) return false;
    for (const [, share] of lost) Object.assign(share, { commits: 0, sinceMs: nowMs, touchedAtMs: nowMs });
    const touches = lost.slice(0, TOUCHES_MAX).map(([key]) => touchOf(key));
    await client
      .txn()
      .do(...touches)
      .commit(options);
    return true;
  }

  /** Other calls wait for it too, so a failure only ends it. */
  async #pause(share: Share, waiting: Promise<unknown>): Promise<void> {
    await Promise.allSettled([waiting]);
    Object.assign(share, { commits: 0, sinceMs: this.#client.clock.monotonicMs(), pause: undefined });
  }

  #shareOf(name: KeyString, nowMs: number): Share {
    const share = this.#shares.get(name) ?? { commits: 0, sinceMs: nowMs, revision: 0 };
    this.#shares.delete(name);
    this.#shares.set(name, share);
    const [oldest] = this.#shares.keys();
    if (this.#shares.size > KEYS_MAX) this.#shares.delete(oldest as KeyString);
    return share;
  }
}
