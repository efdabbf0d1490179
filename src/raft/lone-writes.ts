/**
 * Two short cuts for a write that comes to an idle leader, where the leader and one follower are a quorum. Both end with the term.
 *
 * - Sparing: only that follower gets the entry at once. The others get it with the next ones, and share a sync with those.
 * - Vouching: the leader tells the follower that proposed the entry when it is durable at the leader. The follower then answers its caller as soon as it has it too, without the way
 *   to the leader and back.
 */
import type { LogIndex, MemberId } from "../base/ids.ts";
import type { RaftLog } from "./log.ts";
import type { Progress } from "./tracker/progress.ts";

export class LoneWrites {
  /** Leader: it hears of nothing until its own append is durable, so that it is in every quorum that it learns of. Nobody is spared otherwise. */
  syncsInline = false;
  /** The leader of this term has vouched for the entries up to here: to anybody if it is this member, else to this member. */
  vouched: LogIndex = 0;

  readonly #log: RaftLog;
  readonly #decidesWith: (peer: MemberId) => boolean;
  /** Gets the newest entries before all others. */
  #soleFollower: Progress | undefined;
  /** Was the first to have what went to all. */
  #quickest: Progress | undefined;
  /** Has proposed to the idle leader, and up to where. */
  #waitingProposer: Progress | undefined;
  #waitedFor: LogIndex = 0;

  /** @param decidesWith the leader and that member are a quorum, and no entry in the log changes that */
  constructor(log: RaftLog, decidesWith: (peer: MemberId) => boolean) {
    this.#log = log;
    this.#decidesWith = decidesWith;
  }

  reset(): void {
    this.vouched = 0;
    this.#soleFollower = undefined;
    this.#quickest = undefined;
    this.#waitingProposer = undefined;
  }

  /** The idle leader has appended an entry of its own. */
  proposedHere(): void {
    const quickest = this.#quickest;
    if (this.syncsInline && quickest !== undefined && this.#decidesWith(quickest.id)) this.#soleFollower = quickest;
  }

  /** The idle leader has appended what `peer` proposed. */
  proposedBy(peer: Progress): void {
    if (!this.#decidesWith(peer.id)) return;
    this.#waitingProposer = peer;
    this.#waitedFor = this.#log.last;
    if (this.syncsInline) this.#soleFollower = peer;
  }

  /** The acknowledgement of `peer` has moved the commit index. */
  committedBy(peer: Progress): void {
    if (this.#soleFollower === undefined) this.#quickest = peer;
  }

  /** It is found out anew after each heartbeat. */
  forgetQuickest(): void {
    this.#quickest = undefined;
  }

  /** Another entry follows, or the sole follower does not answer. */
  spareNobody(): void {
    this.#soleFollower = undefined;
  }

  /** Only where nobody waits for the entries. */
  spares(peer: Progress): boolean {
    const sole = this.#soleFollower;
    if (sole?.state !== "replicate" || peer === sole) return false;
    return peer.unread && peer.state === "replicate" && !peer.appendDue;
  }

  /**
   * More is durable at the leader. Returns the follower that is to be told of {@link vouched}, if there is one. Reads wait for those entries from now on, which is why a leader
   * that has more to do does not vouch.
   */
  vouch(): Progress | undefined {
    const log = this.#log;
    const peer = this.#waitingProposer;
    const index = this.#waitedFor;
    if (peer === undefined || log.durable < index) return undefined;
    this.#waitingProposer = undefined;
    if (index <= log.committed || index < log.last) return undefined;
    if (!peer.countsItself || peer.state !== "replicate" || !this.#decidesWith(peer.id)) return undefined;
    this.vouched = index;
    peer.vouched = index;
    return peer;
  }
}
