/** Reads what `/metrics` offers for the health checks, on etcd. */
import type { Vitals } from "../../../api/diagnostics.contract.ts";
import { p99Of, SLOW_FSYNC_SECONDS } from "../../../observability/doctor/index.ts";
import type { MetricsPage } from "./probe.ts";

/** With fewer, the 99th percentile is a single fsync. */
const FSYNCS_MIN = 200;

export interface Scraped {
  readonly runs: "holdfast" | "etcd";
  readonly quotaBytes: number | undefined;
  readonly vitals: Vitals;
}

/** Undefined if the page is not a member's, such as that of a proxy. */
export function fromMetrics({ text, certificate }: MetricsPage, memberId: bigint): Scraped | undefined {
  const samples = (name: string, label = ""): [label: string, value: number][] =>
    Array.from(text.matchAll(new RegExp(`^${name}(?:\\{(.*)\\})? (\\S+)`, "gm")), ([, labels = "", value]) => [
      new RegExp(`\\b${label}="([^"]*)"`).exec(labels)?.[1] ?? "",
      Number(value),
    ]);
  const single = (name: string): number | undefined => samples(name)[0]?.[1];
  if (!samples("etcd_server_id", "server_id").some(([id]) => id === memberId.toString(16))) return undefined;

  const fsyncs = single("etcd_disk_wal_fsync_duration_seconds_count") ?? 0;
  const buckets = samples("etcd_disk_wal_fsync_duration_seconds_bucket", "le").map(([bound, count]) => [Number(bound), count] as const);
  const p99Seconds = p99Of(
    buckets.filter(([bound]) => Number.isFinite(bound)),
    fsyncs,
  );
  const [used, limit] = [single("process_open_fds"), single("process_max_fds")];
  const quotaBytes = single("etcd_server_quota_backend_bytes") ?? 0;
  return {
    runs: /^(holdfast|nodejs)_/m.test(text) ? "holdfast" : "etcd",
    quotaBytes: quotaBytes > 0 ? quotaBytes : undefined,
    vitals: {
      release: samples("holdfast_build_info", "version")[0]?.[0],
      connected: samples("etcd_network_active_peers", "Remote").flatMap(([id, active]) =>
        active > 0 && /^[0-9a-f]+$/.test(id) ? String(BigInt(`0x${id}`)) : [],
      ),
      fsync:
        p99Seconds === undefined
          ? undefined
          : { p99Seconds, over: "uptime", isSlow: fsyncs >= FSYNCS_MIN && p99Seconds > SLOW_FSYNC_SECONDS },
      openFiles: used === undefined || !limit ? undefined : { used, limit },
      certificates: certificate && [certificate],
    },
  };
}
