/**
 * Tracks whether the cluster must stay compatible with etcd members. While etcd members may apply
 * the log too, a cluster follows etcd's rules: it proposes only what etcd applies identically.
 * Every request then has a mark, and is applied as etcd applies it.
 *
 * A marked entry turns the rules on, and the entry that finishes the migration ends them. Marked
 * requests are still in flight at that point, and a lagging member continues to propose them. A
 * mark is therefore the index of the first entry that its author had not applied, and it is
 * outdated if the author had not applied the end.
 *
 * Invariants:
 * - An entry's effect on keys and leases depends on its own mark, never on the current rules.
 * - An outdated mark does not turn the rules on. Every other mark does. A member that has missed
 *   the end, because it ran etcd or an earlier release, thus brings the rules back everywhere.
 * - A token whose secret is in the log is valid only while the rules are on.
 */
import { EMPTY_BYTES, utf8Bytes, utf8Text } from "../../base/bytes/bytes.ts";
import type { LogIndex } from "../../base/ids.ts";
import type { BackendRow } from "../../storage/backend/index.ts";
import { UNDATED_MARK } from "../../storage/etcd-compat/raft/index.ts";
import { openRow, sealRow } from "./checked-row.ts";
import { ETCD_RULES_END_KEY, ETCD_RULES_KEY } from "./meta-rows.ts";

export const ETCD_RULES_ROW: BackendRow = [ETCD_RULES_KEY, sealRow(ETCD_RULES_KEY, EMPTY_BYTES)];

export function isOutdated(mark: LogIndex, end: LogIndex): boolean {
  return mark !== UNDATED_MARK && mark <= end;
}

export function rulesEndRow(end: LogIndex): BackendRow {
  return [ETCD_RULES_END_KEY, sealRow(ETCD_RULES_END_KEY, utf8Bytes(String(end)))];
}

/** 0 without a row. */
export function decodeRulesEnd(value: Uint8Array | undefined): LogIndex {
  return value === undefined ? 0 : Number(utf8Text(openRow(ETCD_RULES_END_KEY, value, "the end of etcd's rules")));
}
