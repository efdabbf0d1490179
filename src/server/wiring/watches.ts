/** Builds the watch hub and the task that lets lagging watchers catch up. */

import { MESSAGE_OVERHEAD_BYTES } from "../../base/net/message-limits.ts";
import { BatchingThreshold, WatchHub } from "../../watch/index.ts";
import { WatchCatchUp } from "../background/watch-catch-up.ts";
import type { Parts, Watches } from "../member/parts.ts";

const WATCH_STREAM_BYTES_MAX = 16 * 1024 * 1024;
const WATCHERS_PER_STREAM_MAX = 1_000_000;
const CATCH_UP_REVISIONS_MAX = 1000;
/** About 8,000 small events, and more than a request of the default size can put. */
const REVISION_BYTES_MAX = 4 * 1024 * 1024;

export function createWatches(member: Parts<"shutdown" | "installer">): Watches {
  const { config, deps } = member;
  const limits = config.limits ?? {};
  const hub: WatchHub = new WatchHub({
    source: member.state.store,
    streamBytesMax: limits.watchStreamBytesMax ?? WATCH_STREAM_BYTES_MAX,
    fragmentBytes: config.maxRequestBytes + MESSAGE_OVERHEAD_BYTES,
    catchUpRevisionsMax: limits.catchUpRevisionsMax ?? CATCH_UP_REVISIONS_MAX,
    watchersPerStreamMax: WATCHERS_PER_STREAM_MAX,
    recentEventsBytesMax: limits.recentEventsBytesMax,
    watcherBytesMax: limits.watcherBytesMax,
    revisionBytesMax: REVISION_BYTES_MAX,
    batching: new BatchingThreshold(deps.clock, limits.unbatchedResponsesPerSecond),
    yieldNow: () => new Promise<void>((resolve) => deps.defer(resolve)),
    nextCatchUpSlice: member.scheduler.nextBackgroundSlice,
    second: () => new Promise<void>((resolve) => member.timers.after(1000, resolve)),
    onFailure: (error) => catchUp.fail(error),
    onLagging: () => deps.defer(() => catchUp.kick()),
  });
  const catchUp = new WatchCatchUp({
    timers: member.timers,
    hub: () => hub,
    store: () => member.state.store,
    mayRun: () => !member.installer.running && member.shutdown.stopped === undefined,
    onFatal: (error) => member.shutdown.onError(error),
  });
  return { hub, catchUp };
}
