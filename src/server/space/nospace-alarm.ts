/**
 * Raises this member's NOSPACE alarm, and clears NOSPACE alarms that are no longer needed. Both are
 * ordinary alarm requests in the log, so members that run etcd follow them.
 *
 * - A member clears an alarm that it raised for lack of memory.
 * - With autopilot, it also clears one that it raised at the quota, or finds after a restart.
 * - With autopilot, the leader clears those of removed and unreachable members, which cannot.
 * - The member that an alarm names leaves it alone if it saw a client activate it.
 */

import * as api from "../../api/index.ts";
import { hexId, type MemberId } from "../../base/ids.ts";
import { raftRequest } from "../consensus/raft-request.ts";
import type { Parts } from "../member/parts.ts";
import type { ActiveAlarm } from "../state/alarms.ts";
import { type Usage, usageText } from "./pressure.ts";
import { memoryFields } from "./warnings.ts";

type AlarmParts = Parts<"consensus" | "publisher">;

const { NOSPACE } = api.AlarmType;
/** A member that is unreachable for less may be restarting, and would raise its alarm again. */
const ABSENT_MS = 30_000;

export class NoSpaceAlarm {
  readonly #member: AlarmParts;
  /** Why this member has the alarm. Undefined if it has none, or had it before its start. */
  #cause: "quota" | "memory" | "client" | undefined;
  /** The cause of an activation that was proposed and has not been seen applied. */
  #proposed: "quota" | "memory" | undefined;
  #isProposing = false;
  /** Since when the leader has seen each alarmed member unreachable. */
  #absentSinceMs = new Map<bigint, number>();

  constructor(member: AlarmParts) {
    this.#member = member;
  }

  /** True if any member has the alarm. */
  get isActive(): boolean {
    return this.#member.state.alarms.has(NOSPACE);
  }

  raise(cause: "quota" | "memory", usage: Omit<Usage, "level">): void {
    const { memberId, deps, config } = this.#member;
    if (this.#isProposing || this.#alarmed.includes(memberId)) return;
    this.#proposed = cause;
    if (cause === "memory") {
      const advice = "compact, delete keys and leases, or restart with more memory and run `holdfastctl alarm disarm`";
      deps.logger.warn({ ...memoryFields(usage), advice }, "alarm NOSPACE raised: memory limit exceeded");
    } else {
      const advice =
        config.autopilot === true
          ? "delete keys, or raise --quota-backend-bytes; the alarm then clears itself"
          : "compact or raise --quota-backend-bytes, then run `holdfastctl alarm disarm`; --autopilot does this automatically";
      const fields = { "quota-size-bytes": usage.limitBytes, "size-in-use-bytes": usage.usedBytes, advice };
      deps.logger.warn(fields, "alarm NOSPACE raised: database space exceeded");
    }
    void this.#propose(api.AlarmAction.ACTIVATE, memberId);
  }

  onChanged(action: "activated" | "deactivated", alarms: readonly ActiveAlarm[]): void {
    const { memberId, publisher } = this.#member;
    if (!alarms.some((one) => one.alarm === NOSPACE && one.memberId === memberId)) return;
    if (action === "deactivated") this.#cause = undefined;
    else {
      // Until the member is published, it replays entries that an earlier process may have proposed.
      this.#cause = this.#proposed ?? this.#cause ?? (publisher.published ? "client" : undefined);
      this.#proposed = undefined;
    }
  }

  /** Call this regularly while an alarm is active and this member has space and memory. */
  clear(quota: Omit<Usage, "level">): void {
    const { memberId, config, deps } = this.#member;
    const absent = this.#absent();
    if (this.#isProposing) return;
    const isMine = this.#alarmed.includes(memberId);
    if (config.autopilot === true) {
      const usage = `the store uses ${Number.isFinite(quota.limitBytes) ? `${usageText(quota)} of its quota` : "no quota"}`;
      if (isMine && this.#cause !== "client")
        this.#clearByAutopilot(memberId, this.#cause === "memory" ? "memory usage has fallen" : usage);
      else if (absent !== undefined) this.#clearByAutopilot(absent, `that member is removed or unreachable, and ${usage}`);
    } else if (isMine && this.#cause === "memory") {
      void this.#propose(api.AlarmAction.DEACTIVATE, memberId).then((changed) => {
        if (changed) deps.logger.info({}, "alarm NOSPACE cleared: memory usage has fallen");
      });
    }
  }

  get #alarmed(): MemberId[] {
    return this.#member.state.alarms.list(NOSPACE).map(({ memberId }) => memberId as MemberId);
  }

  /** On the leader: an alarmed member that cannot clear its alarm. */
  #absent(): MemberId | undefined {
    const { consensus, deps, memberId, state, transport } = this.#member;
    const nowMs = deps.clock.monotonicMs();
    const others = consensus.driver.isLeader ? this.#alarmed.filter((id) => id !== memberId) : [];
    const unreachable = others.filter((id) => state.membership.get(id) !== undefined && transport.activeSince(id) === undefined);
    this.#absentSinceMs = new Map(unreachable.map((id) => [id, this.#absentSinceMs.get(id) ?? nowMs]));
    return others.find((id) => state.membership.isRemoved(id) || nowMs - (this.#absentSinceMs.get(id) ?? nowMs) >= ABSENT_MS);
  }

  #clearByAutopilot(id: MemberId, reason: string): void {
    this.#absentSinceMs.delete(id);
    void this.#propose(api.AlarmAction.DEACTIVATE, id).then((changed) => {
      if (changed) this.#member.autopilotActions.record("clear-alarm", `cleared the NOSPACE alarm of member ${hexId(id)}`, reason);
    });
  }

  /** Resolves with whether the alarm was changed. After a failure, the next check tries again. */
  async #propose(action: api.AlarmAction, memberId: MemberId): Promise<boolean> {
    this.#isProposing = true;
    const request = raftRequest("alarm", api.AlarmRequest.create({ action, memberId, alarm: NOSPACE }));
    const changed = await this.#member.consensus.proposals.submit<{ response: readonly ActiveAlarm[] }>(request, {}).then(
      ({ response }) => response.length > 0,
      () => false,
    );
    this.#isProposing = false;
    return changed;
  }
}
