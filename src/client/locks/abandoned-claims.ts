/**
 * Removes the claims that exited processes of this client's member have left in a lock or election.
 * A waiter watches only the claim directly ahead. An abandoned one may be further ahead, where it
 * blocks a waiter on another machine, or its process may exit during the wait.
 */
import { utf8Text } from "../../base/bytes/bytes.ts";
import { EtcdError } from "../../base/errors.ts";
import { despiteOutages } from "../concurrency/outages.ts";
import type { Session } from "../concurrency/session.ts";
import { pause } from "../deadline.ts";
import { compare, op } from "../kv/txn.ts";
import { hexLease, type KeyValue } from "../values/coding.ts";
import { holderIn } from "./candidate-records.ts";
import { holderInValue, isPredecessor, memberPart } from "./embedded-holder.ts";

/** Most waits end sooner, and then cost no further request. */
const CHECK_MS = 500;

type Stored = KeyValue<Uint8Array, Uint8Array>;

interface Suspect {
  readonly holder: string;
  /** The key that names the holder: a lock's claim, or a candidate's record. */
  readonly evidence: Stored;
  /** The claim of that candidate. */
  readonly candidate?: string;
}

export class AbandonedClaims<V, K> {
  readonly #session: Session<V, K>;
  readonly #holder: string;
  readonly #prefix: string;
  readonly #records: string | undefined;
  readonly #token: number;
  /** The earlier claims of the member's other clients. None can be added, so they are read once. */
  #suspects: Set<Suspect> | undefined;

  /** Covers the claims under `prefix` that are older than `token`. An election has `records`. */
  constructor(session: Session<V, K>, holder: string, prefix: string, records: string | undefined, token: number) {
    this.#session = session;
    this.#holder = holder;
    this.#prefix = prefix;
    this.#records = records;
    this.#token = token;
  }

  /** Returns false, and leaves the claim, if it is a candidate or its process may be running. */
  async removeLock(claim: Stored, signal: AbortSignal): Promise<boolean> {
    return this.#records === undefined && this.#remove({ holder: holderInValue(utf8Text(claim.value)), evidence: claim }, signal);
  }

  /** Returns whether claims remain that could be abandoned later. */
  async sweep(signal: AbortSignal): Promise<boolean> {
    try {
      this.#suspects ??= await this.#readSuspects(signal);
      for (const suspect of this.#suspects) if (await this.#remove(suspect, signal)) this.#suspects.delete(suspect);
      return this.#suspects.size > 0;
    } catch (error) {
      // The wait has ended, or this user may not access the claims. They expire with their leases.
      if (!EtcdError.is(error)) throw error;
      return false;
    }
  }

  /** Sweeps periodically, until the returned function is called. */
  keepSweeping(): () => void {
    const { clock } = this.#session.client;
    let stop: AbortController | undefined;
    const run = async (signal: AbortSignal): Promise<void> => {
      while (!signal.aborted && (await this.sweep(signal))) await pause(clock, CHECK_MS, signal).catch(() => undefined);
    };
    const timer = clock.timer(CHECK_MS, () => {
      stop = new AbortController();
      void run(stop.signal);
    });
    return () => {
      timer.cancel();
      stop?.abort();
    };
  }

  async #remove({ holder, evidence, candidate }: Suspect, signal: AbortSignal): Promise<boolean> {
    const { client, raw } = this.#session;
    if (!isPredecessor(client, holder)) return false;
    const removal = raw
      .txn()
      .if(compare.modRevision(evidence.key, "=", evidence.modRevision))
      .do(op.delete(evidence.key, { prefix: false }), ...(candidate === undefined ? [] : [op.delete(candidate)]));
    await despiteOutages(raw.clock, signal, () => removal.commit({ signal }));
    return true;
  }

  async #readSuspects(signal: AbortSignal): Promise<Set<Suspect>> {
    const { raw } = this.#session;
    const records = this.#records;
    const earlier = { prefix: true, maxCreateRevision: this.#token - 1, signal };
    const { kvs } = await despiteOutages(raw.clock, signal, () => raw.range(records ?? this.#prefix, earlier));
    const suspectOf = (evidence: Stored): Suspect =>
      records === undefined
        ? { holder: holderInValue(utf8Text(evidence.value)), evidence }
        : { holder: holderIn(records, utf8Text(evidence.key)), evidence, candidate: this.#prefix + hexLease(evidence.lease) };
    const isSibling = (holder: string): boolean => holder !== this.#holder && holder.startsWith(memberPart(this.#holder));
    return new Set(kvs.map(suspectOf).filter(({ holder, evidence }) => evidence.lease !== 0n && isSibling(holder)));
  }
}
