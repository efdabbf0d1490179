/**
 * Leader election with the same key layout as etcd's recipe. Each candidate has a key
 * `name/<lease>` with its value, and the oldest candidate is the leader.
 */

import { addAbortListener } from "../../base/async/abort-listeners.ts";
import type { EtcdClient } from "../client.ts";
import { despiteOutages } from "../concurrency/outages.ts";
import { enlist, neverSettled, type ReplaceOptions } from "../concurrency/replacement.ts";
import type { Session, WaitOptions } from "../concurrency/session.ts";
import { type CallOptions, Deadline, linked } from "../deadline.ts";
import { canceledError } from "../errors.ts";
import { stringifiable } from "../ids.ts";
import { op, type TxnBuilder } from "../kv/txn.ts";
import { CALL_OPTIONS, SIGNAL_OPTION } from "../option-names.ts";
import type { KeyValue, ValueInput } from "../values/coding.ts";
import type { View } from "../watches/view.ts";
import { recordsOf } from "./candidate-records.ts";
import { type ClaimQueue, claim, isSessionKey, type LockClaim } from "./claim.ts";

/** The current leader and its latest value. */
export interface Leader<V = string> {
  readonly value: V;
  readonly key: string;
  /** The fencing token. It increases with each new leader and is constant within one leadership. */
  readonly token: number;
  /** The revision of the latest value. */
  readonly revision: number;
  readonly lease: bigint;
}

/** A leader election among sessions. Concurrent campaigns of one session run one after another. */
export class Election<V = string, K = string> {
  readonly name: string;
  readonly #session: Session<V, K>;

  /** Use `session.election(name)`. */
  constructor(session: Session<V, K>, name: string) {
    this.#session = session;
    this.name = name;
  }

  /**
   * Becomes a candidate and waits until elected. When a later campaign replaces this one, its
   * leadership is resigned. If it is still waiting, it is withdrawn and never settles.
   * @throws `canceled`, `deadline-exceeded`, `lease-lost`, LockLostError. The candidacy is then
   * withdrawn.
   */
  async campaign(value: ValueInput<V>, options?: WaitOptions & ReplaceOptions): Promise<Leadership<V, K>> {
    const { replace, ...wait } = options ?? {};
    const replaced = new AbortController();
    const forget = enlist(this.#session.client, "campaign", this.name, { replace }, () => replaced.abort());
    const { signal, done } = linked(wait.signal, replaced.signal);
    try {
      const leadership = await campaign(this.#session, this.name, value, { ...wait, signal });
      // If the request fails, the session's end removes the key.
      const resign = (): void => void leadership.resign().catch(() => undefined);
      whenAborted(replaced.signal, resign);
      whenAborted(leadership.signal, forget);
      return leadership;
    } catch (error) {
      forget();
      if (replaced.signal.aborted && wait.signal?.aborted !== true) return neverSettled();
      throw error;
    } finally {
      done();
    }
  }

  leader(options?: CallOptions): Promise<Leader<V> | undefined> {
    return leaderOf(this.#session.client, this.name, options);
  }

  /** See {@link observeLeader}. */
  observe(options?: { readonly signal?: AbortSignal | undefined }): AsyncGenerator<Leader<V>, void, undefined> {
    return observeLeader(this.#session.client, this.name, options);
  }
}

/** The leadership of an election, which lasts until it is resigned or lost. */
export class Leadership<V = string, K = string> {
  readonly #session: Session<V, K>;
  readonly #claim: LockClaim<V, K>;

  /** @internal Use `election.campaign()`. */
  constructor(session: Session<V, K>, won: LockClaim<V, K>) {
    this.#session = session;
    this.#claim = won;
  }

  get key(): string {
    return this.#claim.key;
  }

  /** The fencing token, which increases with each new leader: see `LockContext.token`. */
  get token(): number {
    return this.#claim.token;
  }

  /** Aborted before another candidate can become leader, and on resigning. */
  get signal(): AbortSignal {
    return this.#claim.signal;
  }

  /**
   * Milliseconds for which no other candidate can become leader, as far as this process knows. It
   * is 0 once the leadership is lost.
   */
  get safeForMs(): number {
    return this.signal.aborted ? 0 : this.#session.lease.safeForMs;
  }

  /**
   * A transaction that runs only while this leadership lasts, and otherwise rejects with
   * `LockLostError`.
   */
  txn(): TxnBuilder<V, K> {
    return this.#claim.txn();
  }

  /**
   * Publishes a new value to all observers.
   * @throws LockLostError
   */
  async proclaim(value: ValueInput<V>, options?: CallOptions): Promise<void> {
    const encoded = encodeValue(this.#session.client, value);
    await this.#claim
      .txn()
      .do(op.put(this.key, encoded as V, { lease: this.#session.lease.id }))
      .commit({ retry: "always", ...options });
  }

  /** Steps down. Returns false if the leadership was already lost. */
  resign(options?: WaitOptions): Promise<boolean> {
    return this.#claim.release(options);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.resign();
  }
}

/**
 * Like {@link Election.campaign}, but no other campaign can replace it. A candidate with an
 * `identity` is already recorded under that.
 */
export async function campaign<V, K>(
  session: Session<V, K>,
  name: string,
  value: ValueInput<V>,
  wait: WaitOptions,
  identity?: string,
): Promise<Leadership<V, K>> {
  const ahead = `${name}/`;
  const place = { key: ahead + session.suffix, ahead, isClaim: isSessionKey(ahead), value: encodeValue(session.client, value) };
  const records = identity === undefined ? recordsOf(name) : undefined;
  return new Leadership(session, await claim(session, { ...place, records }, wait));
}

function whenAborted(signal: AbortSignal, listener: () => void): void {
  if (signal.aborted) listener();
  else addAbortListener(signal, listener);
}

/** Encodes the value up front, so that later steps need no codec. */
function encodeValue<V, K>(client: EtcdClient<V, K>, value: ValueInput<V>): Uint8Array {
  return client.encodeValue(value);
}

function leaderFrom<V>(kv: KeyValue<V, string>): Leader<V> {
  return stringifiable({ value: kv.value, key: kv.key, token: kv.createRevision, revision: kv.modRevision, lease: kv.lease });
}

/** Returns the current leader, or undefined if there is none. */
export async function leaderOf<V, K>(client: EtcdClient<V, K>, name: string, options?: CallOptions): Promise<Leader<V> | undefined> {
  CALL_OPTIONS.check("leaderOf", options);
  const ahead = `${name}/`;
  const isCandidate = isSessionKey(ahead);
  // Read raw bytes, because other keys under the prefix may not be decodable.
  const keys = client.raw().withTextKeys();
  const oldestFirst = { prefix: true, sort: { by: "createRevision" } } as const;
  let { kvs } = await keys.range(ahead, { ...options, ...oldestFirst, limit: 1 });
  const [first] = kvs;
  if (first !== undefined && !isCandidate(first.key, first.lease)) ({ kvs } = await keys.range(ahead, { ...options, ...oldestFirst }));
  const leader = kvs.find((kv) => isCandidate(kv.key, kv.lease));
  return leader === undefined ? undefined : leaderFrom({ ...leader, value: client.decodeValue(leader.value) });
}

/**
 * Yields the current leader, if any, and then each new value and each new leader. It never yields
 * an older leader after a newer one. A slow consumer skips intermediate values but always gets the
 * latest. The iteration throws if the signal is aborted or the client is closed.
 */
export async function* observeLeader<V, K>(
  client: EtcdClient<V, K>,
  name: string,
  options: { readonly signal?: AbortSignal | undefined } = {},
): AsyncGenerator<Leader<V>, void, undefined> {
  SIGNAL_OPTION.check("observeLeader", options);
  for await (const kv of observeOldest(client, `${name}/`, isSessionKey(`${name}/`), options.signal)) yield leaderFrom(kv);
}

/** Like {@link observeLeader}, but yields the key-value of the oldest candidate under `prefix`. */
export async function* observeOldest<V, K>(
  client: EtcdClient<V, K>,
  prefix: string,
  isCandidate: ClaimQueue["isClaim"],
  signal: AbortSignal | undefined,
): AsyncGenerator<KeyValue<V, string>, void, undefined> {
  if (signal?.aborted === true) throw canceledError(signal);
  const opening = new Deadline(client.clock, 0, signal, client.failure);
  const view: View<V, string> = await despiteOutages(client.clock, opening.signal, async () => {
    const opened = client.withTextKeys().view(prefix, { signal });
    await opened.ready;
    return opened;
  }).finally(() => opening.done());
  // The iteration throws the reason, so the view need not warn of its end.
  void view.ended;
  let yieldedRevision = 0;
  const changed = (): KeyValue<V, string> | undefined => {
    const oldest = first(view, isCandidate);
    return oldest?.modRevision === yieldedRevision ? undefined : oldest;
  };
  try {
    for (;;) {
      const oldest = changed();
      if (oldest === undefined) await view.until(changed);
      else {
        yieldedRevision = oldest.modRevision;
        yield oldest;
      }
    }
  } finally {
    view.close();
  }
}

function first<V>(view: View<V, string>, isCandidate: ClaimQueue["isClaim"]): KeyValue<V, string> | undefined {
  let oldest: KeyValue<V, string> | undefined;
  for (const kv of view) {
    if (isCandidate(kv.key, kv.lease) && (oldest === undefined || kv.createRevision < oldest.createRevision)) oldest = kv;
  }
  return oldest;
}
