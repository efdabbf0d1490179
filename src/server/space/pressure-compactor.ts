/**
 * Autopilot's compaction of the oldest history when the quota or the memory runs short.
 *
 * A member inside a program does not wait for that, because the memory is the program's. Unless the
 * user has set a retention, it also compacts when its history has many times more rows than its
 * live keys.
 *
 * The leader starts first. A follower starts a little later, in case its limits are lower or the
 * leader has no autopilot. Either proposes an ordinary compaction, so all members apply the same.
 *
 * Invariant: no revision that was current within `--autopilot-min-history` is compacted here.
 *
 * Invariant: only pressure shortens a retention that the user has set, and the member then warns.
 */

import * as api from "../../api/index.ts";
import { settlesWithin } from "../../base/async/waiting.ts";
import { EtcdError } from "../../base/errors.ts";
import type { Revision } from "../../base/ids.ts";
import type { MemoryReading } from "../../base/memory-gauge.ts";
import type { HistorySize } from "../../mvcc/index.ts";
import type { CompactionRunner } from "../background/compactor.ts";
import type { RevisionAges } from "../background/revision-ages.ts";
import { raftRequest } from "../consensus/raft-request.ts";
import type { Parts } from "../member/parts.ts";
import { chooseForMemory, chooseForQuota } from "./compaction-choice.ts";
import { COMPACT_SHARE } from "./memory-policy.ts";
import { usageText } from "./pressure.ts";
import { retentionOf } from "./retention.ts";
import type { PressureWarnings } from "./warnings.ts";

type CompactorParts = Parts<"shutdown" | "installer" | "consensus" | "watches">;

export interface CompactionTasks {
  readonly ages: RevisionAges;
  readonly compaction: CompactionRunner;
}

/** Measurements that find nothing to compact take at most 1/20 of the time. */
const MEASUREMENTS_APART = 20;
/** An embedded member keeps at least half of this much history. */
const GUEST_ROWS = 200_000;
const GUEST_ROWS_PER_KEY = 4;
const RETRY_MS = 1000;
/** Well below the request timeout of the writes that may be waiting. */
const RECLAIM_WAIT_MS = 2000;

/** "nothing": no history can be compacted, or too little. "retry": the situation has changed. */
export type RoundOutcome = "compacted" | "nothing" | "retry";

export class PressureCompactor {
  readonly #member: CompactorParts;
  readonly #tasks: CompactionTasks;
  readonly #quotaBytes: number;
  readonly #warnings: PressureWarnings;
  #isRunning = false;
  /** The last round, if it found nothing. */
  #fruitless: { readonly upTo: Revision; readonly sizeInUse: number; readonly retryAtMs: number } | undefined;
  #failedUntilMs = Number.NEGATIVE_INFINITY;
  /** Memory readings up to this collection do not reflect the last compaction. */
  #staleCollections = -1;

  constructor(member: CompactorParts, tasks: CompactionTasks, quotaBytes: number, warnings: PressureWarnings) {
    this.#warnings = warnings;
    this.#tasks = tasks;
    this.#member = member;
    this.#quotaBytes = quotaBytes;
  }

  /** True if the last round found too little history to compact. */
  get foundNothing(): boolean {
    return this.#fruitless !== undefined;
  }

  /** Here and below, `memory` is defined only if the memory policy calls for a compaction. */
  isPressed(memory: MemoryReading | undefined): boolean {
    return memory !== undefined || this.#hasExcessHistory || this.#member.state.sizeInUse >= this.#quotaBytes * this.#share;
  }

  /**
   * Starts a round if one is due, and returns its outcome. Never rejects. `blockedBytes` is defined
   * if the quota is reached: it is the size of the largest waiting write, or 0.
   */
  consider(memory: MemoryReading | undefined, blockedBytes: number | undefined): Promise<RoundOutcome> | undefined {
    const { state, deps, installer } = this.#member;
    if (state.store.compactionPending) this.#staleCollections = memory?.collections ?? this.#staleCollections;
    if (this.#isRunning || state.store.isShrinking || installer.running) return undefined;
    const nowMs = deps.clock.monotonicMs();
    if (nowMs < this.#failedUntilMs) return undefined;
    const fresh = memory !== undefined && memory.collections > this.#staleCollections ? memory : undefined;
    if (blockedBytes === undefined && !(this.isPressed(fresh) && this.#mayHaveChanged(nowMs))) return undefined;
    this.#isRunning = true;
    return this.#round(fresh, blockedBytes ?? 0, nowMs)
      .catch((error: unknown) => this.#onError(error))
      .finally(() => {
        this.#isRunning = false;
      });
  }

  get #hasExcessHistory(): boolean {
    const { config, deps, state, consensus, watches } = this.#member;
    if (config.isRetentionSet === true) return false;
    const { rowCount, keyCount } = state.store;
    if (rowCount - keyCount < Math.max(GUEST_ROWS, GUEST_ROWS_PER_KEY * keyCount)) return false;
    const isGuest = config.isReplica === true || deps.memory?.isShared === true;
    return isGuest && consensus.driver.isLeader && watches.hub.stats.slowWatchers === 0;
  }

  get #share(): number {
    return this.#member.consensus.driver.isLeader ? COMPACT_SHARE.leader : COMPACT_SHARE.follower;
  }

  /** The newest revision that may be compacted. */
  get #upTo(): Revision {
    const { config, state } = this.#member;
    const keptMs = config.autopilotMinHistoryMs ?? 0;
    return keptMs === 0 ? state.store.revision : Math.min(state.store.revision, this.#tasks.ages.revisionAged(keptMs));
  }

  #mayHaveChanged(nowMs: number): boolean {
    const last = this.#fruitless;
    if (last === undefined) return true;
    if (last.upTo === this.#upTo) return false;
    const grownBytes = this.#member.state.sizeInUse - last.sizeInUse;
    return nowMs >= last.retryAtMs || grownBytes >= Math.abs(this.#quotaBytes - last.sizeInUse) / 4;
  }

  async #round(memory: MemoryReading | undefined, blockedBytes: number, startMs: number): Promise<RoundOutcome> {
    const member = this.#member;
    const { state } = member;
    const { store } = state;
    const compacted = store.compactRevision;
    await this.#letDiskSpaceReturn();
    const upTo = this.#upTo;
    await state.writer.flushed();
    const history = beyond(await store.historySizes(upTo), compacted);
    if (member.state !== state || store.compactRevision !== compacted) return "retry";
    const choice = this.#choose(history, memory, blockedBytes);
    if (choice === undefined) {
      const nowMs = member.deps.clock.monotonicMs();
      const retryAtMs = nowMs + Math.max(RETRY_MS, (nowMs - startMs) * MEASUREMENTS_APART);
      this.#fruitless = { upTo, sizeInUse: state.sizeInUse, retryAtMs };
      return "nothing";
    }
    this.#fruitless = undefined;
    const { revision, bytes } = choice.size;
    await member.consensus.proposals.submit(raftRequest("compaction", api.CompactionRequest.create({ revision })), {}, "urgent");
    this.#staleCollections = memory?.collections ?? this.#staleCollections;
    const fields = { revision, "freed-bytes": bytes, "kept-revisions": store.revision - revision };
    const retention = retentionOf(member.config, this.#tasks.ages, store.revision);
    const cut = retention !== undefined && revision > retention.from ? retention.text : undefined;
    const despite = cut === undefined ? "" : `, although the retention keeps ${cut}`;
    member.autopilotActions.record("compact", `compacted the history before revision ${revision}${despite}`, choice.reason, fields);
    if (cut !== undefined) this.#warnings.retentionCut(cut, choice.reason, revision);
    return "compacted";
  }

  /** Otherwise fast writers could fill the disk with compacted rows. They wait at the quota. */
  async #letDiskSpaceReturn(): Promise<void> {
    const { deps, state } = this.#member;
    if (state.store.isRemovalHeldUp) return;
    const { compaction } = this.#tasks;
    // The runner starts to reclaim in the same step in which it reports the end of a compaction.
    const returned = compaction.finished(undefined).then(() => compaction.reclaiming);
    await settlesWithin(deps.clock, RECLAIM_WAIT_MS, returned);
  }

  #choose(
    history: readonly HistorySize[],
    memory: MemoryReading | undefined,
    blockedBytes: number,
  ): { size: HistorySize; reason: string } | undefined {
    const { sizeInUse, store } = this.#member.state;
    const limitBytes = this.#quotaBytes;
    const neededBytes = sizeInUse + blockedBytes;
    const forQuota = neededBytes >= limitBytes * this.#share ? chooseForQuota(history, neededBytes, limitBytes) : undefined;
    if (forQuota !== undefined)
      return { size: forQuota, reason: `the store used ${usageText({ usedBytes: sizeInUse, limitBytes })} of its quota` };
    const size = chooseForMemory(history, { rows: store.rowCount, keyBytes: store.indexSize.keyBytes });
    if (size === undefined) return undefined;
    if (memory !== undefined) return { size, reason: `the member used ${usageText(memory)} of its memory limit` };
    return this.#hasExcessHistory ? { size, reason: `the store held ${store.rowCount} changes for ${store.keyCount} keys` } : undefined;
  }

  #onError(error: unknown): RoundOutcome {
    const { deps, shutdown } = this.#member;
    if (!EtcdError.is(error)) shutdown.onError(error);
    // "compacted": another member or a client was faster.
    else if (error.reason !== "compacted") {
      this.#failedUntilMs = deps.clock.monotonicMs() + RETRY_MS;
      if (shutdown.stopped === undefined) deps.logger.warn({ error: error.message }, "failed to compact under pressure; retrying");
    }
    return "retry";
  }
}

/** What further compactions would remove, besides the rows that the one at `compacted` has left. */
function beyond(history: readonly HistorySize[], compacted: Revision): HistorySize[] {
  const { rows = 0, bytes = 0, keyBytes = 0 } = history.findLast(({ revision }) => revision <= compacted) ?? {};
  return history
    .filter(({ revision }) => revision > compacted)
    .map((size) => ({ revision: size.revision, rows: size.rows - rows, bytes: size.bytes - bytes, keyBytes: size.keyBytes - keyBytes }));
}
