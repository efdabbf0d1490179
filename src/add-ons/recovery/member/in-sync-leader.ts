/**
 * Maintains the list of in-sync replicas on the leader, for one term. In each round the leader
 * notes the log index of all acknowledged writes, and compares the replicas with the earlier
 * rounds. It then updates the list, and its permit to acknowledge writes.
 */
import * as api from "../../../api/index.ts";
import { hexId, type LogIndex, type MemberId, NO_MEMBER, type Term } from "../../../base/ids.ts";
import { raftRequest } from "../../../server/consensus/raft-request.ts";
import type { InSyncChange } from "../../../server/state/in-sync-list.ts";
import type { ServingMember } from "../../../server/wiring/add-ons.ts";
import { inSyncStep, type ReplicaProgress, syncedIndex } from "../protocol/in-sync-step.ts";
import { assertSafeListChange } from "../protocol/invariants.ts";
import { withCompleteVoters } from "../protocol/pair-step.ts";
import type { RecoveryContext } from "../replica/context.ts";
import type { Heartbeat } from "./heartbeat.ts";
import { Stopwatch } from "./lease.ts";

export const ROUND_MS = 250;
// These count rounds, so that a stall of the leader makes no replica lag.
/** It leaves two seconds of the bound for the removal. */
const LAG_ROUNDS = 3;
/** A slow replica must keep up this long after its removal, because each change is a heartbeat. */
const STEADY_ROUNDS = 8;
const REPORT_ROUNDS = 4;
const SAMPLES_MAX = 16;

/** Every write that was acknowledged before `since` is at or below `index`. */
interface Sample {
  readonly since: Stopwatch;
  readonly index: LogIndex;
}

export class InSyncLeader {
  readonly term: Term;
  readonly #context: RecoveryContext;
  readonly #member: ServingMember;
  readonly #heartbeat: Heartbeat;
  /** One for each round, newest first. */
  #samples: Sample[] = [];
  #rounds = 0;
  #hasProposed = false;
  /** The last round in which each removed replica lagged. */
  readonly #laggedIn = new Map<MemberId, number>();
  /** When the last promise of each awaited replica was requested. */
  readonly #promises = new Map<string, Stopwatch>();
  /** A change whose outcome is unknown may be pending up to this index. */
  #pendingIndex: LogIndex = 0;

  constructor(context: RecoveryContext, member: ServingMember, heartbeat: Heartbeat) {
    this.term = member.consensus.driver.term;
    this.#context = context;
    this.#member = member;
    this.#heartbeat = heartbeat;
  }

  onPromise(from: MemberId, since: Stopwatch): void {
    this.#promises.set(hexId(from), since);
  }

  /** @throws if the quorum does not respond */
  async round(): Promise<void> {
    const member = this.#member;
    const { reports, lease, intervalMs } = this.#heartbeat;
    const isSettled = member.state.inSync?.listed.length === member.state.membership.size;
    if (this.#rounds % REPORT_ROUNDS === 0 || !isSettled) void reports.request(member.peers.ids());
    const since = new Stopwatch(member);
    await member.consensus.barrier.wait(this.#context.signal);
    const { term, role, progress, transferee } = member.consensus.driver.status();
    if (term !== this.term || role !== "leader") return;
    const { appliedIndex, confState, inSync: list } = member.state;
    this.#rounds += 1;
    this.#samples = [{ since, index: appliedIndex }, ...this.#samples].slice(0, SAMPLES_MAX);
    for (const [id, round] of this.#laggedIn) if (this.#rounds - round >= STEADY_ROUNDS) this.#laggedIn.delete(id);
    const replicas = progress.map(({ id, match }) => this.#progressOf(id, match));
    this.#extendPermit(replicas, since);
    const step = inSyncStep({ list, recordedIndex: lease.recordedIndex, hasBucket: lease.ageMs < 3 * intervalMs, replicas });
    const change = withCompleteVoters(step, { confState, list, hasProposed: this.#hasProposed, isTransferring: transferee !== NO_MEMBER });
    if (change === undefined || appliedIndex < this.#pendingIndex) return;
    assertSafeListChange(list, change, lease.recordedIndex);
    await this.#propose(change);
    this.#hasProposed = true;
    this.#extendPermit(replicas, since);
  }

  #progressOf(id: MemberId, match: LogIndex): ReplicaProgress {
    const { memberId, peers, state } = this.#member;
    // A replica that has not responded to a new leader may have been lagging since the last term.
    const due = this.#samples[match === 0 ? 1 : LAG_ROUNDS];
    const isLagging = id !== memberId && (!peers.isConnected(id) || match < (due?.index ?? 0));
    if (!peers.isConnected(id)) this.#laggedIn.delete(id);
    else if (isLagging && (this.#laggedIn.has(id) || state.inSync?.listed.includes(hexId(id)) === true))
      this.#laggedIn.set(id, this.#rounds);
    const keepsUp = match >= (this.#samples[1]?.index ?? state.appliedIndex) && !this.#laggedIn.has(id);
    return { id: hexId(id), match, isLagging, isEligible: id === memberId || (keepsUp && this.#heartbeat.isProven(id)) };
  }

  #extendPermit(replicas: readonly ReplicaProgress[], confirmed: Stopwatch): void {
    const { permit } = this.#heartbeat;
    const { memberId, state } = this.#member;
    const synced = syncedIndex(state.inSync, replicas);
    const sample = this.#samples.find(({ index }) => index <= synced);
    if (sample !== undefined) permit.synced.advance(sample.since, 0);
    if (this.#context.local.observer.promise()) this.onPromise(memberId, confirmed);
    const awaited = state.inSync?.awaited ?? [];
    for (const id of this.#promises.keys()) if (!awaited.includes(id)) this.#promises.delete(id);
    const [oldest = confirmed] = [confirmed, ...this.#promises.values()].sort((a, b) => b.elapsedMs - a.elapsedMs);
    if (awaited.length > 0 && this.#promises.size === awaited.length) permit.promised.advance(oldest, 0);
    permit.wake();
  }

  async #propose(change: InSyncChange): Promise<void> {
    const { consensus, deps, state } = this.#member;
    if (change.listed.join() !== (state.inSync?.listed ?? []).join())
      deps.logger.info({ "in-sync": change.listed }, "changing the list of in-sync replicas");
    const nothing = api.LeaseCheckpointRequest.create({ checkpoints: [] });
    const request = raftRequest("lease-checkpoint", nothing, { leaderTerm: this.term, inSync: JSON.stringify(change) });
    await consensus.proposals.submit(request, {}, "urgent").catch((error: unknown) => {
      this.#pendingIndex = consensus.log.last;
      throw error;
    });
  }
}
