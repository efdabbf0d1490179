/**
 * The leader's compaction by `--auto-compaction-retention` (docs/reference/semantics.md).
 *
 * `periodic` samples the revision every tenth of the retention, and at least every six minutes. The
 * samples survive restarts, and the downtime counts by the wall clock.
 */

import * as api from "../../api/index.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import { EtcdError } from "../../base/errors.ts";
import type { Revision } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import type { MvccStore } from "../../mvcc/index.ts";
import { type RevisionAges, samplingMs } from "./revision-ages.ts";

export interface AutoCompactorOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly mode: "periodic" | "revision";
  /** Milliseconds or revisions; 0 = off. */
  readonly retention: number;
  readonly ages: Pick<RevisionAges, "revisionAged">;
  isLeader(): boolean;
  store(): Pick<MvccStore, "revision" | "compactRevision">;
  compact(request: api.CompactionRequest): Promise<unknown>;
}

const HOUR_MS = 3_600_000;
const REVISION_MODE_MS = 300_000;
/** Nothing precedes the revision of an empty store. */
const EMPTY_REVISION = 1;

export class AutoCompactor {
  readonly #options: AutoCompactorOptions;
  #timer: Timer | undefined;
  #compactedMs = Number.NEGATIVE_INFINITY;
  #stopped = false;

  constructor(options: AutoCompactorOptions) {
    this.#options = options;
  }

  /** Compacts immediately if that is due, because the process may not live for a whole interval. */
  start(): void {
    if (this.#options.retention > 0) void this.#run();
  }

  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
  }

  async #run(): Promise<void> {
    const { clock, mode, retention } = this.#options;
    if (!this.#stopped && this.#options.isLeader()) await this.#compact(this.#target());
    if (this.#stopped) return;
    this.#timer = clock.timer(mode === "periodic" ? samplingMs(retention) : REVISION_MODE_MS, () => void this.#run());
  }

  /** In periodic mode, the revision of one retention ago, once per period. 0 if it is not time. */
  #target(): Revision {
    const { ages, clock, mode, retention } = this.#options;
    if (mode === "revision") return this.#options.store().revision - retention;
    return clock.monotonicMs() - this.#compactedMs < Math.min(retention, HOUR_MS) ? 0 : ages.revisionAged(retention);
  }

  async #compact(target: Revision): Promise<void> {
    const { logger, clock, mode } = this.#options;
    if (target <= Math.max(EMPTY_REVISION, this.#options.store().compactRevision)) return;
    logger.info({ revision: target, "compact-mode": mode }, "starting auto compaction");
    try {
      await this.#options.compact(api.CompactionRequest.create({ revision: target }));
    } catch (error) {
      if (!(EtcdError.is(error) && error.reason === "compacted")) {
        logger.warn({ revision: target, error: String(error) }, "failed auto compaction");
        return;
      }
    }
    this.#compactedMs = clock.monotonicMs();
    logger.info({ revision: target, "compact-mode": mode }, "completed auto compaction");
  }
}
