/** How close a member is to its space quota and its memory limit. */

export const QUOTA_DEFAULT_BYTES = 2 * 1024 ** 3;

/** The quota in force: the default for 0, none for negative settings. */
export function quotaBytes(setting: number): number {
  if (setting < 0) return Number.POSITIVE_INFINITY;
  return setting === 0 ? QUOTA_DEFAULT_BYTES : setting;
}

export const WARNING_SHARE = 0.8;

export interface Usage {
  readonly usedBytes: number;
  /** Writes are rejected from here on. Infinity if there is no quota. */
  readonly limitBytes: number;
  /** "high" from {@link WARNING_SHARE} of the limit on. */
  readonly level: "ok" | "high" | "full";
  /** The part of `usedBytes` that is only set aside. */
  readonly reservedBytes?: number | undefined;
}

export interface Pressure {
  readonly quota: Usage;
  /** Undefined if the member has no memory gauge. */
  readonly memory: Usage | undefined;
}

export function shareOf({ usedBytes, limitBytes }: Omit<Usage, "level">): number {
  return usedBytes / limitBytes;
}

export function usageOf(usedBytes: number, limitBytes: number): Usage {
  const level = usedBytes >= limitBytes ? "full" : usedBytes >= limitBytes * WARNING_SHARE ? "high" : "ok";
  return { usedBytes, limitBytes, level };
}

/** For example "81 % (1659.0 of 2048.0 MiB)". */
export function usageText(usage: Omit<Usage, "level">): string {
  const mebibytes = (bytes: number): string => (bytes / 1024 ** 2).toFixed(1);
  return `${Math.floor(shareOf(usage) * 100)} % (${mebibytes(usage.usedBytes)} of ${mebibytes(usage.limitBytes)} MiB)`;
}
