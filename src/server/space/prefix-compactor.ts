/**
 * Autopilot's compaction for a prefix whose history has filled its limit. The member that rejected
 * the write proposes it.
 *
 * Invariant: it compacts only if a rejected write then fits. History is shared by all prefixes, so
 * it keeps the longer of the retention and `--autopilot-min-history`.
 */
import * as api from "../../api/index.ts";
import { EtcdError } from "../../base/errors.ts";
import type { Revision } from "../../base/ids.ts";
import type { RevisionAges } from "../background/revision-ages.ts";
import type { ServerConfig } from "../config/config.ts";
import { raftRequest } from "../consensus/raft-request.ts";
import type { Parts } from "../member/parts.ts";
import type { State } from "../state/state.ts";
import type { Limit } from "./limit.ts";
import { retentionOf } from "./retention.ts";

type CompactorParts = Parts<"shutdown" | "installer" | "consensus">;

/** Without a retention or a minimum history. Kubernetes keeps as much. */
const KEPT_DEFAULT_MS = 300_000;
const ROUND_MS = 1000;
/** The rounds take at most 1/20 of the time. */
const ROUNDS_APART = 20;
/** Each step of the search for the revision walks the prefix. */
const SEARCH_STEPS = 8;

/** The age of the history that it keeps besides the retention. Undefined if it never compacts. */
export function keptForLimitsMs(config: ServerConfig): number | undefined {
  const { autopilot, autopilotMinHistoryMs = 0, isRetentionSet, autoCompactionRetention } = config;
  if (autopilot !== true || (isRetentionSet === true && autoCompactionRetention === 0)) return undefined;
  return autopilotMinHistoryMs > 0 || isRetentionSet === true ? autopilotMinHistoryMs : KEPT_DEFAULT_MS;
}

export class PrefixCompactor {
  readonly #member: CompactorParts;
  readonly #ages: RevisionAges;
  readonly #keptMs: number | undefined;
  /** For each full prefix, the greatest size at which a write that it has rejected would fit. */
  readonly #full = new Map<Limit, { readonly fitsAtBytes: number; readonly changes: number }>();
  #isRoundDue = false;

  constructor(member: CompactorParts, ages: RevisionAges) {
    this.#member = member;
    this.#ages = ages;
    this.#keptMs = keptForLimitsMs(member.config);
  }

  onRejected(limit: Limit, fitsAtBytes: number): void {
    if (this.#keptMs === undefined || fitsAtBytes < 0) return;
    const known = this.#full.get(limit);
    if (known?.changes !== limit.changes || known.fitsAtBytes < fitsAtBytes) this.#full.set(limit, { fitsAtBytes, changes: limit.changes });
    this.#schedule(ROUND_MS);
  }

  #schedule(ms: number): void {
    if (this.#isRoundDue || this.#full.size === 0) return;
    this.#isRoundDue = true;
    this.#member.timers.after(ms, () => void this.#round());
  }

  async #round(): Promise<void> {
    const { deps, installer, shutdown, state } = this.#member;
    const startedMs = deps.clock.monotonicMs();
    try {
      for (const [limit, { fitsAtBytes, changes }] of this.#full) {
        // After a compaction or a snapshot, the meters must catch up first.
        if (installer.running || this.#member.state !== state || !limit.meter.isSettled) continue;
        if (limit.changes !== changes || limit.meter.bytes <= fitsAtBytes) this.#full.delete(limit);
        else if (limit.meter.currentBytes <= fitsAtBytes) await this.#free(state, limit, limit.meter.bytes - fitsAtBytes);
      }
    } catch (error) {
      // The next round retries a failed proposal, or a walk that a snapshot has interrupted.
      if (!EtcdError.is(error) && !installer.running && this.#member.state === state) shutdown.onError(error);
    }
    this.#isRoundDue = false;
    if (shutdown.stopped === undefined) this.#schedule(Math.max(ROUND_MS, ROUNDS_APART * (deps.clock.monotonicMs() - startedMs)));
  }

  /** Frees at least half of the history that may go, so that the next write needs no compaction. */
  async #free(state: State, limit: Limit, neededBytes: number): Promise<void> {
    const { autopilotActions, consensus } = this.#member;
    const { store } = state;
    const compacted = store.compactRevision;
    const freedAt = (revision: Revision): Promise<number> => store.meters.freedAt(limit.meter.prefix, revision, state.slicer());
    let [tooOld, revision] = [Math.max(0, compacted), this.#newestToCompact(store.revision)];
    const allBytes = revision > tooOld ? await freedAt(revision) : 0;
    if (allBytes < neededBytes) return;
    for (let step = 0; step < SEARCH_STEPS && revision - tooOld > 1; step += 1) {
      const middle = Math.floor((tooOld + revision) / 2);
      if ((await freedAt(middle)) >= Math.max(neededBytes, allBytes / 2)) revision = middle;
      else tooOld = middle;
    }
    if (store.compactRevision !== compacted || this.#member.state !== state) return;
    await consensus.proposals.submit(raftRequest("compaction", api.CompactionRequest.create({ revision })), {});
    const reason = `history filled the limit of the prefix ${limit.name}`;
    autopilotActions.record("compact", `compacted the history before revision ${revision}`, reason, { revision });
  }

  #newestToCompact(current: Revision): Revision {
    const aged = this.#keptMs ? this.#ages.revisionAged(this.#keptMs) : current;
    return Math.min(current, aged, retentionOf(this.#member.config, this.#ages, current)?.from ?? current);
  }
}
