/** Watches: the hub, which the applier feeds, and the client streams. */
export { BatchingThreshold } from "./batching-threshold.ts";
export type { WatchHubInterface, WatchHubOptions, WatchSource, WatchStreamInterface } from "./hub.contract.ts";
export { WatchHub } from "./hub.ts";
export { WatchReader } from "./reader.ts";
export { type StreamHost, WatchStream } from "./stream.ts";
