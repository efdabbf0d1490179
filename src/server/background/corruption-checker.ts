/**
 * Compares the members' data hashes (docs/reference/semantics.md): at startup, periodically on the
 * leader, and on the leader after compactions. A mismatch raises the CORRUPT alarm for that member,
 * which blocks writes until an operator intervenes.
 *
 * A mismatch must be seen twice. As in etcd, the hash of a revision in a store without keys changes
 * when that revision is compacted, and members compact at different times.
 *
 * Invariant: a check is logged as passed only if it compared hashes and no request timed out.
 */

import * as api from "../../api/index.ts";
import { addAbortListener, removeAbortListener } from "../../base/async/abort-listeners.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import { hexId, type MemberId, NO_MEMBER, type Revision } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import type { RevisionHash } from "../../mvcc/index.ts";

/** A hash, and the revision that its member was at when it gave it. */
export interface MemberHash extends RevisionHash {
  readonly revision: Revision;
}

export interface CorruptionCheckerOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly memberId: MemberId;
  /** Interval of the full check. 0 disables it. */
  readonly periodicMs: number;
  /** Interval of the compaction hash check. 0 disables it. */
  readonly compactionsMs: number;
  readonly requestTimeoutMs: number;
  isLeader(): boolean;
  /** The other members, learners included. */
  peers(): readonly MemberId[];
  /** This member's hash. 0 means the current revision. */
  hashAt(revision: Revision): Promise<MemberHash>;
  hasKeys(): boolean;
  storeBytes(): number;
  /** Newest last. */
  compactionHashes(): readonly RevisionHash[];
  /**
   * Resolves when this member has applied everything that any member had applied before the call.
   */
  caughtUp(signal: AbortSignal): Promise<void>;
  requestHash(to: MemberId, body: Uint8Array, signal: AbortSignal): Promise<Uint8Array>;
  /** `NO_MEMBER` means that there is no majority to decide whose data is right. */
  raiseAlarm(member: MemberId): void;
}

/** This member's data is not what the others have. It must not serve. */
export class InconsistentDataError extends EtcdError {
  constructor(member: MemberId) {
    super("inconsistent-data", GrpcCode.DataLoss, `${hexId(member)} found data inconsistency with peers`);
    this.name = "InconsistentDataError";
  }
}

const UNDECIDED_ROUNDS_MAX = 3;
/** Added to the request timeout: a minute per GiB, several times what a busy peer needs. */
const HASH_MS_PER_BYTE = 60_000 / 2 ** 30;

interface PeerHashes {
  readonly hashes: ReadonlyMap<MemberId, MemberHash>;
  readonly hasTimedOut: boolean;
}

export class CorruptionChecker {
  readonly #options: CorruptionCheckerOptions;
  readonly #stop = new AbortController();
  readonly #timers = new Set<Timer>();
  /** Compactions up to this revision were found equal everywhere. */
  #comparedUpTo: Revision = 0;
  /** The result of the last round with a mismatch. The next round must confirm it. */
  #verdict = "";
  /** Rounds in a row that ended with different hashes and no majority for one. */
  #undecidedRounds = 0;

  constructor(options: CorruptionCheckerOptions) {
    this.#options = options;
  }

  start(): void {
    const { periodicMs, compactionsMs } = this.#options;
    if (periodicMs > 0) this.#every(periodicMs, () => this.compareAll());
    if (compactionsMs > 0) this.#every(compactionsMs, () => this.compareCompactions());
  }

  stop(): void {
    this.#stop.abort(new EtcdError("stopped", GrpcCode.Canceled, "the member is stopping"));
    for (const timer of this.#timers) timer.cancel();
  }

  /**
   * The initial corruption check. As in etcd, the member starts unless a peer reports a different
   * hash, because the first member of a restarting cluster has no peer to compare with.
   * @throws InconsistentDataError
   */
  async checkBeforeServing(): Promise<void> {
    const { logger, memberId } = this.#options;
    logger.info({ "local-member-id": hexId(memberId) }, "starting initial corruption check");
    // The hash of a store without keys proves nothing: see above.
    if (this.#options.hasKeys() && !(await this.#compareWithPeers())) return;
    logger.info({ "local-member-id": hexId(memberId) }, "initial corruption checking passed; no corruption");
  }

  /** False if the comparison is incomplete. */
  async #compareWithPeers(): Promise<boolean> {
    const { logger, memberId } = this.#options;
    const own = await this.#options.hashAt(0);
    let matches = 0;
    let mismatches = 0;
    const { hashes, hasTimedOut } = await this.#hashesOfPeers(own.hashRevision);
    for (const [peer, hash] of hashes) {
      if (hash.hash === own.hash) {
        matches += 1;
        continue;
      }
      const fields = this.#fields(peer, own, hash);
      if (hash.compactRevision === own.compactRevision) {
        mismatches += 1;
        logger.warn(fields, "found different hash values from remote peer");
      } else logger.warn(fields, "found different compact revision values from remote peer");
    }
    if (mismatches > 0) throw new InconsistentDataError(memberId);
    if (matches > 0 && !hasTimedOut) return true;
    const outcome = hasTimedOut
      ? "did not finish, because a peer timed out"
      : "compared no hashes, because no peer returned a comparable one";
    logger.warn(
      { "local-member-id": hexId(memberId), "requested-revision": own.hashRevision },
      `initial corruption check ${outcome}; once the cluster is up, compare the members with "endpoint hashkv --cluster"`,
    );
    return false;
  }

  /** The full check. A mismatch counts only if a second pass confirms it. */
  async compareAll(): Promise<void> {
    const { logger, memberId } = this.#options;
    const suspect = await this.#findSuspect();
    if (suspect === undefined || (await this.#findSuspect()) !== suspect) return;
    logger.error({ "local-member-id": hexId(memberId), "member-id": hexId(suspect) }, "found data inconsistency between members");
    this.#options.raiseAlarm(suspect);
  }

  async #findSuspect(): Promise<MemberId | undefined> {
    const before = await this.#options.hashAt(0);
    const { hashes: peers } = await this.#hashesOfPeers(before.hashRevision);
    // Whatever a peer had applied when it responded is then applied here.
    await this.#withDeadline(0, (signal) => this.#options.caughtUp(signal));
    const after = await this.#options.hashAt(0);
    const suspect = this.#suspect(before, after, peers);
    if (suspect !== undefined) return suspect;
    const { logger } = this.#options;
    const all = this.#options.peers();
    const unchecked = all.filter((peer) => peers.get(peer)?.compactRevision !== before.compactRevision);
    const fields = { "number-of-peers-checked": all.length - unchecked.length };
    if (unchecked.length === 0) logger.info(fields, "finished peer corruption check");
    else
      logger.warn(
        { ...fields, "member-ids": unchecked.map(hexId) },
        "peer corruption check is incomplete: some members returned no comparable hash",
      );
    return undefined;
  }

  #suspect(before: MemberHash, after: MemberHash, peers: ReadonlyMap<MemberId, MemberHash>): MemberId | undefined {
    if (before.hash !== after.hash && before.hashRevision === after.hashRevision && before.compactRevision === after.compactRevision) {
      return this.#options.memberId;
    }
    for (const [peer, hash] of peers) {
      const isAhead = hash.revision > after.revision || hash.compactRevision > after.compactRevision;
      if (isAhead || (hash.compactRevision === before.compactRevision && hash.hash !== before.hash)) return peer;
    }
    return undefined;
  }

  /**
   * Compares what the members computed when they compacted, newest first, until all agree on one.
   */
  async compareCompactions(): Promise<void> {
    const { logger, memberId } = this.#options;
    const own = this.#options.compactionHashes().filter((hash) => hash.hashRevision > this.#comparedUpTo);
    for (const hash of own.reverse()) {
      const { hashes: peers } = await this.#hashesOfPeers(hash.hashRevision);
      const comparable = [...peers].filter(([, other]) => other.compactRevision === hash.compactRevision);
      const hashes = new Map<number, MemberId[]>([[hash.hash, [memberId]]]);
      for (const [peer, other] of comparable) hashes.getOrInsert(other.hash, []).push(peer);
      const areAll = comparable.length === this.#options.peers().length;
      if (hashes.size > 1) {
        this.#judge(hash, hashes, areAll);
        return;
      }
      if (areAll) {
        logger.info({ revision: hash.hashRevision, "compact-revision": hash.compactRevision }, "finished compaction hash check");
        this.#comparedUpTo = hash.hashRevision;
        return;
      }
    }
  }

  /**
   * The majority's hash is taken as correct. Without a majority, members that have not compacted
   * yet get a few more rounds.
   */
  #judge(own: RevisionHash, hashes: ReadonlyMap<number, readonly MemberId[]>, areAll: boolean): void {
    const members = this.#options.peers().length + 1;
    const majority = hashes.values().find((some) => some.length > members / 2);
    this.#undecidedRounds += 1;
    if (majority === undefined && !areAll && this.#undecidedRounds < UNDECIDED_ROUNDS_MAX) return;
    this.#undecidedRounds = 0;
    // A member that has not heard of the compaction yet may give another hash, when there is no key
    // left: see above.
    const verdict = `${own.hashRevision} ${[...hashes].map(([hash, some]) => `${hash} ${some.join()}`).sort()}`;
    const isConfirmed = verdict === this.#verdict;
    this.#verdict = verdict;
    if (!isConfirmed) return;
    const wrong = majority === undefined ? [NO_MEMBER] : [...hashes.values()].filter((some) => some !== majority).flat();
    this.#options.logger.error(
      { revision: own.hashRevision, "compact-revision": own.compactRevision, "member-ids": wrong.map(hexId) },
      majority === undefined ? "found different compaction hashes, and no majority for one" : "found different compaction hashes",
    );
    // The next round repeats this, in case the alarm could not be raised.
    for (const member of wrong) this.#options.raiseAlarm(member);
  }

  /** The hashes of the peers that respond. The others are logged. */
  async #hashesOfPeers(revision: Revision): Promise<PeerHashes> {
    const hashMs = Math.floor(this.#options.storeBytes() * HASH_MS_PER_BYTE);
    let hasTimedOut = false;
    const body = api.HashKVRequest.encode(api.HashKVRequest.create({ revision }));
    const hashes = new Map<MemberId, MemberHash>();
    // One at a time, as in etcd: an etcd member applies no write while it hashes its database.
    for (const peer of this.#options.peers()) {
      try {
        const response = api.HashKVResponse.decode(
          await this.#withDeadline(hashMs, (signal) => this.#options.requestHash(peer, body, signal)),
        );
        const { hash, compactRevision, hashRevision } = response;
        hashes.set(peer, { hash, compactRevision, hashRevision, revision: response.header?.revision ?? 0 });
      } catch (error) {
        if (this.#stop.signal.aborted) throw error;
        hasTimedOut ||= EtcdError.is(error) && error.reason === "timeout";
        this.#options.logger.warn(
          { "remote-peer-id": hexId(peer), "requested-revision": revision, error: String(error) },
          "failed to get the hash of a peer",
        );
      }
    }
    return { hashes, hasTimedOut };
  }

  async #withDeadline<Result>(extraMs: number, work: (signal: AbortSignal) => Promise<Result>): Promise<Result> {
    const controller = new AbortController();
    const onStop = (): void => controller.abort(this.#stop.signal.reason);
    if (this.#stop.signal.aborted) onStop();
    addAbortListener(this.#stop.signal, onStop);
    const { clock, requestTimeoutMs } = this.#options;
    const timer = clock.timer(requestTimeoutMs + extraMs, () =>
      controller.abort(new EtcdError("timeout", GrpcCode.DeadlineExceeded, "request timed out")),
    );
    try {
      return await work(controller.signal);
    } finally {
      timer.cancel();
      removeAbortListener(this.#stop.signal, onStop);
    }
  }

  /** Runs `check` periodically on the leader. Rounds never overlap. */
  #every(ms: number, check: () => Promise<void>): void {
    const timer = this.#options.clock.timer(ms, () => {
      this.#timers.delete(timer);
      const round = this.#options.isLeader() ? check() : Promise.resolve();
      round
        .catch((error: unknown) => {
          if (!this.#stop.signal.aborted) this.#options.logger.warn({ error: String(error) }, "failed to compare the data of the members");
        })
        .finally(() => {
          if (!this.#stop.signal.aborted) this.#every(ms, check);
        });
    });
    this.#timers.add(timer);
  }

  #fields(peer: MemberId, own: MemberHash, other: MemberHash): Record<string, unknown> {
    return {
      "local-member-id": hexId(this.#options.memberId),
      "local-member-revision": own.revision,
      "local-member-compact-revision": own.compactRevision,
      "local-member-hash": own.hash,
      "remote-peer-id": hexId(peer),
      "remote-peer-revision": other.revision,
      "remote-peer-compact-revision": other.compactRevision,
      "remote-peer-hash": other.hash,
    };
  }
}
