/**
 * Brings a member out of quarantine (docs/internals/adr/0004-healing.md):
 * 1. The member requests that the leader reset its progress. The leader of term T appends a no-op
 *    entry F, the fence, and discards what it knew of the member's log. It counts the member in no
 *    quorum until the other voters alone have committed F. It rejects the request if they are not a
 *    quorum.
 * 2. The response carries T and F. The member enters term T, in which it can vote for no other
 *    member. It accepts messages only from that leader in that term: appends, heartbeats, and a
 *    snapshot at or after F. If the leader changes, the member repeats step 1.
 * 3. The member is healed once everything up to F is applied and durable. It durably removes the
 *    marker and becomes an ordinary member.
 *
 * Until then the member neither votes nor serves.
 *
 * Invariant: whatever the member has forgotten is harmless once the leader of term T has committed
 * the fence F without it:
 *
 * - A vote in a term greater than T. Each voter that acknowledged F was then in term T, and had not
 *   voted in a later term. Those voters are a majority without the member. Any majority that
 *   includes the forgotten vote also includes one of them. That voter votes only for a log that has
 *   F, and with it every entry committed before F.
 * - A vote in a term up to T. Term T already has its leader. A leader of an earlier term can commit
 *   nothing more, because a majority is in term T.
 * - Acknowledgements. Those that the leader counted before it appended F were true when they were
 *   sent. The entries that they committed precede F in the leader's log. A delayed acknowledgement
 *   has an index below F and is ignored. None went to a leader of a later term: its majority would
 *   have kept F from being committed.
 * - Entries that few other members have. If such an entry was committed, a majority had it. A
 *   majority elected the leader of T, so that leader has the entry.
 *
 * A crash during healing is safe too. The marker stays until the member is healed. A start that
 * finds it enters quarantine, whatever else is on disk, and repeats the request.
 */

import type { Clock, Timer } from "../../base/clock.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import { hexId, type LogIndex, type MemberId, type Term } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import type { Message } from "../../raft/index.ts";
import type { RaftDriver } from "../consensus/raft-driver.ts";
import { NEW_MEMBER } from "../directory/heal-marker.ts";

/** The error that clients of a quarantined member receive. */
export class HealingError extends EtcdError {
  constructor(reason?: string) {
    const text = reason === NEW_MEMBER ? reason : "this member lost part of its data and is being healed by the other members";
    super("healing", GrpcCode.Unavailable, `holdfast: ${text}`);
    this.name = "HealingError";
  }
}

export interface HealerOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  /** What was found at the start. */
  readonly reason: string;
  readonly electionMs: number;
  readonly driver: Pick<RaftDriver, "admit" | "healed" | "endQuarantine" | "status">;
  /** The members that may be the leader. */
  peers(): readonly MemberId[];
  /** The request `progress-reset`. */
  requestReset(to: MemberId, signal: AbortSignal): Promise<Uint8Array>;
  /** Notes durably that the member is healed. */
  finish(): Promise<void>;
  onHealed(): void;
  onFatal(error: Error): void;
}

const STEP_MS = 50;
const REPORT_MS = 10_000;
const ADVICE =
  "Healing needs a holdfast leader with a quorum of intact members. If a majority has lost its data, stop all members, " +
  "start an intact one with --force-new-cluster, and add the others again with empty data directories. " +
  "A member that was only copied or rolled back counts as intact for that; choose the one with the highest Raft index";

export class Healer {
  readonly #options: HealerOptions;
  readonly #abort = new AbortController();
  #timer: Timer | undefined;
  /** The presumed leader, and when its last message arrived. */
  #hint: { readonly from: MemberId; readonly term: Term; readonly atMs: number } | undefined;
  #admitted: { readonly leader: MemberId; readonly term: Term; readonly fence: LogIndex } | undefined;
  #requesting = false;
  #nextPeer = 0;
  #notBeforeMs = 0;
  #reportedMs = Number.NEGATIVE_INFINITY;
  #lastError: string | undefined;

  constructor(options: HealerOptions) {
    this.#options = options;
  }

  start(): void {
    // Joining is routine, and worth a warning only if it takes long.
    if (this.#options.reason === NEW_MEMBER) this.#reportedMs = this.#options.clock.monotonicMs();
    this.#step();
  }

  get error(): HealingError {
    return new HealingError(this.#options.reason);
  }

  stop(): void {
    this.#abort.abort(new HealingError());
    this.#timer?.cancel();
  }

  /** Observes every incoming Raft message to learn the leader. */
  onMessage(message: Message): void {
    if (message.type !== "heartbeat" && message.type !== "append-request" && message.type !== "snapshot") return;
    if (this.#hint !== undefined && message.term < this.#hint.term) return;
    this.#hint = { from: message.from, term: message.term, atMs: this.#options.clock.monotonicMs() };
  }

  #step(): void {
    if (this.#abort.signal.aborted) return;
    const { clock, driver } = this.#options;
    if (driver.healed) {
      this.#finish();
      return;
    }
    this.#timer = clock.timer(STEP_MS, () => this.#step());
    const now = clock.monotonicMs();
    const admitted = this.#admitted;
    const overtaken = admitted !== undefined && this.#hint !== undefined && this.#hint.term > admitted.term;
    if (admitted !== undefined && !overtaken && driver.status().leader === admitted.leader) {
      this.#report(now, { leader: hexId(admitted.leader), "applied-index": driver.status().applied, "healed-at-index": admitted.fence });
      return;
    }
    // The advice is drastic, so it is logged only after an attempt has failed.
    this.#report(now, this.#lastError === undefined ? {} : { error: this.#lastError, advice: ADVICE });
    if (!this.#requesting && now >= this.#notBeforeMs) this.#requestReset(now);
  }

  #requestReset(now: number): void {
    const { driver, electionMs, logger, clock } = this.#options;
    const to = this.#presumedLeader(now);
    if (to === undefined) return;
    this.#requesting = true;
    const timeout = new AbortController();
    const timer = clock.timer(2 * electionMs, () => timeout.abort(new Error("request timed out")));
    this.#options.requestReset(to, AbortSignal.any([timeout.signal, this.#abort.signal])).then(
      (body) => {
        timer.cancel();
        this.#requesting = false;
        if (this.#abort.signal.aborted) return;
        const admission = decodeAdmission(body);
        if (admission === undefined) {
          this.#lastError = `${hexId(to)}: the response has an unexpected length`;
          this.#notBeforeMs = clock.monotonicMs() + electionMs / 2;
          return;
        }
        const { term, fence } = admission;
        if (!driver.admit(to, term, fence)) return;
        this.#admitted = { leader: to, term, fence };
        logger.info({ leader: hexId(to), term, "healed-at-index": fence }, "the leader has started healing this member");
      },
      (error: unknown) => {
        timer.cancel();
        this.#requesting = false;
        this.#lastError = `${hexId(to)}: ${Error.isError(error) ? error.message : String(error)}`;
        this.#notBeforeMs = clock.monotonicMs() + electionMs / 2;
      },
    );
  }

  /** The recently seen leader, or else each peer round-robin. */
  #presumedLeader(now: number): MemberId | undefined {
    if (this.#hint !== undefined && now - this.#hint.atMs < 2 * this.#options.electionMs) return this.#hint.from;
    const peers = this.#options.peers();
    this.#nextPeer += 1;
    return peers[this.#nextPeer % Math.max(peers.length, 1)];
  }

  #finish(): void {
    const { driver, logger, finish, onHealed, onFatal } = this.#options;
    finish().then(
      () => {
        if (this.#abort.signal.aborted) return;
        if (!driver.healed) {
          this.#step();
          return;
        }
        // Another request may be in flight, and Raft accepts an admission only in quarantine.
        this.stop();
        driver.endQuarantine();
        logger.info({ "applied-index": driver.status().applied }, "this member is healed; it votes and serves again");
        onHealed();
      },
      (error: unknown) => {
        if (!this.#abort.signal.aborted) onFatal(Error.isError(error) ? error : new Error(String(error)));
      },
    );
  }

  #report(now: number, fields: Readonly<Record<string, unknown>>): void {
    if (now - this.#reportedMs < REPORT_MS) return;
    this.#reportedMs = now;
    this.#options.logger.warn({ reason: this.#options.reason, ...fields }, "waiting to be healed by the other members");
  }
}

const ADMISSION_BYTES = 16;

/** Term and fence, 8 bytes each, big-endian. */
export function encodeAdmission({ term, fence }: { term: Term; fence: LogIndex }): Uint8Array {
  const bytes = new Uint8Array(ADMISSION_BYTES);
  const view = new DataView(bytes.buffer);
  view.setBigUint64(0, BigInt(term));
  view.setBigUint64(8, BigInt(fence));
  return bytes;
}

function decodeAdmission(bytes: Uint8Array): { term: Term; fence: LogIndex } | undefined {
  if (bytes.byteLength !== ADMISSION_BYTES) return undefined;
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  return { term: Number(view.getBigUint64(0)), fence: Number(view.getBigUint64(8)) };
}

/** The leader cannot heal the requesting member now. */
export class HealRejectedError extends EtcdError {
  constructor(why: string) {
    super("heal-refused", GrpcCode.FailedPrecondition, `cannot heal the member now: ${why}`);
    this.name = "HealRejectedError";
  }
}
