/**
 * A compare-and-swap that slow clients can win. A client on the leader would otherwise always
 * change a busy key before a follower's write arrives.
 *
 * A client that keeps losing touches the key: it writes a new revision with the same value. The
 * winner's next swap then fails although the value is the one that it expected, and it pauses. The
 * loser compares values instead of revisions, so that the touches of other losers do not stop it.
 *
 * Invariant: a write commits only if the key has the value that the write was computed from, and a
 * touch changes neither the value nor the lease. Clients that do not pause are therefore safe too.
 */
import { equalBytes, keyStringOf } from "../../base/bytes/bytes.ts";
import { unfakedTimer } from "../clock.ts";
import { type CallOptions, unlessAborted } from "../deadline.ts";
import { compare, type Op, op } from "../txn.ts";
import type { RecordClient } from "./records.ts";

const LOSSES_BEFORE_TOUCH = 2;
const PAUSE_FIRST_MS = 2;
/** The pauses double, so together they take twice as long. */
const PAUSE_MAX_MS = 256;
/**
 * A pause ends when other clients have written twice as often as this one since its last pause,
 * within these limits. A client that got little therefore returns sooner, which evens the shares.
 */
const PAUSE_WRITES_MIN = 2;
const PAUSE_WRITES_MAX = 64;
const KEYS_MAX = 1024;
/** An older guess could have the right value by chance, and cause a needless pause. */
const RECENT_MS = 50;

interface Turn {
  /** Since the last pause. */
  commits: number;
  last?: { readonly stored: Stored | undefined; readonly atMs: number };
}

/** For the keys on which a connection has paused most recently. */
const turnsByConnection = new WeakMap<object, Map<string, Turn>>();

export interface Stored {
  readonly value: Uint8Array;
  readonly modRevision: number;
}

/** The attempts to make one change. Each write must depend only on the value of `known`. */
export class FairSwap {
  /** The key's state as last seen or guessed. Undefined if it does not exist. */
  known: Stored | undefined;
  readonly #client: RecordClient;
  readonly #key: string;
  readonly #options: CallOptions;
  readonly #name: string;
  readonly #turns: Map<string, Turn>;
  #losses = 0;

  constructor(client: RecordClient, key: string, options: CallOptions) {
    this.#client = client;
    this.#key = key;
    this.#options = options;
    this.#name = keyStringOf(client.encodeKey(key));
    this.#turns = turnsByConnection.get(client.caller) ?? new Map();
    turnsByConnection.set(client.caller, this.#turns);
  }

  /** What the previous change of a contended key left. A swap from there sees every touch since. */
  get recent(): Stored | undefined {
    const last = this.#turns.get(this.#name)?.last;
    return last !== undefined && this.#client.clock.monotonicMs() - last.atMs < RECENT_MS ? last.stored : undefined;
  }

  remember(stored: Stored | undefined): void {
    const turn = this.#turns.get(this.#name);
    if (turn !== undefined) turn.last = { stored, atMs: this.#client.clock.monotonicMs() };
  }

  /** Returns the revision of the commit. After a conflict, it updates `known` and returns undefined. */
  async commit(write: Op<never, never>): Promise<number | undefined> {
    const [key, expected] = [this.#key, this.known];
    const isStarving = expected !== undefined && this.#losses >= LOSSES_BEFORE_TOUCH;
    const touch = op.txn({ if: [compare.version(key, ">", 0)], do: [{ ...op.put(key, ""), isTouch: true }] });
    const result = await this.#client
      .txn()
      .if(isStarving ? compare.value(key, "=", expected.value) : compare.modRevision(key, "=", expected?.modRevision ?? 0))
      .do(write)
      .else(op.get(key), ...(isStarving ? [touch as Op<never, never>] : []))
      .commit(this.#options);
    if (result.succeeded) {
      const turn = this.#turns.get(this.#name);
      if (turn !== undefined) turn.commits += 1;
      return result.revision;
    }
    const found = result.results[0];
    this.known = found;
    this.#losses += 1;
    if (found !== undefined && expected !== undefined && equalBytes(found.value, expected.value)) await this.#giveWay(found);
    return undefined;
  }

  /** Waits until the other clients have written and then stopped, or have had their share. */
  async #giveWay(touched: { readonly value: Uint8Array; readonly version: number }): Promise<void> {
    this.#losses = LOSSES_BEFORE_TOUCH;
    const writes = Math.min(PAUSE_WRITES_MAX, PAUSE_WRITES_MIN + 2 * (this.#turns.get(this.#name)?.commits ?? PAUSE_WRITES_MAX));
    this.#turns.delete(this.#name);
    this.#turns.set(this.#name, { commits: 0 });
    const [oldest] = this.#turns.keys();
    if (this.#turns.size > KEYS_MAX) this.#turns.delete(oldest as string);
    let before = touched;
    for (let ms = PAUSE_FIRST_MS; ms <= PAUSE_MAX_MS; ms *= 2) {
      await unlessAborted(new Promise<void>((resolve) => unfakedTimer(this.#client.clock, ms, resolve)), this.#options.signal);
      const now = await this.#client.get(this.#key, this.#options);
      this.known = now;
      if (now === undefined || now.version >= touched.version + writes) return;
      if (now.version === before.version && !equalBytes(now.value, touched.value)) return;
      before = now;
    }
  }
}
