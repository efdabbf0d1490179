/** Warns when usage approaches the quota or the memory limit, and when that shortens the retention. */
import type { Revision } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import type { MemoryReading } from "../../base/memory-gauge.ts";
import { shareOf, type Usage, usageText, WARNING_SHARE } from "./pressure.ts";

/** Usage must fall below this share before it causes another warning. */
const REARM_SHARE = 0.7;

export interface WarningsOptions {
  readonly logger: Logger;
  readonly autopilot: boolean;
  /** For the program that embeds the member. `text` names its options instead of flags. */
  onWarning(code: string, text: string): void;
}

export class PressureWarnings {
  readonly #options: WarningsOptions;
  readonly #given = { quota: false, memory: false, retention: false };

  constructor(options: WarningsOptions) {
    this.#options = options;
  }

  quota(usedBytes: number, limitBytes: number, isLasting: boolean): void {
    if (!this.#isDue("quota", usedBytes / limitBytes, isLasting)) return;
    const { logger, autopilot, onWarning } = this.#options;
    const advice = (autopilotName: string, quotaName: string): string =>
      `${autopilot ? "" : `set ${autopilotName} to compact history automatically, `}delete keys, or raise ${quotaName}`;
    const usage = usageText({ usedBytes, limitBytes });
    logger.warn(
      { usage, "size-in-use-bytes": usedBytes, "quota-size-bytes": limitBytes, advice: advice("--autopilot", "--quota-backend-bytes") },
      "database space is nearly exceeded; writes will be rejected at the quota",
    );
    onWarning(
      "HOLDFAST_QUOTA",
      `The store uses ${usage} of its quota, and rejects writes at 100 %. To prevent that, ${advice("`autopilot: true`", "`quotaBackendBytes`")}.`,
    );
  }

  memory(reading: MemoryReading | undefined): void {
    if (!this.#isDue("memory", reading === undefined ? 0 : shareOf(reading)) || reading === undefined) return;
    const { logger, autopilot, onWarning } = this.#options;
    const more = reading.kind === "heap" ? "raise Node's --max-old-space-size" : "give the process more memory";
    const advice = (autopilotName: string): string =>
      `${autopilot ? "" : `set ${autopilotName} to compact history automatically, `}delete keys and leases, or ${more}`;
    const usage = usageText(reading);
    logger.warn(
      { usage, ...memoryFields(reading), advice: advice("--autopilot") },
      "memory is nearly exhausted; writes will be rejected at the limit",
    );
    onWarning(
      "HOLDFAST_MEMORY",
      `The member uses ${usage} of its memory limit, and rejects writes at 100 %. To prevent that, ${advice("`autopilot: true`")}.`,
    );
  }

  /** The log reports each such compaction. The program hears of the first. */
  retentionCut(retention: string, reason: string, revision: Revision): void {
    const { logger, onWarning } = this.#options;
    const advice = (minHistoryName: string): string =>
      `raise that limit, shorten the retention, or set ${minHistoryName} to reject writes instead`;
    logger.warn(
      { retention, reason, revision, advice: advice("--autopilot-min-history") },
      "autopilot compacted history within the retention",
    );
    if (this.#given.retention) return;
    this.#given.retention = true;
    onWarning(
      "HOLDFAST_RETENTION",
      `The retention keeps ${retention}, but autopilot compacted the history before revision ${revision}, because ${reason}. To prevent that, ${advice("`autopilotMinHistory`")}.`,
    );
  }

  #isDue(resource: "quota" | "memory", share: number, isLasting = true): boolean {
    if (share < REARM_SHARE) this.#given[resource] = false;
    if (share < WARNING_SHARE || !isLasting || this.#given[resource]) return false;
    this.#given[resource] = true;
    return true;
  }
}

export function memoryFields({ usedBytes, limitBytes }: Omit<Usage, "level">): Record<string, number> {
  return { "memory-used-bytes": usedBytes, "memory-limit-bytes": limitBytes };
}
