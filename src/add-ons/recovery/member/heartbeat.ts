/**
 * Renews a member's lease: from a peer that has a later heartbeat, or else by writing the record.
 *
 * Invariant: only a member whose quorum was just confirmed writes a heartbeat, and only into a record
 * that names its cluster.
 *
 * Invariant: a stop never replaces the record of a later term, and only a full stop ends the lease.
 *
 * A leader that has lost its quorum cannot know whether it closes last, so it keeps the lease. It
 * records a stop only if it has changes that it has not seen in the backup. If no survivor has
 * them, a recovery then waits, even if another member has uploaded them. That stop names the term
 * that the leader led, and never replaces the record of a later term. A majority that still serves
 * removes it with its next heartbeat. That heartbeat may fail, so the newest survivor's note that
 * it closed earlier causes a wait even if that survivor has those changes. Only a `saved` stop
 * overrides the note. A follower or a restarted leader that closes without a quorum records no such
 * stop, because it cannot know that it has all writes.
 *
 * A member without a quorum records a `saved` stop only if all others have stopped since they last
 * started, none had applied more than it has, and the backup has all that it has applied. Members
 * acknowledge only applied writes, so the backup then has them all.
 */

import type { RecoveryState } from "../../../api/diagnostics.contract.ts";
import { settlesWithin } from "../../../base/async/waiting.ts";
import { hexId, type MemberId } from "../../../base/ids.ts";
import { placeOf } from "../../../config/backup-settings.ts";
import type { ServingMember } from "../../../server/wiring/add-ons.ts";
import { type Generation, isSameCluster } from "../protocol/generation.ts";
import { heartbeatStep } from "../protocol/heartbeat-step.ts";
import { assertSafeHeartbeat } from "../protocol/invariants.ts";
import { type ClusterRecord, hasFailover } from "../protocol/record.ts";
import { type RecordAccess, type RecoveryContext, readRecord, reasonOf } from "../replica/context.ts";
import type { RecordView } from "../replica/record-store.ts";
import { Lease, Stopwatch } from "./lease.ts";
import { type LeaseReport, PeerReports } from "./peer-reports.ts";
import { Permit } from "./permit.ts";
import { RecordContents } from "./record-contents.ts";
import { SharingProof } from "./sharing-proof.ts";

export interface Stop {
  readonly isSaved: boolean;
  /** Its term, if it closes without a quorum. That quorum may still serve elsewhere. */
  readonly leaderlessTerm?: number;
}

const INTERVAL_MS = 5000;
const BEATS_PER_FAILOVER_LEASE = 6;
const BEATS_PER_LEASE_MIN = 4;
/** In intervals: when a follower asks the leader, and when it writes the heartbeat itself. */
const ASK_AFTER = 1.25;
const WRITE_AFTER = 1.75;
/** A follower records the removal of a replica itself if its permit is this old. */
const REMOVE_AFTER_MS = 2500;
/** How long a heartbeat waits for the log to be applied. After that it leaves the list as it is. */
const CATCH_UP_MS = 500;
const UNSUPPORTED = "the bucket does not support conditional writes, or rejects overwrites; set --backup-record-url to one that does";
const NOT_NAMED = "the cluster record names another store";
export const CONFLICT = "another process has just written the cluster record";

export class Heartbeat {
  readonly lease: Lease = new Lease();
  readonly reports: PeerReports;
  readonly permit: Permit;
  /** Why the last attempt has not renewed the lease. */
  problem: string | undefined;
  readonly #context: RecoveryContext;
  readonly #access: RecordAccess;
  readonly #member: ServingMember;
  readonly #proof: SharingProof;
  readonly #contents: RecordContents;
  /** The bucket cannot swap the record, and no member relies on its lease. */
  isUnsupported = false;
  /** The urgent facts of this member's last heartbeat. */
  #written: string | undefined;
  /** The result of this member's last write, while it knows of no later one. */
  #ownView: RecordView | undefined;

  constructor(context: RecoveryContext, access: RecordAccess, member: ServingMember) {
    this.#context = context;
    this.#access = access;
    this.#member = member;
    this.#proof = new SharingProof(context);
    this.reports = new PeerReports(member, context.signal);
    this.#contents = new RecordContents(context, member, this);
    this.reports.listen((report, since) => this.#onReport(report, since));
    this.permit = new Permit(member, this.reports, this.lease);
  }

  /** During a deploy, the lease may come from a member whose setting is shorter. */
  get intervalMs(): number {
    const ownMs = this.#context.policy.failover ? this.#access.leaseMs / BEATS_PER_FAILOVER_LEASE : INTERVAL_MS;
    return Math.min(ownMs, (this.lease.beat?.leaseMs ?? Number.POSITIVE_INFINITY) / BEATS_PER_LEASE_MIN);
  }

  get failsOver(): boolean {
    return this.#context.policy.failover && !this.isUnsupported;
  }

  get takesOver(): boolean {
    return this.failsOver && !this.#context.policy.ephemeral;
  }

  /** Whether the member must not serve without a lease. */
  get enforces(): boolean {
    return this.failsOver && (this.#access.pausesWithoutBucket || !this.permit.isPromised);
  }

  get report(): LeaseReport {
    const { failsOver, takesOver, recordId, permit } = this;
    const ages = { syncedMs: permit.synced.ageMs, promisedMs: permit.promised.ageMs };
    return { enforces: this.#pauses, beat: this.lease.beat, recordId, failsOver, takesOver, contentId: this.#proof.id, ...ages };
  }

  /** Whether that member runs with failover, and has read the record of the last heartbeat. */
  isProven(id: MemberId): boolean {
    const { failsOver, contentId } = this.reports.of(id) ?? {};
    return failsOver === true && contentId !== undefined && contentId === this.lease.beat?.id;
  }

  get recordId(): string {
    return placeOf(this.#access.address);
  }

  get isDue(): boolean {
    if (!this.#member.consensus.driver.isLeader)
      return this.lease.ageMs >= ASK_AFTER * this.intervalMs || this.#mustWrite || this.#isProofDue;
    return this.lease.ageMs >= this.intervalMs || this.#awaitsUnlisted || this.#written !== this.#contents.urgentFacts(this.lease.beat?.id);
  }

  /** The leader has missed a heartbeat, so every member tries to write one. */
  get isOverdue(): boolean {
    return this.lease.ageMs > WRITE_AFTER * this.intervalMs;
  }

  get state(): Omit<RecoveryState, "generation"> {
    const { failoverMs, keyProblem, store } = this.#access;
    const { beat, isValid } = this.lease;
    const state = { problem: isValid ? undefined : this.problem, isUnsupported: this.isUnsupported, keepsVersions: store.keepsVersions };
    if (failoverMs === undefined) return { ...state, failover: "off" };
    // After a restart without the bucket, only the log is known.
    const listed = beat === undefined && this.permit.isPromised ? this.#member.state.inSync?.listed : beat?.inSync;
    if (listed?.includes(hexId(this.#member.memberId)) ?? beat?.failover === true) return { ...state, failover: "active" };
    const obstacle = listed === undefined ? this.#contents.agreement(beat?.id, undefined).obstacle : undefined;
    return {
      ...state,
      failover: "inactive",
      problem: keyProblem ?? state.problem ?? obstacle ?? "this replica is not listed as in sync yet",
    };
  }

  onMemberStarted(): void {
    this.#proof.startIndex = this.#member.state.appliedIndex;
    if (this.failsOver) this.#written = undefined;
  }

  /** This member has written that version for a takeover. */
  onClaimed(view: RecordView): void {
    this.#ownView = view;
  }

  /** Sets {@link problem} if it fails. `signal` ends the wait for a quorum, which a stop may lack. */
  async renew(signal: AbortSignal): Promise<void> {
    const { consensus, peers, state } = this.#member;
    const isRecent = (): boolean => !consensus.driver.isLeader && this.lease.ageMs < WRITE_AFTER * this.intervalMs && !this.#mustWrite;
    try {
      await this.reports.request([consensus.driver.leader]);
      if (isRecent() && this.#isProofDue) await this.#prove();
      // A leader with a list has current reports, and a dead replica must not delay its own
      // removal.
      const hasReports = consensus.driver.isLeader && this.failsOver && state.inSync !== undefined && this.lease.isValid;
      if (!isRecent() && !hasReports) await this.reports.request(peers.ids());
      this.problem = isRecent() ? undefined : await this.#write(signal);
    } catch (error) {
      this.problem = reasonOf(error);
    }
  }

  /**
   * After a full stop, a restore need not wait for the lease, unless members rely on it. False after
   * a conflict. @throws BucketError
   */
  async writeStop({ isSaved, leaderlessTerm }: Stop): Promise<boolean> {
    const view = await readRecord(this.#context, this.#access);
    const { record } = view;
    if (record === undefined || !isSameCluster(record.generation.cluster, this.#generation.cluster)) return true;
    const term = leaderlessTerm ?? this.#member.consensus.driver.term;
    if (record.term > term || !(await this.#access.store.isSupported())) return true;
    const isReliedOn = hasFailover(record) || this.failsOver || leaderlessTerm !== undefined;
    const stop = { term, leaseMs: isReliedOn ? record.leaseMs : 0, stop: isSaved ? "saved" : "unsaved", isReleased: undefined } as const;
    this.#ownView = await this.#access.store.swap(view, { ...record, ...this.#context.owner, ...this.#contents.position(record), ...stop });
    return this.#ownView !== undefined;
  }

  /** For the last replica, once no member serves. It needs its own `saved` stop in the record. */
  async release(signal: AbortSignal): Promise<void> {
    const view = this.#ownView;
    if (view?.record?.stop === "saved") await this.#access.store.swap(view, { ...view.record, isReleased: true }, signal);
  }

  get #generation(): Generation {
    return this.#context.local.generation as Generation;
  }

  get #pauses(): boolean {
    return this.failsOver && this.#access.pausesWithoutBucket;
  }

  /** The record is wrong about this member, or the leader has failed to record a removal. */
  get #mustWrite(): boolean {
    const { beat } = this.lease;
    if ((beat?.failover === true && !this.#pauses) || this.#proof.isOutdated) return true;
    if (!this.failsOver) return beat?.inSync !== undefined;
    const { state, consensus } = this.#member;
    // A leader without failover has no reason to remove the list soon.
    const leaderReport = this.reports.of(consensus.driver.leader);
    if (beat?.inSync !== undefined && leaderReport !== undefined && leaderReport.failsOver !== true) return true;
    return this.#awaitsUnlisted && state.inSync?.awaited !== undefined && !this.permit.synced.isWithin(REMOVE_AFTER_MS);
  }

  /** Only a heartbeat lets the leader stop waiting for a replica that it does not list. */
  get #awaitsUnlisted(): boolean {
    const list = this.#member.state.inSync;
    return this.failsOver && list !== undefined && this.lease.recordedIndex < list.index && list.awaited?.length !== list.listed.length;
  }

  get #isProofDue(): boolean {
    const id = this.lease.beat?.id;
    return this.failsOver && id !== undefined && this.#proof.isDue(id);
  }

  async #prove(): Promise<void> {
    this.#ownView = undefined;
    await this.#proof.read(this.#access);
    // A new leader has no time for the probe. Its first write repeats one that has failed.
    void Promise.allSettled([this.#access.store.isSupported()]);
  }

  #onReport({ beat, recordId }: LeaseReport, since: Stopwatch): void {
    if (beat === undefined || recordId !== this.recordId) return;
    // A member that writes another record keeps that one current.
    if (beat.id !== undefined && beat.id !== (this.#ownView?.record?.id ?? beat.id)) return;
    this.#proof.onHeard(beat.listIndex);
    // A removal from another record removes nothing from this one.
    const listIndex = beat.id === (this.#proof.id || beat.id) ? beat.listIndex : undefined;
    if (this.lease.extend({ ...beat, listIndex }, since)) this.#ownView = undefined;
  }

  /** A removal is urgent, and a slow bucket has no time for two requests. */
  async #read(): Promise<RecordView> {
    const view = this.#ownView;
    const isHurried = this.lease.recordedIndex < (this.#member.state.inSync?.index ?? 0) || this.isOverdue;
    if (isHurried && view?.record?.leaseMs === this.#access.leaseMs) return view;
    return this.failsOver ? this.#proof.read(this.#access) : readRecord(this.#context, this.#access);
  }

  /** Returns why it has not written the record. */
  async #write(signal: AbortSignal): Promise<string | undefined> {
    let written: RecordView | undefined;
    try {
      let result = await this.#replace(await this.#read(), signal);
      // The store's own check may have written the record just now, as at its first start.
      if (result === NOT_NAMED) result = (await this.#member.backup?.owner?.check()) ?? (await this.#replace(await this.#read(), signal));
      if (result === NOT_NAMED) return CONFLICT;
      if (typeof result === "string") return result;
      written = result;
      return undefined;
    } finally {
      this.#ownView = written;
    }
  }

  /** Returns the version that it wrote, the problem, or undefined if it had nothing to write. */
  async #replace(view: RecordView, signal: AbortSignal): Promise<RecordView | string | undefined> {
    const { local, owner } = this.#context;
    const { store, leaseMs } = this.#access;
    const step = heartbeatStep({ ...view, own: this.#generation, leaseMs });
    if (step.outcome !== "write") return step.outcome === "superseded" ? undefined : NOT_NAMED;
    const previous = view.record as ClusterRecord;
    if (!(await store.isSupported())) {
      this.isUnsupported = !hasFailover(previous);
      return UNSUPPORTED;
    }
    const isCaughtUp = await this.#confirmQuorum(signal);
    if (local.successor !== undefined) return undefined;
    const { listIndex, ...fields } = this.#contents.failoverFields(this.#proof.isOutdated ? undefined : previous, isCaughtUp);
    const beat = { leaseMs: step.leaseMs, ...fields, pair: this.#contents.pair(fields.id, previous, isCaughtUp) };
    const [facts, since] = [isCaughtUp ? this.#contents.urgentFacts(beat.id) : undefined, new Stopwatch(this.#member)];
    const next = { ...owner, ...beat, ...this.#contents.members(), ...this.#contents.position(previous), generation: step.generation };
    assertSafeHeartbeat(view, next);
    // A falling index would look like another record. A claim has the replaced cluster's index.
    const index = Math.max(next.index, previous.stop === undefined ? previous.index : 0, this.#proof.heardIndex);
    // Without failover, a heartbeat only protects against an operator's mistake. That is not worth a version every 5 s.
    const isSpared = !this.failsOver && store.keepsVersions === true && lastingText(previous) === lastingText(next);
    const written = isSpared ? view : await store.swap(view, { ...next, index, former: previous.former });
    if (written === undefined) return CONFLICT;
    this.lease.extend({ ...beat, listIndex, ageMs: 0 }, since);
    this.#written = facts;
    if (this.failsOver) this.#proof.onWritten(beat.id, index);
    local.learn(step.generation);
    return isSpared ? undefined : written;
  }

  /** Returns false if the list in this member's state may be older than the one just read. */
  async #confirmQuorum(signal: AbortSignal): Promise<boolean> {
    const { consensus, deps } = this.#member;
    const catchingUp = Promise.allSettled([this.failsOver && consensus.barrier.wait(signal)]);
    await consensus.barrier.confirm(signal);
    return (await settlesWithin(deps.clock, CATCH_UP_MS, catchingUp)) && (await catchingUp)[0].status === "fulfilled";
  }
}

/** All that an heir or a recovery relies on, apart from the position. */
function lastingText(record: ClusterRecord): string {
  const { generation, service, secrets, ephemeral, size, peerUrls, stop, offer } = record;
  return JSON.stringify([generation, service, secrets, ephemeral, size, peerUrls.toSorted(), hasFailover(record), stop, offer]);
}
