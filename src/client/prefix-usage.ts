/** The results of `maintenance.usage`. */
import type * as api from "../api/index.ts";
import { utf8Text } from "../base/bytes/bytes.ts";
import type { LimitSetting, PrefixLimit } from "../layouts/prefix-limit.ts";

/** The space of a prefix or of one key. Sizes are in bytes, as the space quota counts them. */
export interface Usage {
  /** The prefix or key, relative to the client's namespace. It is decoded as UTF-8. */
  readonly key: string;
  /** The number of keys that exist now. */
  readonly keys: number;
  readonly currentBytes: number;
  /** Old versions and deleted keys. A compaction frees them. */
  readonly historyBytes: number;
  /** The limit of exactly this prefix, if it has one. */
  readonly limit?: LimitSetting;
  /** The size at which that limit also rejects cleanup. */
  readonly ceiling?: PrefixLimit;
}

export interface UsageReport {
  readonly revision: number;
  readonly total: Usage;
  /** The largest folders, largest first. A folder ends with "/" or ":". */
  readonly folders: readonly Usage[];
  /** Includes the folders that are not listed. */
  readonly folderCount: number;
  /** The keys in no folder. */
  readonly loose: Usage;
  /** The largest keys at any depth, largest first. */
  readonly keys: readonly Usage[];
  /** The limited prefixes within or around the requested one, unless they are outside the namespace. */
  readonly limits: readonly Usage[];
  /** The user may not read all keys with the prefix, and the report covers only the others. */
  readonly partial: boolean;
}

export function usageReportOf(response: api.UsageResponse, namespace: Uint8Array): UsageReport {
  const usageOf = ({
    key,
    keys,
    currentBytes,
    historyBytes,
    limitBytes,
    limitKeys,
    ceilingBytes,
    ceilingKeys,
    separate,
  }: api.Usage): Usage => ({
    key: utf8Text(key.subarray(namespace.length)),
    keys,
    currentBytes,
    historyBytes,
    ...(limitBytes + limitKeys > 0 && {
      limit: { bytes: limitBytes || undefined, keys: limitKeys || undefined, ...(separate && { separate }) },
    }),
    ...(ceilingBytes + ceilingKeys > 0 && { ceiling: { bytes: ceilingBytes || undefined, keys: ceilingKeys || undefined } }),
  });
  return {
    ...response,
    total: usageOf(response.total as api.Usage),
    folders: response.folders.map(usageOf),
    loose: usageOf(response.loose as api.Usage),
    keys: response.keys.map(usageOf),
    limits: response.limits.filter(({ key }) => key.length >= namespace.length).map(usageOf),
  };
}
