import * as api from "../../api/index.ts";
import { rpcError } from "../../api/rpc-errors.ts";
import { SERVER_VERSION, storedVersion } from "../../api/versions.ts";
import { signalOf } from "../../base/async/abort-listeners.ts";
import { copyBytes } from "../../base/bytes/bytes.ts";
import type { MemberId, Revision } from "../../base/ids.ts";
import { NO_MEMBER } from "../../base/ids.ts";
import { formatDurationMs } from "../../base/text/go-duration.ts";
import type { MvccStore } from "../../mvcc/index.ts";
import type { CallContext, MaintenanceService } from "../calls/services.contract.ts";
import { raftRequest } from "../consensus/raft-request.ts";
import { QUOTA_DEFAULT_BYTES } from "../space/pressure.ts";
import type { ActiveAlarm } from "../state/alarms.ts";
import type { Applied } from "../state/state-machine.ts";
import type { ServiceCore } from "./core.ts";
import { requireCurrentRoot } from "./current-state.ts";
import { createDefragment, type DefragmentDependencies } from "./defragment.ts";
import { changeVersion, type DowngradeDependencies } from "./downgrade.ts";

/** The parts of the member that this service uses. */
export type MaintenanceCore = Pick<
  ServiceCore,
  | "config"
  | "clock"
  | "memberId"
  | "access"
  | "state"
  | "term"
  | "isLeader"
  | "isLearner"
  | "commitIndex"
  | "raftStatus"
  | "requireServing"
  | "outage"
  | "diskProblem"
  | "clusterProblem"
  | "linearizable"
  | "propose"
  | "requestPeer"
  | "deadline"
  | "leader"
  | "transferLeader"
  | "reading"
  | "header"
  | "onTimed"
  | "scheduler"
  | "logger"
>;

export interface MaintenanceDependencies extends DowngradeDependencies, DefragmentDependencies {
  /** The store as a stream of blobs for a backup; the digest comes last. */
  backup(signal: AbortSignal | undefined): AsyncIterable<{ blob: Uint8Array; remainingBytes: number }>;
  /** Checksum over the whole backend; for tests. */
  hashBackend(): Promise<number>;
}

/** The Maintenance service (docs/reference/semantics.md: "HashKV", "Alarms and the quota"). */
export function createMaintenanceService(core: MaintenanceCore, deps: MaintenanceDependencies): MaintenanceService {
  function since(startMs: number): string {
    return formatDurationMs(Math.round(core.clock.monotonicMs() - startMs));
  }

  async function alarm(request: api.AlarmRequest, context: CallContext): Promise<api.AlarmResponse> {
    core.requireServing(context);
    // `endpoint health` lists them, also with a certificate that names no user. `/health` shows as
    // much.
    if (request.action === api.AlarmAction.GET) await core.access.requireCredentials(context);
    else await requireCurrentRoot(core, context);
    // The reference crashes on an unknown action.
    if (request.action < 0 || request.action > api.AlarmAction.DEACTIVATE) throw rpcError("unknown-method");
    const { response, revision } = await core.propose<Applied<readonly ActiveAlarm[]>>(raftRequest("alarm", request), context);
    return api.AlarmResponse.create({ header: core.header(revision), alarms: response.map((one) => api.AlarmMember.create(one)) });
  }

  async function status(_request: api.StatusRequest, context: CallContext): Promise<api.StatusResponse> {
    core.requireServing(context, { learnerMay: true, healingMay: true });
    await core.access.requireUser(context);
    return statusHere(core);
  }

  async function hash(_request: api.HashRequest, context: CallContext): Promise<api.HashResponse> {
    core.requireServing(context);
    await core.access.requireRoot(context);
    const startMs = core.clock.monotonicMs();
    const sum = await deps.hashBackend();
    core.onTimed("hash", core.clock.monotonicMs() - startMs);
    return api.HashResponse.create({ header: core.header(core.state.store.revision), hash: sum });
  }

  async function hashKv(request: api.HashKVRequest, context: CallContext): Promise<api.HashKVResponse> {
    core.requireServing(context);
    await core.access.requireRoot(context);
    const { result, revision } = await core.scheduler.scan(context, Number.POSITIVE_INFINITY, () =>
      hashKvHere(core, request, context.signal, () => core.scheduler.nextSlice(context)),
    );
    return api.HashKVResponse.create({
      header: core.header(revision),
      hash: result.hash,
      compactRevision: result.compactRevision,
      hashRevision: result.hashRevision,
    });
  }

  async function* snapshot(_request: api.SnapshotRequest, context: CallContext): AsyncGenerator<api.SnapshotResponse> {
    core.requireServing(context, { learnerMay: true, fencedMay: true });
    await core.access.requireRoot(context);
    // A backup should have every acknowledged write, but it must be possible without a quorum too.
    if (core.leader !== NO_MEMBER) await core.linearizable(signalOf(context))?.catch(() => undefined);
    await core.access.requireRoot(context);
    const version = storedVersion(core.state.clusterVersion) ?? "";
    const startMs = core.clock.monotonicMs();
    let sentBytes = 0;
    let failure: string | undefined = "the client stopped reading";
    core.logger.info({ revision: core.state.store.revision, "storage-version": version }, "sending database snapshot to client");
    try {
      for await (const { blob, remainingBytes } of deps.backup(context.signal)) {
        sentBytes += blob.length;
        yield api.SnapshotResponse.create({ blob: context.form === "pieces" ? blob : copyBytes(blob), remainingBytes, version });
      }
      failure = undefined;
    } catch (error) {
      failure = String(error);
      throw error;
    } finally {
      const fields = { "total-bytes": sentBytes, took: since(startMs) };
      if (failure === undefined) core.logger.info(fields, "successfully sent database snapshot to client");
      else core.logger.warn({ ...fields, error: failure }, "failed to send database snapshot to client");
    }
  }

  async function moveLeader(request: api.MoveLeaderRequest, context: CallContext): Promise<api.MoveLeaderResponse> {
    core.requireServing(context);
    await core.access.requireRoot(context);
    if (core.isLeader) await requireCurrentRoot(core, context);
    if (!core.isLeader) throw rpcError("not-leader");
    const target = core.state.membership.get(request.targetId as MemberId);
    if (target === undefined || target.isLearner) throw rpcError("bad-leader-transferee");
    if (target.id !== core.memberId) await core.transferLeader(target.id, context);
    return api.MoveLeaderResponse.create();
  }

  async function downgrade(request: api.DowngradeRequest, context: CallContext): Promise<api.DowngradeResponse> {
    core.requireServing(context);
    await core.access.requireRoot(context);
    return changeVersion(core, deps, request, context);
  }

  return { alarm, status, defragment: createDefragment(core, deps), hash, hashKv, snapshot, moveLeader, downgrade };
}

/** This member's status. The caller checks permissions. */
export function statusHere(core: MaintenanceCore): api.StatusResponse {
  const { state, config } = core;
  const raft = core.raftStatus();
  const errors: string[] = [];
  if (core.outage !== undefined) errors.push(core.outage);
  if (core.diskProblem !== undefined) errors.push(core.diskProblem);
  if (raft.leader === NO_MEMBER) errors.push("etcdserver: no leader");
  if (core.clusterProblem !== undefined) errors.push(core.clusterProblem);
  for (const one of state.alarms.list()) errors.push(`memberID:${one.memberId} alarm:${alarmName(one.alarm)}`);
  return api.StatusResponse.create({
    header: core.header(state.store.revision),
    version: SERVER_VERSION,
    dbSize: state.sizeInUse,
    leader: raft.leader,
    raftIndex: core.commitIndex,
    raftTerm: core.term,
    raftAppliedIndex: state.appliedIndex,
    errors,
    dbSizeInUse: state.sizeInUse,
    isLearner: core.isLearner,
    storageVersion: state.clusterVersion ?? "",
    dbSizeQuota: config.quotaBackendBytes === 0 ? QUOTA_DEFAULT_BYTES : config.quotaBackendBytes,
    downgradeInfo: api.DowngradeInfo.create({ enabled: state.downgrade.enabled, targetVersion: state.downgrade.targetVersion }),
  });
}

/** The hash of this member's keys, and the revision that it was at then. */
export async function hashKvHere(
  core: MaintenanceCore,
  request: api.HashKVRequest,
  signal: AbortSignal | undefined,
  nextSlice?: () => Promise<void>,
): Promise<{ result: Awaited<ReturnType<MvccStore["hashByRevision"]>>; revision: Revision }> {
  const startMs = core.clock.monotonicMs();
  const hashed = await core.reading(signal, async ({ store }) => ({
    result: await store.hashByRevision(request.revision, { signal, nextSlice }),
    revision: store.revision,
  }));
  core.onTimed("hash-of-revision", core.clock.monotonicMs() - startMs);
  return hashed;
}

export function alarmName(alarm: number): string {
  if (alarm === api.AlarmType.NOSPACE) return "NOSPACE";
  return alarm === api.AlarmType.CORRUPT ? "CORRUPT" : String(alarm);
}
