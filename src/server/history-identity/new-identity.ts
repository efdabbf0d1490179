/** Creates the identity of a new history: after a bootstrap, a restore or `--force-new-cluster`. */
import { createHash } from "node:crypto";
import type { Random } from "../../base/random.ts";
import type { State } from "../state/state.ts";
import { EMPTY_ORIGIN, type HistoryIdentity } from "./history-identity.ts";

export const FOUNDED_EMPTY: HistoryIdentity = { origin: EMPTY_ORIGIN, settled: false };

/**
 * The history of a founder that has applied nothing but the founding entries. Its store is empty or
 * restored. The origin is computed from the contents and not from the backup file, so it is the
 * same after a restore by etcd's tool or by an earlier release. Reads every revision once.
 */
export async function foundedOn(state: State): Promise<HistoryIdentity> {
  if (isEmptyState(state)) return FOUNDED_EMPTY;
  const { store, lessor, auth } = state;
  const { hash } = await store.hashByRevision(0);
  const leases = lessor.ids().map(String).sort();
  const digest = createHash("sha256").update([store.revision, hash, auth.revision, ...leases].join());
  return { origin: digest.digest("hex").slice(0, 16), settled: false };
}

/** True if the state has never had a key, and has no lease, user or role. */
export function isEmptyState({ store, lessor, auth }: State): boolean {
  return store.revision === 1 && lessor.size === 0 && auth.revision <= 1;
}

/**
 * For a history whose beginning is not in any log: one from before identities, or a forced one. A
 * forced one keeps the nonce of `former`, by which the members that it removed recognize it.
 */
export function randomHistoryIdentity(random: Random, former?: HistoryIdentity): HistoryIdentity {
  const origin = random.bits64().toString(16);
  return { origin, first: { index: 0, term: 0, nonce: former?.first?.nonce ?? origin }, settled: true };
}
