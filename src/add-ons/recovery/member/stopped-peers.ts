/**
 * Tracks which members are known to hold no lease. A member says so at the end of a graceful
 * shutdown, in the body of a probe. It can get another lease only after it has published itself
 * again.
 *
 * The last member marks the record as released if all others have said so since they last started,
 * and the backup has every committed write. It ignores a notice from a later term, or from before
 * the peer's last start. A stopped member passes no lease on. Replicas without data then restore
 * immediately. A member that restarts has no lease, so its heartbeat and their claim compete in one
 * compare-and-swap.
 */
import { pause } from "../../../base/async/waiting.ts";
import { utf8Bytes, utf8Text } from "../../../base/bytes/bytes.ts";
import type { LogIndex, MemberId } from "../../../base/ids.ts";
import { CallDeadline } from "../../../server/calls/call-deadline.ts";
import type { ServingMember } from "../../../server/wiring/add-ons.ts";

const STOPPED = "stopped";
const ANNOUNCE_MS = 500;
/** How long the last replica waits for the others to finish their requests. */
const WAIT_MS = 2000;
const POLL_MS = 20;

export class StoppedPeers {
  readonly #member: ServingMember;
  /** With the index that each had applied. */
  readonly #stopped = new Map<MemberId, LogIndex>();
  readonly #startedAfter = new Map<MemberId, LogIndex>();

  constructor(member: ServingMember) {
    this.#member = member;
  }

  get areAll(): boolean {
    return this.#others.length === 0;
  }

  /**
   * All others have stopped, and none had applied more than this member. A member acknowledges a
   * write only after applying it, so this member has every acknowledged write.
   */
  get leftNoLaterWrites(): boolean {
    return this.areAll && this.#stopped.values().every((index) => index <= this.#member.state.appliedIndex);
  }

  onProbe(from: MemberId, body: Uint8Array): void {
    const [word, term, appliedIndex] = utf8Text(body).split(" ");
    // This member would not know of the starts in a later term. A notice may arrive after a
    // restart.
    const isCurrent = Number(term) <= this.#member.consensus.driver.term && Number(appliedIndex) > (this.#startedAfter.get(from) ?? 0);
    if (word === STOPPED && isCurrent) this.#stopped.set(from, Number(appliedIndex));
    else this.#stopped.delete(from);
  }

  /** While the entry with its attributes is applied. */
  onStarted(started: MemberId): void {
    const { membership, appliedIndex } = this.#member.state;
    this.#stopped.delete(started);
    this.#startedAfter.set(started, appliedIndex);
    for (const known of [this.#stopped, this.#startedAfter])
      for (const id of known.keys()) if (membership.get(id) === undefined) known.delete(id);
  }

  async waitForConnected(): Promise<void> {
    const { peers, deps } = this.#member;
    for (let waitedMs = 0; waitedMs < WAIT_MS && this.#others.some((id) => peers.isConnected(id)); waitedMs += POLL_MS)
      await pause(deps.clock, POLL_MS, undefined);
  }

  /** This member must have stopped serving. */
  async announce(): Promise<void> {
    const { peers, deps, transport, consensus, state } = this.#member;
    const notice = utf8Bytes(`${STOPPED} ${consensus.driver.term} ${state.appliedIndex}`);
    const deadline = new CallDeadline(deps.clock, ANNOUNCE_MS, undefined);
    const send = async (id: MemberId): Promise<unknown> => transport.request(id, "autopilot", notice, { signal: deadline.signal });
    await Promise.allSettled(this.#others.filter((id) => peers.isConnected(id)).map(send));
    deadline.done();
  }

  /** The peers that may hold a lease. A member without a name has never started. */
  get #others(): MemberId[] {
    const { state, memberId } = this.#member;
    return state.membership.list().flatMap(({ id, name }) => (id === memberId || name === "" || this.#stopped.has(id) ? [] : id));
  }
}
