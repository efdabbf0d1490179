/** Starts a member from its WAL and its store, with or without `--force-new-cluster`. */

import { assert } from "../../base/assert.ts";
import { hexId, type LogIndex, type MemberId } from "../../base/ids.ts";
import type { HardState } from "../../raft/index.ts";
import type { WalContents, WriteAheadLog } from "../../wal/index.ts";
import type { ServerStorage } from "../consensus/raft-storage.ts";
import { FOUNDING_TERM } from "../history-identity/history-identity.ts";
import { mixedDataText } from "../history-identity/mixed-data.ts";
import { foundedOn, randomHistoryIdentity } from "../history-identity/new-identity.ts";
import { markAdmitted } from "../joining/admitted-start.ts";
import { untilPlaced } from "../joining/applicant.ts";
import type { State } from "../state/state.ts";
import type { BootstrapOptions, MemberData } from "./booted.ts";
import { BootstrapError } from "./bootstrap-error.ts";
import { bootedToHeal, resumeHealing } from "./damaged-start.ts";
import { finishFounding, runningCluster } from "./first-start.ts";
import { membersToSpare } from "./force-guard.ts";
import { soleMemberLog } from "./force-new-cluster.ts";
import { othersOf } from "./heal.ts";
import { type Identity, identityFromJson } from "./identity-file.ts";
import { peersOf } from "./initial-cluster.ts";
import { appendToWal, openExisting, writeIdentity } from "./open-data.ts";
import { acceptOutdatedLog } from "./outdated-log.ts";
import { restoreLog } from "./restore-log.ts";
import { hasStarted } from "./running-members.ts";
import { alreadyBootstrapped, otherHistoryText, RESTORED_BESIDE_RUNNING, rejectForeignData } from "./start-checks.ts";

export async function restart(
  options: BootstrapOptions,
  known: Identity | undefined,
  afterForce?: () => Promise<void>,
): Promise<MemberData> {
  const { config, deps } = options;
  const opened = await openExisting(options);
  const { wal, contents, backend, state } = opened;
  try {
    // Without fsync, a power loss can make the log forget the entry that the identity names.
    const identified = config.unsafeNoFsync && known !== undefined ? { ...known, history: undefined } : known;
    const mixed = await mixedDataText({ ...config, disk: deps.disk }, state, contents, identified);
    if (mixed !== undefined) throw new BootstrapError(mixed);
    if (isUntouched(contents) && state.appliedIndex === 0 && config.initialClusterState === "new" && known === undefined) {
      // The member crashed after creating the WAL but before its first entries. Nothing was
      // acknowledged.
      return await finishFounding(options, opened);
    }
    const { memberId, clusterId } = contents.metadata;
    const applied = state.membership.list();
    // A member that joined but has applied nothing yet takes the membership from its identity file.
    const members = applied.length > 0 ? applied : (known?.members ?? []);
    rejectForeignData(config, members, memberId);
    const own = { memberId, clusterId, members, exemptReserve: known?.exemptReserve };
    const running = config.forceNewCluster ? await membersToSpare(options, own) : undefined;
    const spared = running === undefined ? known?.spared : [...(known?.spared ?? []), ...running];
    const outdated = await acceptOutdatedLog(options, opened, { ...own, spared, history: known?.history, walId: known?.walId });
    const { storage, marker } = restoreLog(contents, state, config, outdated !== undefined);
    if (marker !== undefined) await appendToWal(wal, { entries: [], snapshot: marker, mustSync: true });
    if (outdated?.healing !== undefined) return await bootedToHeal(options, { wal, storage, backend, state }, outdated.healing);
    const isFounder = storage.term(storage.lastIndex()) === FOUNDING_TERM && state.membership.get(memberId) !== undefined;
    if (isFounder && !config.forceNewCluster) await rejectIfRunning(options, own, state);
    const soleMemberFrom = config.forceNewCluster ? await forceNewCluster(options, { wal, storage, state, memberId }) : 0;
    deps.logger.info(
      {
        "cluster-id": hexId(clusterId),
        "local-member-id": hexId(memberId),
        "commit-index": storage.initialState().hardState.commit,
        "applied-index": state.appliedIndex,
      },
      soleMemberFrom > 0 ? "forcing restart member" : "restarting local member",
    );
    let history = known?.history;
    if (config.forceNewCluster) history = randomHistoryIdentity(deps.random);
    else if (isFounder) history = await foundedOn(state);
    // Each replica may have been restored as the only member, and only one of them may found.
    if (config.replica !== undefined && isFounder && members.length === 1 && history?.settled === false) {
      const placement = await untilPlaced(options, { restored: history.origin });
      if (placement.outcome === "join") {
        const admitted = await markAdmitted(options, identityFromJson(placement.identity), "kept");
        await wal.close();
        await state.close();
        return resumeHealing(options, admitted, undefined);
      }
    }
    const identity = await writeIdentity(options, { ...own, history, spared }, known);
    await afterForce?.();
    const peers = config.forceNewCluster ? [] : peersOf(members, memberId);
    return {
      memberId,
      clusterId,
      wal,
      storage,
      state,
      backend,
      peers,
      fresh: false,
      identity,
      historyIdentity: history,
      spared,
      healing: undefined,
      soleMemberFrom,
    };
  } catch (error) {
    await wal.close();
    await state.close();
    throw error;
  }
}

/**
 * A founder whose log has only the founding entries has never published itself. If a running
 * cluster knows it as started, its data was replaced. This check also covers peers that send no
 * history stamps.
 */
async function rejectIfRunning(options: BootstrapOptions, identity: Identity, state: State): Promise<void> {
  const { memberId, clusterId } = identity;
  const remote = await runningCluster(
    options,
    othersOf(identity).flatMap((member) => member.peerUrls),
  );
  const known = remote?.members.find((member) => member.id === memberId);
  if (remote?.clusterId !== clusterId || known === undefined) return;
  if (state.membership.get(memberId)?.name === "") {
    if (hasStarted(known, remote)) throw alreadyBootstrapped(memberId);
  } else if (known.clientUrls.length > 0) {
    // The name is from a restore, so only client URLs are evidence.
    throw new BootstrapError(otherHistoryText(RESTORED_BESIDE_RUNNING, memberId));
  }
}

/**
 * Appends the removal of all other members after the committed entries. Returns the index at which
 * this member is the only one, or 0 if it already is.
 */
async function forceNewCluster(
  options: BootstrapOptions,
  opened: { wal: WriteAheadLog; storage: ServerStorage; state: State; memberId: MemberId },
): Promise<LogIndex> {
  const { config, deps } = options;
  const { wal, storage, state, memberId } = opened;
  const { hardState } = storage.initialState();
  const from = state.appliedIndex + 1;
  const known = from > storage.lastIndex() ? [] : storage.entries(from, storage.lastIndex() + 1, Number.MAX_SAFE_INTEGER);
  const log = soleMemberLog({
    memberId,
    peerUrls: config.initialAdvertisePeerUrls,
    term: hardState.term + 1,
    applied: { index: state.appliedIndex, confState: state.confState, membership: state.membership },
    entries: known,
    commit: hardState.commit,
  });
  if (log === undefined) {
    deps.logger.info({}, "--force-new-cluster has nothing to do: this is already the only member");
    return 0;
  }
  const last = log.entries[log.entries.length - 1];
  assert(last !== undefined, "--force-new-cluster produced no log entries");
  deps.logger.warn(
    { "commit-index": log.commit, "dropped-entries": Math.max(0, storage.lastIndex() - log.commit), removed: log.removed.map(hexId) },
    "discarding uncommitted entries and all other members (--force-new-cluster); never start those members again",
  );
  const forced: HardState = { term: hardState.term + 1, vote: memberId, commit: last.index };
  await appendToWal(wal, { hardState: forced, entries: log.entries, mustSync: true });
  storage.append(log.entries);
  storage.setHardState(forced);
  return last.index;
}

function isUntouched({ hardState, snapshot, entries }: WalContents): boolean {
  return hardState.term === 0 && snapshot.index === 0 && entries.length === 0;
}
