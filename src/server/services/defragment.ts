/**
 * Maintenance.Defragment: erases compacted history, and former users and roles, from the store's
 * files while the member serves.
 *
 * Invariant: after a successful call, no file of the store holds what a compaction or an auth
 * request removed before the call. A member without a leader may not know them all. It still
 * defragments, because that can free the space that it needs to recover, but the call then fails.
 */
import * as api from "../../api/index.ts";
import { pause } from "../../base/async/waiting.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import { NO_MEMBER } from "../../base/ids.ts";
import { formatDurationMs } from "../../base/text/go-duration.ts";
import { BackendClosedError } from "../../storage/backend/index.ts";
import type { MaintenanceService } from "../calls/services.contract.ts";
import type { State } from "../state/state.ts";
import type { ServiceCore } from "./core.ts";

/** A defragmentation fails if a compaction is held up for so long. */
const HELD_UP_MS_MAX = 30_000;
const POLL_MS = 20;
const WITHOUT_LEADER =
  "holdfast: this member has defragmented its store, but has no leader and may still hold data that the cluster has removed; to erase that data, defragment again when it has a leader";

type DefragmentCore = Pick<
  ServiceCore,
  "clock" | "access" | "requireServing" | "leader" | "linearizable" | "reading" | "onTimed" | "logger"
>;

export interface DefragmentDependencies {
  /** See `IndexSaver.discard`. */
  discardSavedIndex(): Promise<void>;
  onDefragment(running: boolean): void;
}

export function createDefragment(core: DefragmentCore, deps: DefragmentDependencies): MaintenanceService["defragment"] {
  const { clock, logger } = core;
  /** Never rejects. */
  let last: Promise<unknown> = Promise.resolve();
  /** Callers share a run only until it begins, because it may miss what was removed since. */
  let next: Promise<void> | undefined;

  async function run(): Promise<void> {
    next = undefined;
    const startMs = clock.monotonicMs();
    deps.onDefragment(true);
    logger.info({}, "starting defragment");
    try {
      // A snapshot may replace the store, and have a compaction pending too.
      for (let isErased = false; !isErased;) isErased = await erase(await core.reading(undefined, usable));
      logger.info({ took: formatDurationMs(Math.round(clock.monotonicMs() - startMs)) }, "finished defragment");
    } catch (error) {
      logger.warn({ error: String(error) }, "failed to defragment");
      throw error;
    } finally {
      deps.onDefragment(false);
      core.onTimed("defragmentation", clock.monotonicMs() - startMs);
    }
  }

  /** False if the state was closed meanwhile. */
  async function erase(state: State): Promise<boolean> {
    try {
      await awaitCompaction(state);
      await state.defragment();
      // Last, so that the next save does not take the disk space that the merges need.
      await deps.discardSavedIndex();
      return true;
    } catch (error) {
      if (!(error instanceof BackendClosedError)) throw error;
      core.requireServing({});
      await pause(clock, POLL_MS, undefined);
      return false;
    }
  }

  async function awaitCompaction({ store, writer }: State): Promise<void> {
    const revision = store.compactRevision;
    let progressMs = clock.monotonicMs();
    while (!store.hasRemovedUpTo(revision)) {
      if (writer.failed !== undefined) throw writer.failed;
      if (!store.isRemovalHeldUp) progressMs = clock.monotonicMs();
      else if (clock.monotonicMs() - progressMs > HELD_UP_MS_MAX) {
        const problem = `a backup, a snapshot or a read has held up the compaction at revision ${revision} for ${HELD_UP_MS_MAX / 1000} s`;
        throw new EtcdError("unavailable", GrpcCode.Unavailable, `holdfast: ${problem}; defragment again when it has ended`);
      }
      await pause(clock, POLL_MS, undefined);
    }
  }

  /** A compaction may have gone through another member. False if there is no leader to confirm it. */
  async function catchUp(signal: AbortSignal | undefined): Promise<boolean> {
    if (core.leader === NO_MEMBER) return false;
    try {
      await core.linearizable(signal);
      return true;
    } catch (error) {
      if (core.leader !== NO_MEMBER) throw error;
      return false;
    }
  }

  return async (_request, context) => {
    core.requireServing(context);
    await core.access.requireRoot(context);
    const isCurrent = await catchUp(context.signal);
    if (!isCurrent) logger.warn({}, "defragmenting without a leader; data that other members have removed may remain");
    next ??= last.then(run);
    const result = next;
    last = Promise.allSettled([result]);
    await result;
    // Not `Unavailable`, which etcd's client would retry until it reports only its deadline.
    if (!isCurrent) throw new EtcdError("not-erased", GrpcCode.FailedPrecondition, WITHOUT_LEADER);
    return api.DefragmentResponse.create();
  };
}

/** @throws BackendClosedError, so that `reading` waits for the next state */
async function usable(state: State): Promise<State> {
  await state.writer.flushed();
  return state;
}
