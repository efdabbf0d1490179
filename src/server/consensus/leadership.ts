/** Tracks the current leader and transfers this member's leadership. */

import type { MemberRecord } from "../../api/member-change.ts";
import { abortError, rpcError } from "../../api/rpc-errors.ts";
import type { AnySignal } from "../../base/async/abort-listeners.ts";
import { LightAbort } from "../../base/async/light-abort.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import type { EtcdError } from "../../base/errors.ts";
import { hexId, type MemberId, NO_MEMBER } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import type { PeerTransport } from "../../net/peer/index.ts";
import type { RaftDriver } from "./raft-driver.ts";
import type { Candidate } from "./successor-choice.ts";

export interface LeadershipOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly memberId: MemberId;
  readonly driver: RaftDriver;
  readonly transport: Pick<PeerTransport, "activeSince">;
  readonly heartbeatMs: number;
  readonly electionMs: number;
  readonly requestTimeoutMs: number;
  voters(): readonly MemberRecord[];
  /** Why the member ended, once it has. */
  stopped(): EtcdError | undefined;
}

export class Leadership {
  readonly #options: LeadershipOptions;
  readonly #listeners = new Set<(leader: MemberId) => void>();
  #leader: MemberId = NO_MEMBER;
  #tenure = new LightAbort();
  #changedMs: number;
  #lostMs: number | undefined;

  constructor(options: LeadershipOptions) {
    this.#options = options;
    this.#changedMs = options.clock.monotonicMs();
  }

  /** NO_MEMBER when none is known. */
  get leader(): MemberId {
    return this.#leader;
  }

  /**
   * True without a leader, except during a failover. Followers drop a crashed leader immediately,
   * while etcd's keep it for an election timeout. Its clients reconnect in that time, and many of
   * them treat "no leader" as final.
   */
  get isLeaderless(): boolean {
    if (this.#leader !== NO_MEMBER) return false;
    const { clock, electionMs, memberId, transport } = this.#options;
    if (this.#lostMs === undefined || clock.monotonicMs() - this.#lostMs >= electionMs) return true;
    const voters = this.#options.voters();
    return 2 * voters.filter(({ id }) => id === memberId || transport.activeSince(id) !== undefined).length <= voters.length;
  }

  /** Aborted with "leader-changed" when {@link leader} changes next. */
  get tenure(): AnySignal {
    return this.#tenure;
  }

  /** Records the leader that Raft reports. Returns true if it changed. */
  follow(leader: MemberId): boolean {
    if (leader === this.#leader) return false;
    this.#leader = leader;
    const now = this.#options.clock.monotonicMs();
    if (leader === NO_MEMBER) this.#lostMs = now;
    else this.#changedMs = now;
    const ended = this.#tenure;
    this.#tenure = new LightAbort();
    ended.abort(rpcError("leader-changed"));
    return true;
  }

  /** Clears the leader when the member stops. */
  forget(): void {
    this.#leader = NO_MEMBER;
    this.#tenure.abort(this.#options.stopped());
  }

  /**
   * Calls `listener` with each new leader, but not when the leader is lost. Returns an unsubscribe
   * function.
   */
  onChanged(listener: (leader: MemberId) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  notifyListeners(): void {
    for (const listener of [...this.#listeners]) listener(this.#leader);
  }

  /**
   * Chooses etcd's timeout error for a request: leader failure, lost connection, or plain timeout.
   */
  timeoutError(startedMs: number): EtcdError {
    const { memberId, driver, transport, electionMs } = this.#options;
    const window = 2 * electionMs;
    if (this.#lostMs !== undefined && startedMs >= this.#lostMs - window && startedMs <= this.#changedMs) {
      return rpcError("timeout-leader-failure");
    }
    const connectedSinceThen = (member: MemberId): boolean => {
      const since = transport.activeSince(member);
      return since !== undefined && since <= startedMs;
    };
    if (driver.isLeader) {
      const voters = this.#options.voters();
      const connected = voters.filter(({ id }) => id === memberId || connectedSinceThen(id)).length;
      if (connected < Math.floor(voters.length / 2) + 1) return rpcError("timeout-connection-lost");
    } else if (this.#leader !== NO_MEMBER && !connectedSinceThen(this.#leader)) {
      return rpcError("timeout-connection-lost");
    }
    return rpcError("timeout");
  }

  /**
   * Resolves when `to` has led. `untilAborted`: gives up as soon as raft has (after an election
   * timeout) or `to` has gone, instead of waiting for the request timeout.
   * @throws leader-transfer-timeout, the signal's error, why the member ended
   */
  transfer(to: MemberId, options: { signal?: AbortSignal | undefined; untilAborted?: boolean } = {}): Promise<void> {
    const { clock, driver, heartbeatMs, requestTimeoutMs } = this.#options;
    let stopListening = (): void => undefined;
    return new Promise<void>((resolve, reject) => {
      const started = clock.monotonicMs();
      let timer: Timer | undefined;
      let hasLed = false;
      const check = (): void => {
        const stopped = this.#options.stopped();
        timer?.cancel();
        if (hasLed || this.#leader === to) resolve();
        else if (stopped !== undefined) reject(stopped);
        else if (options.signal?.aborted === true) reject(abortError(options.signal));
        else if (clock.monotonicMs() - started >= requestTimeoutMs) reject(rpcError("leader-transfer-timeout"));
        else if (options.untilAborted === true && this.#hasTransferFailed(to)) reject(rpcError("leader-transfer-timeout"));
        else timer = clock.timer(heartbeatMs, check);
      };
      // `to` may lead only between two checks.
      stopListening = this.onChanged((leader) => {
        hasLed ||= leader === to;
        // A closing member keeps the rest of the interval, to forward the writes that it has held.
        if (hasLed && options.untilAborted !== true) check();
      });
      driver.transferLeader(to);
      check();
    }).finally(() => stopListening());
  }

  #hasTransferFailed(to: MemberId): boolean {
    const { driver, transport } = this.#options;
    // A transferee that is closing too may depose this leader, and exit before it is elected.
    return driver.isLeader ? driver.status().transferee !== to : transport.activeSince(to) === undefined;
  }

  /**
   * The connected voters that could take over from this leader, sorted by how much of the log
   * they have fsynced, then by how long they have been connected.
   */
  successors(): Candidate[] {
    const { driver, transport, memberId } = this.#options;
    const candidates = driver.status().progress.flatMap(({ id, learner, match }) => {
      const since = id === memberId || learner ? undefined : transport.activeSince(id);
      return since === undefined ? [] : [{ id, match, since }];
    });
    return candidates.sort((a, b) => b.match - a.match || a.since - b.since);
  }

  /** Before a graceful shutdown. A failure only costs the other members an election timeout. */
  async tryTransfer(to: MemberId): Promise<void> {
    const { logger } = this.#options;
    try {
      await this.transfer(to, { untilAborted: true });
    } catch (error) {
      logger.warn({ error: String(error), transferee: hexId(to) }, "leadership transfer failed");
    }
  }
}
