/**
 * `Maintenance.Downgrade`: the only request that changes the version of a running cluster.
 *
 * ENABLE starts a downgrade job and lowers the cluster version, so that etcd of that version can
 * replace members. As in etcd, the job lasts until it is cancelled or the members have been
 * replaced: an etcd leader ends it once every member reports the target version.
 *
 * ENABLE with the newest version finishes a migration from etcd (`state/etcd-rules.ts`).
 *
 * Invariant: the version rises only while no member runs etcd, because an etcd that is older than
 * its cluster exits.
 */
import type { Vitals } from "../../api/diagnostics.contract.ts";
import * as api from "../../api/index.ts";
import { rpcError } from "../../api/rpc-errors.ts";
import { CLUSTER_VERSION, compareMinor } from "../../api/versions.ts";
import { EMPTY_BYTES, utf8Text } from "../../base/bytes/bytes.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import type { CallContext } from "../calls/services.contract.ts";
import { raftRequest } from "../consensus/raft-request.ts";
import { END_OF_ETCD_RULES } from "../state/format-level.ts";
import type { ServiceCore } from "./core.ts";
import { awaitCurrentState, type CurrentStateCore } from "./current-state.ts";

type DowngradeCore = CurrentStateCore &
  Pick<ServiceCore, "state" | "propose" | "header" | "logger" | "memberId" | "deadline" | "requestPeer">;

export interface DowngradeDependencies {
  /** Every other member ran holdfast when it was last seen. */
  allRunHoldfast(): boolean;
  /** Every other member responds now. */
  reachesAll(): Promise<boolean>;
}

/** The caller has checked the client's permissions. */
export async function changeVersion(
  core: DowngradeCore,
  deps: DowngradeDependencies,
  request: api.DowngradeRequest,
  context: CallContext,
): Promise<api.DowngradeResponse> {
  const setVersion = (ver: string, endsEtcdRules = false): Promise<unknown> =>
    core.propose(raftRequest("cluster-version-set", api.ClusterVersionSetRequest.create({ ver }), { endsEtcdRules }), context);
  const setJob = (enabled: boolean, ver: string): Promise<unknown> =>
    core.propose(raftRequest("downgrade-info-set", api.DowngradeInfoSetRequest.create({ enabled, ver })), context);
  const response = (version = core.state.clusterVersion ?? ""): api.DowngradeResponse =>
    api.DowngradeResponse.create({ header: core.header(core.state.store.revision), version: version.split(".").slice(0, 2).join(".") });

  const { VALIDATE, ENABLE, CANCEL } = api.DowngradeAction;
  const { action } = request;
  if (action !== VALIDATE && action !== ENABLE && action !== CANCEL) throw rpcError("unknown-method");

  if (action === CANCEL) {
    await awaitCurrentState(core, context);
    const { downgrade: job, clusterVersion } = core.state;
    await setJob(false, "");
    if (job.enabled && job.targetVersion === clusterVersion) {
      const before = shiftMinor(clusterVersion, 1);
      // A member that does not respond may be on its way back to etcd.
      if (compareMinor(before, CLUSTER_VERSION) <= 0 && (await deps.reachesAll()) && deps.allRunHoldfast()) await setVersion(before);
    }
    return response();
  }

  const target = parseTarget(request.version);
  if (core.state.clusterVersion === undefined) throw rpcError("cluster-version-not-found");
  await awaitCurrentState(core, context);
  const { downgrade: job, clusterVersion: current } = core.state;

  // A cluster that was taken over keeps its version until the operator raises it here.
  const raises = compareMinor(target, current) > 0 && compareMinor(target, CLUSTER_VERSION) <= 0;
  const finishes = target === CLUSTER_VERSION && core.state.etcdRules;
  if (action === ENABLE && (raises || finishes) && deps.allRunHoldfast()) {
    if (!(await deps.reachesAll()) || !deps.allRunHoldfast()) throw rpcError("unhealthy-cluster");
    const obstacle = finishes ? await whyRulesStay(core, context) : undefined;
    // Raising the version needs no confirmation, so that part succeeds anyway.
    if (obstacle !== undefined && !raises) throw new EtcdError("upgrade-needed", GrpcCode.FailedPrecondition, `etcdserver: ${obstacle}`);
    if (job.enabled) await setJob(false, "");
    await setVersion(target, finishes && obstacle === undefined);
    if (obstacle !== undefined) core.logger.warn({}, obstacle);
    else if (finishes) core.logger.info({}, "finished the migration from etcd");
    return response();
  }
  if (job.enabled && job.targetVersion === target) {
    // The request that started the job may have been interrupted between its two proposals.
    if (action === ENABLE && current === shiftMinor(target, 1)) await setVersion(target);
    throw rpcError("downgrade-in-process");
  }
  if (target !== shiftMinor(current, -1)) throw rpcError("invalid-downgrade-target-version");
  // Without etcd members there is no binary to replace before the next step down.
  if (job.enabled && !deps.allRunHoldfast()) throw rpcError("downgrade-in-process");
  if (action === ENABLE) {
    await setJob(true, target);
    await setVersion(target);
  }
  return response(current);
}

/** Undefined if every member confirms that it can end etcd's rules. */
async function whyRulesStay(core: DowngradeCore, context: CallContext): Promise<string | undefined> {
  const others = core.state.membership.list().filter(({ id }) => id !== core.memberId);
  const deadline = core.deadline(context);
  const levels = await Promise.all(
    others.map(({ id }) =>
      core.requestPeer(id, "vitals", EMPTY_BYTES, deadline).then(
        (body) => (JSON.parse(utf8Text(body)) as Vitals).formatLevel,
        () => undefined,
      ),
    ),
  ).finally(() => deadline.done());
  const names = others.filter((_, at) => (levels[at] ?? 0) < END_OF_ETCD_RULES).map(({ name }) => name);
  if (names.length === 0) return undefined;
  return `the migration from etcd is not finished: ${names.join(", ")} must be healthy and run this release. Then repeat the command`;
}

/** `X.Y` or `X.Y.Z` as `X.Y.0`. */
function parseTarget(version: string): string {
  const match = /^(\d{1,5})\.(\d{1,5})(?:\.\d{1,5})?$/.exec(version);
  if (match === null) throw rpcError("wrong-downgrade-version-format");
  return `${Number(match[1])}.${Number(match[2])}.0`;
}

function shiftMinor(version: string, steps: number): string {
  const [major, minor] = version.split(".");
  return `${major}.${Number(minor) + steps}.0`;
}
