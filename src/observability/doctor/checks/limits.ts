/** Checks of the limits of prefixes. */

import type { MemberReport, PrefixSpace } from "../../../api/diagnostics.contract.ts";
import { count, plural, size } from "../../../base/text/amounts.ts";
import { type Check, finding, namesOf } from "../subject.ts";
import { HIGH_SHARE } from "./storage.ts";

const LISTED_MAX = 5;
const UNLIMITED = Number.POSITIVE_INFINITY;

const bytesShare = ({ currentBytes, historyBytes, limitBytes = UNLIMITED }: PrefixSpace): number =>
  (currentBytes + historyBytes) / limitBytes;
const keysShare = ({ keys, limitKeys = UNLIMITED }: PrefixSpace): number => keys / limitKeys;
const shareOf = (limit: PrefixSpace): number => Math.max(bytesShare(limit), keysShare(limit));

/** The members that are known not to enforce limits. */
export function withoutLimits(members: readonly MemberReport[]): MemberReport[] {
  return members.filter(({ runs, vitals }) => runs === "etcd" || (vitals !== undefined && vitals.enforcesLimits !== true));
}

const nearlyFull: Check = ({ limits = [] }) => {
  const high = limits.filter((limit) => shareOf(limit) >= HIGH_SHARE).sort((a, b) => shareOf(b) - shareOf(a));
  return high.slice(0, LISTED_MAX).map((limit, at) => {
    const { prefix, keys, currentBytes, historyBytes, limitBytes = UNLIMITED, limitKeys = UNLIMITED } = limit;
    const isKeys = keysShare(limit) > bytesShare(limit);
    const amount = isKeys ? `${count(keys)} of ${plural(limitKeys, "key")}` : `${size(currentBytes + historyBytes)} of ${size(limitBytes)}`;
    const more = at === LISTED_MAX - 1 && high.length > LISTED_MAX ? ` holdfastctl limit list shows ${high.length - LISTED_MAX} more.` : "";
    const summary = `The prefix ${JSON.stringify(prefix)} uses ${Math.floor(100 * shareOf(limit))} % of its limit (${amount}).${more}`;
    let remedy = isKeys ? "Delete keys there" : "Delete keys there and then compact";
    if (!isKeys && historyBytes > currentBytes) remedy = `${size(historyBytes)} of it is history. Compact (holdfastctl compact REVISION)`;
    return finding(
      "prefix-limit",
      "warning",
      [],
      summary,
      `Writes to it are rejected at 100 %. ${remedy}, or raise it with holdfastctl limit set.`,
    );
  });
};

const notEnforced: Check = ({ limits = [], members }) => {
  const old = withoutLimits(members);
  if (limits.length === 0 || old.length === 0) return [];
  const summary = `The limits of prefixes are not enforced on ${namesOf(old)}.`;
  const advice = "Only the member that receives a write checks it. Upgrade holdfast there, or point the clients at the other members.";
  return [finding("limits-not-enforced", "warning", old, summary, advice)];
};

export const LIMIT_CHECKS: readonly Check[] = [nearlyFull, notEnforced];
