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
import type { Clock } from "../../base/clock.ts";
import { unfakedTimer } from "../clock.ts";
import { type CallOptions, unlessAborted } from "../deadline.ts";
import { compare, type Op, op } from "../kv/txn.ts";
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
export const KEYS_MAX = 1024;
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

interface Versioned extends Stored {
  readonly version: number;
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
    const result = await this.#client
      .txn()
      .if(isStarving ? compare.value(key, "=", expected.value) : compare.modRevision(key, "=", expected?.modRevision ?? 0))
      .do(write)
      .else(op.get(key), ...(isStarving ? [touchOf(key)] : []))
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

  async #giveWay(touched: Versioned): Promise<void> {
    this.#losses = LOSSES_BEFORE_TOUCH;
    const limits = {
      commits: this.#turns.get(this.#name)?.commits ?? PAUSE_WRITES_MAX,
      longestMs: PAUSE_MAX_MS,
      signal: this.#options.signal,
    };
    this.#turns.delete(this.#name);
    this.#turns.set(this.#name, { commits: 0 });
    const [oldest] = this.#turns.keys();
    if (this.#turns.size > KEYS_MAX) this.#turns.delete(oldest as string);
    this.known = await giveWay(this.#client.clock, () => this.#client.get(this.#key, this.#options), touched, limits);
  }
}

/** Does nothing if the key does not exist. */
export function touchOf(key: string | Uint8Array): Op<never, never> {
  return op.txn({ if: [compare.version(key, ">", 0)], do: [{ ...op.put(key, ""), isTouch: true }] }) as Op<never, never>;
}

/**
 * Waits until the other clients have written and then stopped, or have had their share. Returns the
 * key's state at that time.
 * @param limits.commits this client's commits since its last pause
 * @param limits.longestMs the longest of the doubling pauses
 */
export async function giveWay(
  clock: Clock,
  read: () => Promise<Versioned | undefined>,
  touched: Versioned,
  limits: { readonly commits: number; readonly longestMs: number; readonly signal: AbortSignal | undefined },
): Promise<Versioned | undefined> {
  const writes = Math.min(PAUSE_WRITES_MAX, PAUSE_WRITES_MIN + 2 * limits.commits);
  let before = touched;
  for (let ms = PAUSE_FIRST_MS; ms <= Math.min(PAUSE_MAX_MS, limits.longestMs); ms *= 2) {
    await unlessAborted(new Promise<void>((resolve) => unfakedTimer(clock, ms, resolve)), limits.signal);
    const now = await read();
    if (now === undefined || now.version >= touched.version + writes) return now;
    if (now.version === before.version && !equalBytes(now.value, touched.value)) return now;
    before = now;
  }
  return before;
}
