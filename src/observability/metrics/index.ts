/** Prometheus metrics. */

export type { Loads } from "./client-loads.ts";
export { countedKv } from "./counted-kv.ts";
export { ServerMetrics } from "./metrics.ts";
export { bindMetrics, metricsObserver } from "./observe.ts";
export { ProcessReader } from "./process.ts";
export type { ServedCounts } from "./served.ts";
export { type Counts, countKey, type TrafficCounts } from "./traffic.ts";
