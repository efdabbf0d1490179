/** Configures the store and the snapshots of a member. */

import type { ServerConfig, ServerDependencies } from "../config/config.ts";
import type { ServerObserver } from "../member/observer.ts";
import { Snapshots } from "../snapshots/snapshots.ts";
import type { StateOptions } from "../state/state.ts";
import type { Assembled, Built } from "./member.ts";
import { readState } from "./service-core.ts";

type Earlier = Built<"shutdown">;

/** Interval between progress log lines while a large store is opened. */
const PROGRESS_MS = 1000;
const BLOCKING_READ_LOG_MS = 60_000;

/** `onFailed` is called when a write to the store fails. */
export function stateOptionsOf(
  config: ServerConfig,
  deps: ServerDependencies,
  observer: ServerObserver | undefined,
  onFailed: (error: Error) => void,
): Omit<StateOptions, "backend"> {
  let loggedMs = deps.clock.monotonicMs();
  let warnedMs = Number.NEGATIVE_INFINITY;
  return {
    valueCacheBytes: config.valueCacheBytes,
    rangeCacheBytes: config.rangeCacheBytes,
    onIndexRefused: (reason) => deps.logger.info({ reason }, "cannot use the saved key index; reading all rows"),
    // CompactHashCheck compares the hashes that compactions have computed.
    hashedBytesMax: config.compactHashCheckMs > 0 ? Number.POSITIVE_INFINITY : undefined,
    learnersMax: config.maxLearners,
    responseBytesMax: config.limits?.responseBytesMax,
    responsePieceBytes: config.limits?.responsePieceBytes,
    pendingBytesMax: config.limits?.pendingBytesMax,
    yieldNow: () => new Promise<void>((resolve) => deps.defer(resolve)),
    nextBackgroundSlice: deps.scheduler?.nextBackgroundSlice,
    nowMs: () => deps.clock.monotonicMs(),
    timer: (ms, fn) => deps.clock.timer(ms, fn),
    onProgress: (rows) => {
      const now = deps.clock.monotonicMs();
      if (now - loggedMs < PROGRESS_MS) return;
      loggedMs = now;
      deps.logger.info({ rows }, "restoring the key index");
    },
    onBlockingRead: () => {
      observer?.onBlockingRead?.();
      const now = deps.clock.monotonicMs();
      if (now - warnedMs < BLOCKING_READ_LOG_MS) return;
      warnedMs = now;
      deps.logger.warn({}, "a write read a row that was not prefetched, which can block the event loop; please report this as a bug");
    },
    onBackendFailed: onFailed,
    ...(observer?.onBackendCommit === undefined ? {} : { onCommitMs: (ms: number) => observer?.onBackendCommit?.(ms) }),
  };
}

export function createSnapshots(member: Earlier, assembled: Assembled): Snapshots {
  const { config, deps, booted, transport } = member;
  const snapshots = new Snapshots({
    config,
    ports: deps,
    wal: booted.wal,
    clusterId: booted.clusterId,
    state: () => member.state,
    reading: (signal, read) => readState(assembled(), signal, read),
    transport,
    storage: booted.storage,
    driver: () => assembled().consensus.driver,
    onFatal: (error) => member.shutdown.onError(error),
    onTimed: (work, milliseconds) => member.observer.onTimed?.(work, milliseconds),
  });
  booted.storage.setSnapshotSource((from) => snapshots.offer(from));
  return snapshots;
}
