/**
 * The cluster's choice of store format 3 (docs/internals/adr/0014-segment-store.md).
 *
 * The choice is a row, which the backend acts on. It reaches new members through the log or a
 * snapshot. No response depends on it, so members need not agree: an earlier release ignores it.
 *
 * Invariant: a cluster that an earlier release has run gets the row only from `--upgrade-store`.
 * Until then, that release can open every member's store. In a migration from etcd, a new member
 * therefore takes the row only if each of its peers runs etcd or has the row.
 */
import { EMPTY_BYTES } from "../../base/bytes/bytes.ts";
import { type BackendRow, FORMAT_3_KEY } from "../../storage/backend/index.ts";
import { sealRow } from "./checked-row.ts";
import type { Membership } from "./membership.ts";

export const FORMAT_3_ROW: BackendRow = [FORMAT_3_KEY, sealRow(FORMAT_3_KEY, EMPTY_BYTES)];

/** What a starting member requests with its attributes. Earlier releases send nothing, which is 0. */
export const StoreUpgrade = { ifNew: 1, always: 2 } as const;

/** Whether that request chooses format 3. Call it before the member's attributes are applied. */
export function choosesFormat3(storeUpgrade: number, membership: Membership, revision: number): boolean {
  if (storeUpgrade !== StoreUpgrade.ifNew) return storeUpgrade === StoreUpgrade.always;
  // A member has a name once it has started. A failover clears the names, but has revisions.
  return revision === 1 && membership.list().every(({ name }) => name === "");
}
