/** Builds the state machine and the apply loop, and passes the effects of applied entries on. */

import { hexId, type LeaseId, type LogIndex, type MemberId, type Revision, type Term } from "../../base/ids.ts";
import { minimumTtlSeconds } from "../../lease/index.ts";
import type { MvccEvent } from "../../mvcc/index.ts";
import type { ConfChange, ConfState } from "../../raft/index.ts";
import { alarmName } from "../services/maintenance.ts";
import type { Subscriptions } from "../services/subscriptions.ts";
import { quotaBytes } from "../space/pressure.ts";
import { ApplyLoop } from "../state/apply-loop.ts";
import { logAuthChange } from "../state/auth-log.ts";
import { type ApplySinks, StateMachine } from "../state/state-machine.ts";
import type { Assembled, Built } from "./member.ts";

type Earlier = Built<
  "shutdown" | "snapshots" | "consensus" | "watches" | "publisher" | "peers" | "clusterVersion" | "background" | "backup"
>;

export function createApplyLoop(member: Earlier, assembled: Assembled): ApplyLoop {
  const { config, deps, observer, backup, electionTicks } = member;
  const { clock, logger } = deps;
  const stateMachine = new StateMachine({
    sinks: sinksOf(member, assembled),
    nowMs: () => clock.monotonicMs(),
    leaseNowMs: () => member.background.leases.nowMs(),
    quotaBytes: quotaBytes(config.quotaBackendBytes),
    leaseTtlMin: minimumTtlSeconds(electionTicks, config.heartbeatMs),
    ...(observer.onEntry === undefined ? {} : { onEntry: (entry, state) => observer.onEntry?.(entry, state) }),
    onRows: backup === undefined ? undefined : (batch) => backup.onEntry(batch),
    ...(observer.onApplied === undefined
      ? {}
      : {
          onApplied: (kind, ok, applyMs, requestMs) => observer.onApplied?.(kind, ok, applyMs, requestMs),
          onOperations: (counts) => observer.onOperations?.(counts),
          onLeaseGranted: (ttlSeconds) => observer.onLeaseGranted?.(ttlSeconds),
        }),
  });
  return new ApplyLoop({
    stateMachine,
    state: () => member.state,
    clock,
    defer: deps.defer,
    logger,
    warningMs: config.warningApplyMs,
    onApplied: (index) => onApplied(member, index),
    settled: () => member.watches.hub.settled,
    onSlow: () => observer.onSlowApply?.(),
    onFatal: (error) => member.shutdown.onError(error),
  });
}

function onApplied(member: Earlier, index: LogIndex): void {
  member.consensus.driver.applied(index);
  member.consensus.guard.onApplied(index);
  member.publisher.onApplied();
  member.consensus.barrier.onApplied();
  // A founder takes its identity from the beginning of the log, so that must not be compacted yet.
  if (member.consensus.guard.historyIdentity?.settled !== false) member.snapshots.onApplied(index);
  member.background.index.consider();
  member.background.compaction.considerReclaim();
  member.background.space.check();
}

function sinksOf(member: Earlier, assembled: Assembled): ApplySinks {
  const { driver, proposals } = member.consensus;
  const { leases, formatRaiser, compaction, space } = member.background;
  const { hub } = member.watches;
  const { logger } = member.deps;
  const subscriptions = (): Subscriptions => assembled().requests.core.access.subscriptions;
  return {
    takeWaiter: (id) => proposals.take(id),
    onUnawaited: (request, bytes) => proposals.onUnawaited(request, bytes),
    isAwaited: (id) => proposals.has(id),
    onEvents: (revision: Revision, events: readonly MvccEvent[]) => {
      subscriptions().checkIfDue();
      hub.notify(revision, events);
    },
    onManyEvents: (revision, events) => {
      subscriptions().checkIfDue();
      return hub.notifyMany(revision, events);
    },
    onPermissionsReduced: () => subscriptions().onReduced(),
    onConfChange: (change: ConfChange | undefined): ConfState => driver.applyConfChange(change),
    onMembersChanged: (change) => {
      assembled().manager?.onMembersChanged?.(change);
      member.peers.onMembersChanged(change);
      formatRaiser.restart();
    },
    onTermStart: (term) => onTermStart(member, term),
    onCompacted: () => compaction.kick(),
    onLeaseRevoked: (id: LeaseId) => leases.onRevoked(id),
    onAlarmsChanged: (change) => {
      space.alarm.onChanged(change.action, change.alarms);
      for (const one of change.alarms) {
        const alarm = alarmName(one.alarm);
        member.observer.onAlarm?.({ action: change.action, alarm });
        if (!member.publisher.published) continue;
        const fields = { alarm, from: hexId(one.memberId as MemberId) };
        if (change.action === "activated") logger.warn(fields, "alarm raised");
        else logger.info(fields, "alarm disarmed");
      }
    },
    onAuthRequest: (request) => {
      // Entries that a start replays were logged when they were new.
      if (member.publisher.published) logAuthChange(logger, request);
    },
    onClusterVersion: (version) => logger.info({ "cluster-version": version }, "set cluster version"),
    onQuotaExceeded: () => space.onExceeded(),
    onLogin: (grant) => assembled().requests.tokens.remember(grant),
    onTokensVoid: (username) =>
      username === undefined ? assembled().requests.tokens.forgetAll() : assembled().requests.tokens.forgetUser(username),
    onMemberAttributes: (id, request) => {
      formatRaiser.restart();
      assembled().manager?.onMemberStarted?.(id);
      if (id !== member.memberId || member.publisher.published) return;
      logger.info({ "local-member-id": hexId(id) }, "published local member to cluster through raft");
      member.publisher.onAttributes(request);
    },
  };
}

/**
 * Called when a term's empty entry is applied. If this member leads that term, it takes over
 * lease expiry.
 */
function onTermStart(member: Earlier, term: Term): void {
  member.consensus.proposals.proposeLostAgain(term, member.peers.amongEtcd || member.transport.takesLateProposals?.());
  // ReadIndex requests could not be confirmed before this point.
  member.consensus.barrier.retryNow();
  if (member.consensus.driver.term !== term || !member.consensus.driver.isLeader) return;
  member.background.leases.promote();
  member.clusterVersion.decideIfUnset();
  member.background.formatRaiser.restart();
}
