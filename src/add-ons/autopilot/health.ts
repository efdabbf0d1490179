/**
 * The leader's view of each member's health, from Raft's progress and from one probe per round.
 *
 * Durations are counted in rounds, not read from the clock. A leader that was paused for an hour
 * has therefore not seen the other members fail for an hour.
 */
import type { LogIndex, MemberId } from "../../base/ids.ts";
import type { PeerStatus } from "../../raft/index.ts";
import type { Health } from "../joining/leader/observation.ts";
import type { ProbeResult, Report } from "./probe.ts";

interface Tracked {
  deadMs: number;
  workingMs: number;
  readyMs: number;
  match: LogIndex;
  /** In the last round it was new, healing or receiving a snapshot. */
  isRecovering?: boolean;
  /** The newest result since the last round. */
  result: ProbeResult | undefined;
  report: Report | undefined;
}

export class HealthTracker {
  readonly #roundMs: number;
  readonly #members = new Map<MemberId, Tracked>();
  /**
   * The leader's last index one round ago, and two rounds ago. The commit index would not do: it
   * stands still when a majority stalls, and those members would then look caught up.
   */
  #lastIndexes: readonly [LogIndex, LogIndex];

  constructor(roundMs: number, lastIndex: LogIndex) {
    this.#roundMs = roundMs;
    this.#lastIndexes = [lastIndex, lastIndex];
  }

  onProbed(id: MemberId, result: ProbeResult): void {
    const member = this.#members.get(id);
    if (member === undefined) return;
    member.result = result;
    if (result !== "healing") member.report = result === "no-report" ? undefined : result;
  }

  /** `peers` are all members except the leader. */
  endRound(peers: readonly PeerStatus[], lastIndex: LogIndex): void {
    for (const id of this.#members.keys()) if (!peers.some((peer) => peer.id === id)) this.#members.delete(id);
    const judged = peers.map((peer) => ({ peer, member: this.#judge(peer) }));
    const voters = judged.filter(({ peer }) => !peer.learner);
    // Without a quorum the leader may be the one that is cut off.
    const hasQuorum = 2 * (1 + voters.filter(({ member }) => member.workingMs > 0).length) > 1 + voters.length;
    for (const { member } of judged) {
      if (member.workingMs > 0) member.deadMs = 0;
      else if (hasQuorum && member.isRecovering !== true) member.deadMs += this.#roundMs;
    }
    this.#lastIndexes = [lastIndex, this.#lastIndexes[0]];
  }

  /** A member that has this entry lags by less than two rounds. */
  get recentIndex(): LogIndex {
    return this.#lastIndexes[1];
  }

  /** Whether a member that has been dead has shown since then that it works or recovers. */
  isBack(id: MemberId, match: LogIndex): boolean {
    const member = this.#members.get(id);
    if (member === undefined) return false;
    // A restarted voter serves as soon as it has caught up, which may be before the next probe.
    const isHeard = member.result !== undefined || match > member.match;
    return member.isRecovering === true || (isHeard && match >= this.recentIndex);
  }

  of(id: MemberId): Health {
    const { deadMs = 0, workingMs = 0, readyMs = 0, report } = this.#members.get(id) ?? {};
    return { deadMs, workingMs, readyMs, runsAutopilot: report?.autopilot === true, priority: report?.priority };
  }

  #judge({ id, match, state }: PeerStatus): Tracked {
    const member: Tracked = this.#members.get(id) ?? { deadMs: 0, workingMs: 0, readyMs: 0, match, result: undefined, report: undefined };
    const isNew = !this.#members.has(id);
    this.#members.set(id, member);
    const { result } = member;
    const report = typeof result === "object" ? result : undefined;
    const hasLog = match >= this.#lastIndexes[0];
    const isWorking = result !== "healing" && (match > member.match || (result !== undefined && hasLog));
    // The report is up to a round old.
    const isReady = isWorking && hasLog && report?.canServe === true && report.appliedIndex >= this.#lastIndexes[1];
    member.workingMs = isWorking ? member.workingMs + this.#roundMs : 0;
    member.readyMs = isReady ? member.readyMs + this.#roundMs : 0;
    member.match = match;
    member.result = undefined;
    const receivesSnapshot = state === "snapshot" && result !== undefined && report?.slowDisk !== true;
    member.isRecovering = isNew || result === "healing" || receivesSnapshot;
    return member;
  }
}
