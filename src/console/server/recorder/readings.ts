/** The metrics that the console charts, and how each one is sampled. */

import type { ProcessReader, ServerMetrics } from "../../../observability/metrics/index.ts";
import type { Server } from "../../../server/index.ts";
import type { SeriesName } from "../../ui/contract.ts";
import type { Instruments, Reading } from "./series.ts";

export interface Sources {
  readonly server: Server;
  readonly metrics: ServerMetrics;
  readonly process: ProcessReader["facts"];
}

type Numbers = Readonly<Partial<Record<SeriesName, (sources: Sources) => number>>>;

const GAUGES: Numbers = {
  "proposals-pending": ({ server }) => server.pendingProposals,
  "leader-changes": ({ metrics }) => metrics.leaderChanges.value,
  "has-leader": ({ server }) => (server.leader === 0n ? 0 : 1),
  watchers: ({ server }) => server.hub.stats.watchers,
  "watch-streams": ({ server }) => server.hub.stats.streams,
  "slow-watchers": ({ server }) => server.hub.stats.slowWatchers,
  leases: ({ server }) => server.state.lessor.size,
  keys: ({ server }) => server.store.keyCount,
  revision: ({ server }) => server.store.revision,
  "applied-behind": ({ server }) => Math.max(0, server.commitIndex - server.appliedIndex),
  "event-loop-busy": ({ process }) => process.loopUtilization,
  "memory-bytes": ({ process }) => process.residentBytes,
  "heap-bytes": ({ process }) => process.heapUsedBytes,
  "store-bytes": ({ server }) => server.state.sizeInUse,
  "store-bytes-in-use": ({ server }) => server.state.sizeInUse,
  "open-files": ({ process }) => process.openFds,
};

const COUNTERS: Numbers = {
  "writes-per-second": ({ metrics }) => metrics.puts.value + metrics.deletes.value,
  "reads-per-second": ({ metrics }) => metrics.ranges.value,
  "sent-bytes-per-second": ({ metrics }) => metrics.clientSentBytes.value,
  "received-bytes-per-second": ({ metrics }) => metrics.clientReceivedBytes.value,
  "proposals-failed-per-second": ({ metrics }) => metrics.proposalsFailed.value,
  "events-per-second": ({ server }) => server.hub.stats.eventsTotal,
};

export function instrumentsOf({ walFsyncSeconds, backendCommitSeconds }: ServerMetrics): Instruments {
  return {
    gauges: Object.keys(GAUGES) as SeriesName[],
    counters: Object.keys(COUNTERS) as SeriesName[],
    histograms: [
      { quantiles: { "fsync-p50-seconds": 0.5, "fsync-p99-seconds": 0.99 }, bounds: walFsyncSeconds.bounds },
      { quantiles: { "commit-p99-seconds": 0.99 }, bounds: backendCommitSeconds.bounds },
    ],
  };
}

export function readingOf(sources: Sources): Reading {
  const { walFsyncSeconds, backendCommitSeconds } = sources.metrics;
  return {
    gauges: Object.values(GAUGES).map((read) => read(sources)),
    counters: Object.values(COUNTERS).map((read) => read(sources)),
    histograms: [walFsyncSeconds.counts, backendCommitSeconds.counts],
  };
}
