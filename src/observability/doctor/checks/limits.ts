/** Checks of the limits of prefixes. */

import type { PrefixSpace } from "../../../api/diagnostics.contract.ts";
import { count, plural, size } from "../../../base/text/amounts.ts";
import { hasMuchHistory } from "../../../layouts/prefix-limit.ts";
import { type Check, finding, namesOf } from "../subject.ts";
import { HIGH_SHARE } from "./storage.ts";

const LISTED_MAX = 5;
const UNLIMITED = Number.POSITIVE_INFINITY;

const bytesShare = ({ currentBytes, historyBytes, limitBytes = UNLIMITED }: PrefixSpace): number =>
  (currentBytes + historyBytes) / limitBytes;
const keysShare = ({ keys, limitKeys = UNLIMITED }: PrefixSpace): number => keys / limitKeys;
const shareOf = (limit: PrefixSpace): number => Math.max(bytesShare(limit), keysShare(limit));

/** Whether the rejected write would not even fit the empty prefix. */
function isOversized({ rejected, limitBytes = UNLIMITED, limitKeys = UNLIMITED }: PrefixSpace): boolean {
  return rejected !== undefined && (rejected.bytes > limitBytes || rejected.keys > limitKeys);
}

/** A limit rejects large writes well below 100 %. */
export function isFull(limit: PrefixSpace): boolean {
  return (limit.rejected !== undefined && !isOversized(limit)) || shareOf(limit) >= 1;
}

const nearlyFull: Check = ({ limits = [], isRestricted }) => {
  const high = limits
    .filter((limit) => limit.rejected !== undefined || shareOf(limit) >= HIGH_SHARE)
    .sort((a, b) => Number(isFull(b)) - Number(isFull(a)) || shareOf(b) - shareOf(a));
  return high.slice(0, LISTED_MAX).map((limit, at) => {
    const more = at === LISTED_MAX - 1 && high.length > LISTED_MAX ? ` holdfastctl limit list shows ${high.length - LISTED_MAX} more.` : "";
    const effect = isFull(limit) || isOversized(limit) ? "" : "Writes to it are rejected at 100 %. ";
    const byRoot = isRestricted === true ? " Only root can compact or raise a limit." : "";
    return finding("prefix-limit", "warning", [], summaryOf(limit) + more, effect + remedyFor(limit) + byRoot);
  });
};

function summaryOf(limit: PrefixSpace): string {
  const { prefix, keys, currentBytes, historyBytes, limitBytes = UNLIMITED, limitKeys = UNLIMITED, rejected } = limit;
  const lacksBytes = currentBytes + historyBytes + (rejected?.bytes ?? 0) > limitBytes;
  const isKeys = rejected === undefined ? keysShare(limit) > bytesShare(limit) : !lacksBytes && limitKeys < UNLIMITED;
  const amount = isKeys ? `${count(keys)} of ${plural(limitKeys, "key")}` : `${size(currentBytes + historyBytes)} of ${size(limitBytes)}`;
  const name = `The prefix ${JSON.stringify(prefix)}`;
  const state = isFull(limit)
    ? `${name} is full (${amount})`
    : `${name} uses ${Math.floor(100 * shareOf(limit))} % of its limit (${amount})`;
  if (rejected === undefined) return isFull(limit) ? `${state}, and its limit rejects writes.` : `${state}.`;
  return `${state}. Its limit rejected a write of ${isKeys ? plural(rejected.keys, "new key") : size(rejected.bytes)}.`;
}

/** After these steps, the rejected write fits. Without one, the prefix is no longer nearly full. */
function remedyFor({ keys, currentBytes, historyBytes, limitBytes = UNLIMITED, limitKeys = UNLIMITED, rejected }: PrefixSpace): string {
  const flags = (limitBytes < UNLIMITED ? " --bytes SIZE" : "") + (limitKeys < UNLIMITED ? " --keys NUMBER" : "");
  const raise = `it with holdfastctl limit set PREFIX${flags}.`;
  const bytesMax = rejected === undefined ? HIGH_SHARE * limitBytes : limitBytes - rejected.bytes;
  const keysMax = rejected === undefined ? HIGH_SHARE * limitKeys : limitKeys - rejected.keys;
  if (bytesMax < 0 || keysMax < 0) return `That write is larger than the limit. Raise ${raise}`;
  if (currentBytes + historyBytes <= bytesMax) return `Delete keys there, or raise ${raise}`;
  if (currentBytes > bytesMax || !hasMuchHistory(currentBytes, historyBytes) || (keys > keysMax && rejected?.keys !== 0))
    return `Delete keys there and then compact, or raise ${raise}`;
  return `${size(historyBytes)} of it is history. Compact (holdfastctl compact REVISION), or raise ${raise}`;
}

const notEnforced: Check = ({ limits = [], members }) => {
  const etcds = members.filter(({ runs }) => runs === "etcd");
  if (limits.length === 0 || etcds.length === 0) return [];
  const summary = `The limits of prefixes are not enforced on ${namesOf(etcds)}.`;
  const advice = "Only the member that receives a write checks it. Replace etcd there, or point the clients at the other members.";
  return [finding("limits-not-enforced", "warning", etcds, summary, advice)];
};

export const LIMIT_CHECKS: readonly Check[] = [nearlyFull, notEnforced];
