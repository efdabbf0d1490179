/**
 * Renews a member's lease: from a peer that has a later heartbeat, or else by writing the record.
 *
 * Invariant: only a member whose quorum was just confirmed writes a heartbeat.
 *
 * Invariant: a stop never replaces the record of a later term, and only a full stop ends the lease.
 */

import type { RecoveryState } from "../../../api/diagnostics.contract.ts";
import { EMPTY_BYTES, utf8Text } from "../../../base/bytes/bytes.ts";
import { EtcdError } from "../../../base/errors.ts";
import type { MemberId } from "../../../base/ids.ts";
import { CallDeadline } from "../../../server/calls/call-deadline.ts";
import type { ServingMember } from "../../../server/wiring/add-ons.ts";
import { listTimelines } from "../../continuous-backup/format/listing.ts";
import { historyIdentityOfTimeline } from "../../continuous-backup/format/names.ts";
import { hasPeers } from "../../joining/protocol.ts";
import { type Generation, isSameCluster, rankIn } from "../protocol/generation.ts";
import { heartbeatStep } from "../protocol/heartbeat-step.ts";
import { assertSafeHeartbeat } from "../protocol/invariants.ts";
import { adoptionValue, type ClusterRecord } from "../protocol/record.ts";
import { type RecordAccess, type RecoveryContext, readRecord, reasonOf } from "../replica/context.ts";
import { type Beat, Lease, Stopwatch } from "./lease.ts";

export interface LeaseReport {
  /** It serves only within a lease. */
  readonly enforces: boolean;
  readonly beat: Beat | undefined;
  /** See `Heartbeat.recordId`. Both other fields concern only that record. */
  readonly recordId: string;
}

export interface Stop {
  readonly isSaved: boolean;
  /** The term that it led until it lost its quorum, which may still serve. Absent at a full stop. */
  readonly ledTerm?: number;
}

const INTERVAL_MS = 5000;
const BEATS_PER_FAILOVER_LEASE = 6;
const BEATS_PER_LEASE_MIN = 4;
/** In intervals: when a follower asks the leader, and when it writes the heartbeat itself. */
const ASK_AFTER = 1.25;
const WRITE_AFTER = 1.75;
const UNSUPPORTED = "the bucket does not support conditional writes; set --backup-record-url to one that does";
export const CONFLICT = "another process has just written the cluster record";

export class Heartbeat {
  readonly lease: Lease = new Lease();
  /** Why the last attempt has not renewed the lease. */
  problem: string | undefined;
  readonly #context: RecoveryContext;
  readonly #access: RecordAccess;
  readonly #member: ServingMember;
  /** Whether each peer enforces the lease, by its last report. */
  readonly #enforcing = new Map<MemberId, boolean>();
  /** No record exists, and none can be written. */
  isUnsupported = false;
  /** The facts of this member's last heartbeat that must not wait for the next one. */
  #written: string | undefined;

  constructor(context: RecoveryContext, access: RecordAccess, member: ServingMember) {
    this.#context = context;
    this.#access = access;
    this.#member = member;
  }

  /** During a deploy, the lease may come from a member whose setting is shorter. */
  get intervalMs(): number {
    const ownMs = this.#context.policy.failover ? this.#access.leaseMs / BEATS_PER_FAILOVER_LEASE : INTERVAL_MS;
    return Math.min(ownMs, (this.lease.beat?.leaseMs ?? Number.POSITIVE_INFINITY) / BEATS_PER_LEASE_MIN);
  }

  get enforces(): boolean {
    return this.#context.policy.failover && !this.isUnsupported;
  }

  /** The record's place without the endpoint, which may differ between replicas. */
  get recordId(): string {
    const { address } = this.#access;
    return address.kind === "file" ? address.directory : `s3://${address.bucket}/${address.prefix}`;
  }

  get isDue(): boolean {
    if (!this.#member.consensus.driver.isLeader) return this.lease.ageMs >= ASK_AFTER * this.intervalMs || this.#contradictsRecord;
    return this.lease.ageMs >= this.intervalMs || this.#written !== this.#urgentFacts();
  }

  get state(): Omit<RecoveryState, "generation"> {
    const { failoverMs, keyProblem } = this.#access;
    const problem = this.lease.isValid ? undefined : this.problem;
    const isUnsupported = this.isUnsupported;
    if (failoverMs === undefined) return { failover: "off", problem, isUnsupported };
    if (this.lease.beat?.failover === true) return { failover: "active", problem };
    return {
      failover: "inactive",
      problem: keyProblem ?? problem ?? "not all members have confirmed that they run with it, and with the same record",
      isUnsupported,
    };
  }

  /** Sets {@link problem} if it fails. */
  async renew(): Promise<void> {
    const { consensus, peers } = this.#member;
    const isRecent = (): boolean =>
      !consensus.driver.isLeader && this.lease.ageMs < WRITE_AFTER * this.intervalMs && !this.#contradictsRecord;
    try {
      await this.#askPeers([consensus.driver.leader]);
      if (!isRecent()) await this.#askPeers(peers.ids());
      this.problem = isRecent() ? undefined : await this.#write();
    } catch (error) {
      this.problem = reasonOf(error);
    }
  }

  /** After a full stop, a restore need not wait for the lease, unless members rely on it. */
  async writeStop({ isSaved, ledTerm }: Stop): Promise<void> {
    const view = await readRecord(this.#context, this.#access);
    const { record } = view;
    if (record === undefined || !isSameCluster(record.generation.cluster, this.#generation.cluster)) return;
    const term = ledTerm ?? this.#member.consensus.driver.term;
    if (record.term > term || !(await this.#access.store.isSupported())) return;
    const leaseMs = record.failover || this.enforces || ledTerm !== undefined ? record.leaseMs : 0;
    await this.#access.store.swap(view, { ...record, ...this.#position(record), term, leaseMs, stop: isSaved ? "saved" : "unsaved" });
  }

  get #generation(): Generation {
    return this.#context.local.generation as Generation;
  }

  get #contradictsRecord(): boolean {
    return !this.enforces && this.lease.beat?.failover === true;
  }

  async #askPeers(ids: readonly MemberId[]): Promise<void> {
    const { transport, deps, config, state } = this.#member;
    const ask = async (id: MemberId): Promise<void> => {
      const [since, deadline] = [new Stopwatch(this.#member), new CallDeadline(deps.clock, config.electionMs, this.#context.signal)];
      try {
        const response = await transport.request(id, "autopilot", EMPTY_BYTES, { signal: deadline.signal });
        const report = JSON.parse(utf8Text(response)) as { readonly lease?: LeaseReport };
        const lease = report.lease?.recordId === this.recordId ? report.lease : undefined;
        this.#enforcing.set(id, lease?.enforces === true);
        if (lease?.beat !== undefined) this.lease.extend(lease.beat, since);
      } catch (error) {
        if (EtcdError.is(error) && error.reason === "unknown-method") this.#enforcing.set(id, false);
      } finally {
        deadline.done();
      }
    };
    await Promise.all(ids.filter((id) => transport.activeSince(id) !== undefined).map(ask));
    for (const id of this.#enforcing.keys()) if (state.membership.get(id) === undefined) this.#enforcing.delete(id);
  }

  /** Returns why it has not written the record. */
  async #write(): Promise<string | undefined> {
    const { local, owner, signal } = this.#context;
    const { store, leaseMs } = this.#access;
    const view = await readRecord(this.#context, this.#access);
    const { record } = view;
    const own = this.#generation;
    const step = heartbeatStep({ ...view, own, leaseMs, mayFollow: await this.#mayFollow(view) });
    if (step.outcome !== "write") return step.outcome === "wait" ? step.reason : undefined;
    if (!(await store.isSupported())) {
      this.isUnsupported = record === undefined;
      return UNSUPPORTED;
    }
    await this.#member.consensus.barrier.confirm(signal);
    if (local.successor !== undefined) return undefined;
    const previous = record !== undefined && isSameCluster(record.generation.cluster, own.cluster) ? record : undefined;
    const beat = { leaseMs: step.leaseMs, failover: this.#allEnforce(previous?.failover === true) };
    const [facts, since] = [this.#urgentFacts(), new Stopwatch(this.#member)];
    const next = { ...owner, ...beat, ...this.#members(), ...this.#position(previous), generation: step.generation };
    assertSafeHeartbeat(view, next);
    if ((await store.swap(view, next)) === undefined) return CONFLICT;
    this.lease.extend({ ...beat, ageMs: 0 }, since);
    this.#written = facts;
    local.learn(step.generation);
    return undefined;
  }

  /** See `HeartbeatFacts.mayFollow`. It lists the bucket only if the result matters. */
  async #mayFollow({ record, staleMs, foreign }: Awaited<ReturnType<typeof readRecord>>): Promise<boolean> {
    const own = this.#generation;
    if (record === undefined || foreign !== undefined || staleMs < record.leaseMs || rankIn(own, record.generation.cluster) >= 0)
      return false;
    const { timeline } = record;
    if (timeline === undefined || this.#access.adopt === adoptionValue(record)) return true;
    const { withArchive } = await import("../steps/backup-source.ts");
    const names = await withArchive(this.#context, ({ bucket, signal }) => listTimelines(bucket, signal));
    return !names.some((name) => name < timeline && own.cluster.endsWith(`-${historyIdentityOfTimeline(name)}`));
  }

  /** A member that has not reported to this one counts as it did in the previous heartbeat. */
  #allEnforce(didBefore: boolean): boolean {
    const { state, memberId } = this.#member;
    const started = state.membership.list().filter(({ id, name }) => id !== memberId && name !== "");
    return this.enforces && state.membership.formatLevel > 0 && started.every(({ id }) => this.#enforcing.get(id) ?? didBefore);
  }

  #members(): Pick<ClusterRecord, "size" | "peerUrls"> {
    const { peers, config } = this.#member;
    const urls = [...config.initialAdvertisePeerUrls, ...peers.ids().flatMap((id) => peers.urlsOf(id))];
    return { size: 1 + peers.ids().filter((id) => peers.isConnected(id)).length, peerUrls: hasPeers(this.#context.replica) ? urls : [] };
  }

  #position(previous: ClusterRecord | undefined): Pick<ClusterRecord, "term" | "index" | "revision" | "timeline" | "timeMs"> {
    const { consensus, state, backup, deps } = this.#member;
    const timeline = backup?.timeline ?? previous?.timeline;
    return {
      term: consensus.driver.term,
      index: state.appliedIndex,
      revision: state.store.revision,
      timeline,
      timeMs: deps.clock.wallMs(),
    };
  }

  #urgentFacts(): string {
    const { state, backup } = this.#member;
    return JSON.stringify([this.#members(), state.membership.formatLevel, backup?.timeline]);
  }
}
