/** Progress notifications report the revision up to which a client has received all events. */
import type { ResponseHeader, WatchResponse } from "../api/index.ts";
import type { Revision } from "../base/ids.ts";
import { type Watcher, WatchOption } from "./watcher.ts";

/**
 * The watch id in responses to progress requests (meaning all watchers) and in rejections (meaning
 * none).
 */
export const NO_WATCH_ID = -1n;

/**
 * True when all the watcher's events up to `notified` are queued or read, and `notified` has
 * reached its start revision. A lower progress revision would make the client resume too early.
 */
export function isCaughtUp(watcher: Watcher, notified: Revision): boolean {
  return watcher.state === "synced" && watcher.startRevision <= notified;
}

/** Returns whether a periodic progress notification is due, and starts the next period. */
export function periodEnds(watcher: Watcher, notified: Revision): boolean {
  if (!watcher.has(WatchOption.progressNotify)) return false;
  const { quiet } = watcher;
  watcher.quiet = true;
  return quiet && isCaughtUp(watcher, notified);
}

/** A response header with only the revision. The service fills in the rest. */
export function headerOf(revision: Revision): ResponseHeader {
  return { clusterId: 0n, memberId: 0n, revision, raftTerm: 0 };
}

/** An empty response with that header. This is also the form of a progress notification. */
export function response(watchId: bigint, header: ResponseHeader): WatchResponse {
  return {
    header,
    watchId,
    created: false,
    canceled: false,
    compactRevision: 0,
    cancelReason: "",
    fragment: false,
    events: [],
  };
}
