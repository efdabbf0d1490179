/** Implements `ServiceCore` over the components of a member. */

import * as api from "../../api/index.ts";
import { rpcError } from "../../api/rpc-errors.ts";
import { type AnySignal, signalOf } from "../../base/async/abort-listeners.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import { isReadFault } from "../../storage/backend/index.ts";
import { CallDeadline } from "../calls/call-deadline.ts";
import type { CallContext } from "../calls/services.contract.ts";
import { damageIn } from "../failures/damage.ts";
import { isLearner, realWallMs } from "../member/parts.ts";
import type { Access } from "../services/access.ts";
import type { ServiceCore, ServingOptions } from "../services/core.ts";
import { OversizedResponses } from "../services/oversized-responses.ts";
import type { Reads } from "../services/reads.ts";
import type { Writes } from "../services/writes.ts";
import { FORMAT_LEVEL } from "../state/format-level.ts";
import type { State } from "../state/state.ts";
import type { Assembled, Built } from "./member.ts";
import { type Member, rejectsAsLearner } from "./member.ts";
import { peerRequests } from "./peer-requests.ts";
import { replicaWrites, untilOwnerChecked } from "./replica-writes.ts";

type Earlier = Built<"consensus" | "watches" | "peers" | "quarantine" | "background" | "backup" | "jobAdmission">;

export function createCore(
  member: Earlier,
  assembled: Assembled,
  { reads, writes, access }: { reads: Reads; writes: Writes; access: Access },
): ServiceCore {
  const { transport, observer } = member;
  const { driver, leadership, watchdog } = member.consensus;
  const oversized = new OversizedResponses(member.deps.clock, member.deps.logger);
  // V8 keeps an object literal with getters as a hash table, in which every call would look up
  // all that it uses.
  class Getters {
    get state() {
      return member.state;
    }
    get byEtcdRules() {
      return member.peers.amongEtcd;
    }
    get term() {
      return driver.term;
    }
    get tenure() {
      return leadership.tenure;
    }
    get diskProblem() {
      return member.background.deletedFiles.problem ?? watchdog.problem;
    }
    get clusterProblem() {
      return assembled().manager?.statusError?.();
    }
    get leader() {
      return leadership.leader;
    }
    get isStopped() {
      return assembled().shutdown.stopped !== undefined;
    }
    get isLeader() {
      return driver.isLeader;
    }
    get isLearner() {
      return isLearner(member);
    }
    get rejectsAsLearner() {
      return rejectsAsLearner(assembled());
    }
    get outage() {
      return member.quarantine.outage ?? (assembled().publisher.published ? member.whyFenced() : undefined);
    }
    get pressure() {
      return member.background.space.pressure;
    }
    get commitIndex() {
      return driver.commit;
    }
  }
  const fixed: Omit<ServiceCore, keyof Getters> = {
    config: member.config,
    clock: member.deps.clock,
    logger: member.deps.logger,
    clusterId: member.clusterId,
    memberId: member.memberId,
    ids: member.ids,
    hub: member.watches.hub,
    leases: member.background.leases,
    quorumClock: member.background.quorumClock,
    realWallMs: () => realWallMs(member),
    compaction: member.background.compaction,
    space: member.background.space,
    pool: member.pool,
    scheduler: member.scheduler,
    oversized,
    jobAdmission: member.jobAdmission,
    backup: member.backup,
    access,
    requestTimeoutMs: member.requestTimeoutMs,
    raftStatus: () => driver.status(),
    requireServing: (context, options) => requireServing(assembled(), context, options),
    linearizable: (signal) => untilOwnerChecked(member)?.then(() => reads.linearizable(signal)) ?? reads.linearizable(signal),
    serializable: () => untilOwnerChecked(member, "pendingForReads"),
    propose:
      member.config.isReplica === true || member.backup?.owner !== undefined
        ? replicaWrites(assembled, writes)
        : (request, context) => writes.propose(request, context),
    proposeMemberChange: (change, context) => writes.proposeMemberChange(change, context),
    requestPeer: peerRequests(member),
    activeSince: (id) => (id === member.memberId ? 0 : transport.activeSince(id)),
    transferLeader: (to, { signal }) => leadership.transfer(to, { signal }),
    deadline: (context) => new CallDeadline(member.deps.clock, member.requestTimeoutMs, signalOf(context), context.token),
    caughtUp: (signal) => reads.caughtUp(signal),
    reading: (signal, read) => readState(assembled(), signal, read),
    header: (revision) => ({ clusterId: member.clusterId, memberId: member.memberId, revision, raftTerm: driver.term }),
    report: (context) => assembled().diagnostics?.report(context) ?? Promise.reject(rpcError("unknown-method")),
    vitals: async () => ({
      ...(await assembled().diagnostics?.vitals()),
      recovery: assembled().manager?.recoveryState?.(),
      oversizedResponse: oversized.recent,
      store: member.state.backend.formatStatus?.(),
      lastRecovery: member.state.lastRecovery,
      keptWrites: await assembled().manager?.keptWrites?.(),
      // The core itself needs these two of its peers.
      formatLevel: FORMAT_LEVEL,
      now: realWallMs(member),
    }),
    yieldNow: () => new Promise<void>((resolve) => member.deps.defer(resolve)),
    onRead: (kind, ok, milliseconds) => observer.onRead?.(kind, ok, milliseconds),
    onTimed: (work, milliseconds) => observer.onTimed?.(work, milliseconds),
    onPromotion: (rejection) => observer.onPromotion?.(rejection),
  };
  return Object.setPrototypeOf(fixed, Getters.prototype) as typeof fixed & Getters;
}

/** A read that finds damage, or that the disk fails, stops the member. Its client may retry. */
export function readState<Result>(member: Member, signal: AnySignal | undefined, read: (state: State) => Promise<Result>): Promise<Result> {
  return member.requests.reads.reading(signal, read).catch((error: unknown) => {
    if (damageIn(error) === undefined && !isReadFault(error)) throw error;
    member.shutdown.onError(error);
    throw member.shutdown.stopped;
  });
}

/** The read behind the health endpoints. */
export async function probeRead(member: Member, options: { serializable: boolean; signal?: AbortSignal }): Promise<void> {
  // A fenced member is alive, and a restart would not help it.
  requireServing(member, {}, { learnerMay: true, fencedMay: options.serializable });
  if (!options.serializable) {
    const problem = member.requests.core.diskProblem;
    if (problem !== undefined) throw new EtcdError("slow-disk", GrpcCode.Unavailable, problem);
    const barrier = member.requests.reads.linearizable(options.signal);
    if (barrier !== undefined) await barrier;
  }
  const started = member.deps.clock.monotonicMs();
  const request = api.RangeRequest.create({ key: new Uint8Array(1), limit: 1, keysOnly: true });
  if (member.state.store.reads.rangeNow(request) === undefined)
    await readState(member, options.signal, ({ store }) => store.reads.range(request));
  member.observer.onRead?.("Range", true, member.deps.clock.monotonicMs() - started);
}

function requireServing(member: Member, context: CallContext, options: ServingOptions | undefined): void {
  if (member.shutdown.stopped !== undefined) throw member.shutdown.stopped;
  if (options?.healingMay !== true) {
    if (member.quarantine.healer !== undefined) throw member.quarantine.healer.error;
    // Every etcd client knows that nothing has happened after this error.
    if (options?.fencedMay !== true && member.whyFenced() !== undefined) throw rpcError("no-leader");
  }
  if (options?.learnerMay !== true && rejectsAsLearner(member)) throw rpcError("not-supported-for-learner");
  if (context.requireLeader === true && member.consensus.leadership.isLeaderless) throw rpcError("no-leader");
}
