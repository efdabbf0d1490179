/** The measurements for the health checks that a server instance cannot make by itself. */

import type { FsyncLatency, Vitals } from "../../../api/diagnostics.contract.ts";
import { HOLDFAST_VERSION } from "../../../base/system/build-info.ts";
import { descriptorLimit, openDescriptors } from "../../../base/system/descriptors.ts";
import type { TlsIdentity } from "../../../net/tls/index.ts";
import { p99Of } from "../../doctor/index.ts";
import type { ServerMetrics } from "../../metrics/index.ts";
import { certificateTimes } from "./certificate-times.ts";
import { meanOfLastMinute, recentFsync, recentLeaderChanges, steadyGrowth } from "./trends.ts";

/** Read once, because that is slow on systems without `/proc`. */
let limit: number | undefined;

interface Sources extends Pick<Vitals, "openToPages" | "exposure"> {
  readonly metrics: ServerMetrics;
  readonly tls: { readonly client?: TlsIdentity | undefined; readonly peer?: TlsIdentity | undefined };
}

/** The metrics of the last hour, as the console records them. */
interface Recorder {
  series(sinceMs: number, names: Recorded[]): { readonly times: readonly number[]; readonly series: Partial<Record<Recorded, Series>> };
  traffic(): Vitals["traffic"];
}
type Recorded = "fsync-p99-seconds" | "leader-changes" | "event-loop-busy" | "store-bytes-in-use";
type Series = readonly (number | null)[];

export async function processVitals({ metrics, tls, openToPages, exposure }: Sources, recorder: Recorder | undefined): Promise<Vitals> {
  const { times = [], series = {} } =
    recorder?.series(0, ["fsync-p99-seconds", "leader-changes", "event-loop-busy", "store-bytes-in-use"]) ?? {};
  const [used] = await Promise.all([openDescriptors().catch(() => undefined), metrics.gather()]);
  limit ??= descriptorLimit();
  return {
    release: HOLDFAST_VERSION,
    fsync: recentFsync(series["fsync-p99-seconds"] ?? []) ?? fsyncSinceStart(metrics),
    leaderChanges: recentLeaderChanges(series["leader-changes"] ?? [], metrics.leaderChanges.value),
    growth: steadyGrowth(times, series["store-bytes-in-use"] ?? []),
    certificates: certificateTimes(tls.client, tls.peer),
    openFiles: used === undefined || !Number.isFinite(limit) ? undefined : { used, limit },
    eventLoopBusy: meanOfLastMinute(series["event-loop-busy"] ?? []),
    openToPages,
    exposure,
    traffic: recorder?.traffic(),
  };
}

/** For an idle member. Only recent latency counts as slow. */
function fsyncSinceStart({ walFsyncSeconds: { bounds, counts, count } }: ServerMetrics): FsyncLatency | undefined {
  let below = 0;
  const buckets = Array.from(bounds, (bound, at) => {
    below += counts[at] ?? 0;
    return [bound, below] as const;
  });
  const p99Seconds = p99Of(buckets, count);
  return p99Seconds === undefined ? undefined : { p99Seconds, over: "uptime", isSlow: false };
}
