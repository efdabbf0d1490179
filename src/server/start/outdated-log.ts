/**
 * A WAL that is intact but ends before the store, as in a file copy of a running member. The store
 * is a committed state. The member may have acknowledged later entries, and voted in later terms.
 *
 * Invariant: such a member neither votes nor serves among other members before it is healed. Its
 * store stays in place until then, so that `--force-new-cluster` can use it if all are copies. A
 * single node continues only on a copy. If its own WAL is outdated, its disk has lost writes.
 */
import type { WalContents } from "../../wal/index.ts";
import { FOUNDING_TERM } from "../history-identity/history-identity.ts";
import type { State } from "../state/state.ts";
import type { BootstrapOptions } from "./booted.ts";
import { isDamage } from "./bootstrap-error.ts";
import { memberDirectory } from "./directories.ts";
import { isHealable, settledHistoryIdentity } from "./heal.ts";
import { type HealMarker, writeHealMarker } from "./heal-marker.ts";
import type { Identity } from "./identity-file.ts";
import { openExisting } from "./open-data.ts";

export function isLogOutdated(contents: WalContents, { appliedIndex, appliedTerm }: State): boolean {
  const { index, term } = contents.entries.at(-1) ?? contents.snapshot;
  return index > 0 && (term === appliedTerm ? index < appliedIndex : term < appliedTerm);
}

/** Defined if the log is outdated and may continue after the store. `healing` is durable by then. */
export async function acceptOutdatedLog(
  { config, deps }: BootstrapOptions,
  { contents, state }: { readonly contents: WalContents; readonly state: State },
  identity: Identity,
): Promise<{ readonly healing?: HealMarker } | undefined> {
  const last = contents.entries.at(-1) ?? contents.snapshot;
  if (!isLogOutdated(contents, state) || config.unsafeNoFsync || config.forceNewCluster) return undefined;
  const reason = `the write-ahead log (index ${last.index}) is older than the store (index ${state.appliedIndex}), as in a copy of a running member`;
  if (identity.members.every(({ id }) => id === identity.memberId)) {
    const isCopy = identity.walId !== undefined && identity.walId !== (await deps.disk.fileId?.(config.walDirectory));
    if (!isCopy) return undefined;
    deps.logger.error({ reason, revision: state.store.revision }, "continuing from the store; any writes after its revision are lost");
    return {};
  }
  if (!isHealable(identity)) return undefined;
  const healing: HealMarker = {
    identity: { ...identity, history: settledHistoryIdentity(identity.history) },
    reason,
    attempt: 0,
    phase: "healing",
  };
  deps.logger.error({ reason }, "this member has lost data or was rolled back; it neither votes nor serves until it is healed");
  await writeHealMarker(deps.disk, memberDirectory(config), healing);
  return { healing };
}

/** Whether a member in quarantine has kept a store that is old, but complete. */
export async function hasKeptStore(options: BootstrapOptions, marker: HealMarker | "unreadable"): Promise<boolean> {
  if (marker === "unreadable" || marker.attempt > 0) return false;
  try {
    const { wal, state } = await openExisting(options);
    await wal.close();
    await state.close();
    return state.appliedTerm > FOUNDING_TERM;
  } catch (error) {
    if (isDamage(error)) return false;
    throw error;
  }
}
