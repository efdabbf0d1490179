/** The leader raises the cluster's format level to the highest that all members understand. */

import type { Vitals } from "../../api/diagnostics.contract.ts";
import * as api from "../../api/index.ts";
import type { MemberId } from "../../base/ids.ts";
import { CallDeadline } from "../calls/call-deadline.ts";
import { raftRequest } from "../consensus/raft-request.ts";
import type { Parts } from "../member/parts.ts";
import { FORMAT_LEVEL } from "../state/format-level.ts";

export type VitalsOf = (id: MemberId, deadline: CallDeadline) => Promise<Vitals>;

/** In election timeouts. */
const RETRY_AFTER = 5;

export class FormatRaiser {
  readonly #member: Parts<"consensus">;
  readonly #vitalsOf: VitalsOf;
  #dueMs = 0;
  /** Counts `restart`, which outdates the reports that are being collected. */
  #round = 0;

  constructor(member: Parts<"consensus">, vitalsOf: VitalsOf) {
    this.#member = member;
    this.#vitalsOf = vitalsOf;
  }

  /** To be called when this member begins to lead, and when any member has started or left. */
  restart(): void {
    this.#round += 1;
    this.#dueMs = 0;
    this.tick();
  }

  /** To be called once per heartbeat interval. */
  tick(): void {
    const { state, deps, config } = this.#member;
    if (state.membership.formatLevel >= FORMAT_LEVEL || !state.lessor.primary || deps.clock.monotonicMs() < this.#dueMs) return;
    this.#dueMs = deps.clock.monotonicMs() + RETRY_AFTER * config.electionMs;
    this.#raise().catch((error: unknown) => deps.logger.debug({ error: String(error) }, "failed to raise the format level"));
  }

  async #raise(): Promise<void> {
    const { state, deps, config, memberId, consensus } = this.#member;
    const round = this.#round;
    const leaderTerm = consensus.driver.term;
    const deadline = new CallDeadline(deps.clock, 2 * config.electionMs, undefined);
    let formatLevel = FORMAT_LEVEL;
    try {
      for (const { id, name } of state.membership.list()) {
        // A member without a name has never started. It lowers the level when it does.
        if (id !== memberId && name !== "") formatLevel = Math.min(formatLevel, (await this.#vitalsOf(id, deadline)).formatLevel ?? 0);
        if (formatLevel <= state.membership.formatLevel) return;
      }
    } finally {
      deadline.done();
    }
    if (round !== this.#round) return;
    // A member that does not know the level applies this entry without any effect.
    const nothing = api.LeaseCheckpointRequest.create({ checkpoints: [] });
    await consensus.proposals.submit(raftRequest("lease-checkpoint", nothing, { leaderTerm, formatLevel }), {}, "urgent");
    deps.logger.info({ "format-level": formatLevel }, "raised the format level, because all members understand it");
  }
}
