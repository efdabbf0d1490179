/** Gets each endpoint's view of the cluster, and merges the views. */

import type { ClusterReport, MemberReport } from "../../../api/diagnostics.contract.ts";
import * as api from "../../../api/index.ts";
import { GrpcCode } from "../../../base/errors.ts";
import { memberStatusOf } from "../../../observability/doctor/index.ts";
import { GrpcError } from "../grpc-error.ts";
import { fromMetrics } from "./from-metrics.ts";
import type { Probe } from "./probe.ts";

type Headers = Readonly<Record<string, string>>;

/** etcd has no report. Its view describes only itself in detail. */
export async function viewOf(probe: Probe, headers: Headers): Promise<ClusterReport | GrpcError> {
  const report = await probe.call(api.DiagnosticsService.report, {}, headers);
  if (!(report instanceof GrpcError)) return JSON.parse(report.json) as ClusterReport;
  return report.code === GrpcCode.Unimplemented ? viewThroughEtcdApi(probe, headers) : report;
}

async function viewThroughEtcdApi(probe: Probe, headers: Headers): Promise<ClusterReport | GrpcError> {
  const startMs = performance.now();
  const response = await probe.call(api.MaintenanceService.status, {}, headers);
  if (response instanceof GrpcError) return response;
  const status = memberStatusOf(response, performance.now() - startMs);
  const { memberId = 0n, clusterId = 0n } = response.header ?? {};
  const [list, page] = await Promise.all([probe.call(api.ClusterService.memberList, {}, headers), probe.metrics()]);
  // A learner does not list the members.
  if (list instanceof GrpcError && !response.isLearner) return list;
  const listed =
    list instanceof GrpcError ? [api.Member.create({ id: memberId, isLearner: true, clientUrls: [probe.endpoint] })] : list.members;
  const scraped = page && fromMetrics(page, memberId);
  const members = listed.map(({ id, name, peerUrls, clientUrls, isLearner }): MemberReport => {
    const known = { id: String(id), name, peerUrls, clientUrls, isLearner };
    if (id !== memberId) return { ...known, isThis: false, isUp: scraped?.vitals.connected?.includes(known.id) === true };
    const quotaBytes = scraped === undefined ? status.quotaBytes : scraped.quotaBytes;
    const { runs, vitals } = scraped ?? {};
    return { ...known, isThis: true, isUp: true, runs, version: status.version, status: { ...status, quotaBytes }, vitals };
  });
  // The Alarm call needs a quorum. Status lists the same alarms.
  const alarms = response.errors.flatMap((error) => {
    const alarm = /\balarm:\s*(\w+)/.exec(error)?.[1];
    return alarm === undefined ? [] : { member: /\bmemberID:\s*(\d+)/.exec(error)?.[1] ?? "0", alarm };
  });
  return { clusterId: String(clusterId), now: Date.now(), members, alarms };
}

export function ownRow(view: ClusterReport): MemberReport | undefined {
  return view.members.find(({ isThis }) => isThis);
}

/**
 * Takes the membership and the alarms from the most current view, and each member's details from
 * the view that knows it best. `views` is not empty, and all are of one cluster.
 */
export function merge(views: readonly ClusterReport[]): ClusterReport {
  const isVoter = (view: ClusterReport): number => Number(ownRow(view)?.isLearner === false);
  const applied = (view: ClusterReport): number => Number(ownRow(view)?.status?.appliedIndex ?? 0);
  const ordered = views.toSorted((a, b) => isVoter(b) - isVoter(a) || applied(b) - applied(a));
  const main = ordered[0] as ClusterReport;
  const members = main.members.map(({ id, name, peerUrls, clientUrls, isLearner, isThis }): MemberReport => {
    const rows = ordered.flatMap((view) => view.members.filter((row) => row.id === id));
    const best = rows.toSorted((a, b) => detailOf(b) - detailOf(a))[0] as MemberReport;
    // A clock offset is relative to the member that collected it.
    const vitals = best.vitals && (best === rows[0] ? best.vitals : { ...best.vitals, clockOffsetMs: undefined });
    return { ...best, name, peerUrls, clientUrls, isLearner, isThis, vitals, runs: best.runs ?? rows.find(({ runs }) => runs)?.runs };
  });
  const separatePeers = views.flatMap((view) => view.separatePeers ?? []);
  const isRestricted = views.some((view) => view.isRestricted);
  // The most current view may be that of etcd, which does not report these.
  const migration = migrationIn(ordered);
  const conflictingRoles = ordered.find((view) => view.conflictingRoles !== undefined)?.conflictingRoles;
  const usage = ordered.find((view) => view.usage !== undefined)?.usage;
  const limits = ordered.find((view) => view.limits !== undefined)?.limits;
  return { ...main, members, separatePeers, isRestricted, migration, conflictingRoles, usage, limits };
}

/** According to the first view whose member has the format level to know of a migration's end. */
function migrationIn(views: readonly ClusterReport[]): ClusterReport["migration"] {
  const reported = views.find(({ migration }) => migration !== undefined)?.migration;
  return reported && views.find((view) => (ownRow(view)?.vitals?.formatLevel ?? 0) >= reported.formatLevel)?.migration;
}

function detailOf({ isUp, status, vitals, problem }: MemberReport): number {
  return [problem, isUp || undefined, status, vitals].findLastIndex((detail) => detail !== undefined);
}
