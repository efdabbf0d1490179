/** Records what autopilot does: in the log, in a metric, and in a short list for the console. */
import type { Clock } from "../../base/clock.ts";
import type { LogFields, Logger } from "../../base/logger.ts";

/** The `action` label of `holdfast_autopilot_actions_total`. */
export type AutopilotActionKind =
  "compact" | "clear-alarm" | "add-standby" | "promote" | "demote" | "update" | "remove" | "transfer-leadership";

export interface AutopilotAction {
  /** Wall-clock time. */
  readonly atMs: number;
  readonly kind: AutopilotActionKind;
  /** What was done, such as "removed member c (8e9e05c52164694d)". */
  readonly summary: string;
  /** Why, with the values, such as "it has been unreachable for 5m0s". */
  readonly reason: string;
}

export interface AutopilotActionsOptions {
  readonly clock: Pick<Clock, "wallMs">;
  readonly logger: Logger;
  onAction(kind: AutopilotActionKind): void;
}

/** For each kind, so that frequent compactions do not displace a membership change. */
const KEPT_PER_KIND = 20;

export class AutopilotActions {
  readonly #options: AutopilotActionsOptions;
  readonly #recent: AutopilotAction[] = [];

  constructor(options: AutopilotActionsOptions) {
    this.#options = options;
  }

  /** Call this after the action has succeeded. `fields` appear only in the log. */
  record(kind: AutopilotActionKind, summary: string, reason: string, fields: LogFields = {}): void {
    const { clock, logger } = this.#options;
    logger.info({ action: kind, summary, reason, ...fields }, "autopilot action");
    this.#options.onAction(kind);
    this.#recent.unshift({ atMs: clock.wallMs(), kind, summary, reason });
    const oldest = this.#recent.filter((action) => action.kind === kind)[KEPT_PER_KIND];
    if (oldest !== undefined) this.#recent.splice(this.#recent.indexOf(oldest), 1);
  }

  /** This member's actions since it started, newest first. */
  recent(): readonly AutopilotAction[] {
    return [...this.#recent];
  }
}
