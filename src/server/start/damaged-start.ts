/** Starts a member whose data is damaged, so that the other members can heal it. */

import type { Backend } from "../../backend/index.ts";
import { hexId } from "../../base/ids.ts";
import { Wal, type WriteAheadLog } from "../../wal/index.ts";
import type { ServerConfig } from "../config.ts";
import { ServerStorage } from "../consensus/raft-storage.ts";
import type { State } from "../state/state.ts";
import type { BootstrapOptions, MemberData } from "./booted.ts";
import { DataDamagedError, isDamage } from "./bootstrap-error.ts";
import { dataPathsOf } from "./directories.ts";
import {
  identityOfDamaged,
  nextAttempt,
  othersOf,
  removeEarlierReplaced,
  salvageCommand,
  setAside,
  settledHistoryIdentity,
  whyNotHealable,
} from "./heal.ts";
import { type HealMarker, writeHealMarker } from "./heal-marker.ts";
import type { Identity } from "./identity-file.ts";
import { configuredMembers, peersOf } from "./initial-cluster.ts";
import { appendToWal, createWal, openExisting, openFresh, writeIdentity } from "./open-data.ts";
import { isLogOutdated } from "./outdated-log.ts";
import { restoreLog } from "./restore-log.ts";

/**
 * Handles the loss of acknowledged data. In a larger cluster, the other members heal this one. A
 * single-node cluster fails to start.
 */
export async function startDamaged(options: BootstrapOptions, known: Identity | undefined, damage: Error): Promise<MemberData> {
  const { config, deps } = options;
  const { disk, logger } = deps;
  if (config.forceNewCluster) {
    throw new DataDamagedError(`${damage.message}. ${forceNeedsWhole(config)}`, {
      cause: damage,
    });
  }
  const owner = await Wal.readMetadata(disk, config.walDirectory);
  const paths = dataPathsOf(config);
  const identity = identityOfDamaged(owner, known, configuredMembers(config), paths, damage);
  const obstacle = whyNotHealable(identity, paths);
  if (obstacle !== undefined) throw new DataDamagedError(`${damage.message}. ${obstacle}`, { cause: damage });
  const marker: HealMarker = { identity, reason: damage.message, attempt: await nextAttempt(disk, paths), phase: "set-aside" };
  logger.error(
    { reason: damage.message, "local-member-id": hexId(identity.memberId) },
    "the data of this member is damaged; the other members will heal it, and until then it neither votes nor serves",
  );
  await writeHealMarker(disk, paths.member, marker);
  return startEmpty(options, marker);
}

function forceNeedsWhole(config: ServerConfig): string {
  const command = salvageCommand(dataPathsOf(config));
  return `--force-new-cluster needs a member whose data is undamaged: choose another one, restore a backup, or salvage the data and restore the result: ${command}`;
}

/**
 * Starts from scratch with the same IDs, an empty WAL and an empty store. Can be repeated after a
 * crash.
 */
async function startEmpty(options: BootstrapOptions, marker: HealMarker): Promise<MemberData> {
  const { config, deps } = options;
  const paths = dataPathsOf(config);
  const isReplaced = marker.aside === "replaced";
  if (isReplaced) await removeEarlierReplaced(deps.disk, paths, marker.attempt);
  const places = await setAside(deps.disk, paths, marker.attempt, marker.aside);
  if (isReplaced) deps.logger.info({ places }, "moved the data of the replaced member aside; it is kept until the next replacement");
  else if (marker.aside === "kept") deps.logger.info({ places }, "moved the previous data aside; it is never deleted automatically");
  else deps.logger.warn({ places }, "moved the damaged data aside; it is never deleted automatically");
  const { backend, state } = await openFresh(options);
  let wal: WriteAheadLog | undefined;
  try {
    wal = await createWal(options, marker.identity);
    await writeHealMarker(deps.disk, paths.member, { ...marker, phase: "healing" });
    return await bootedToHeal(options, { wal, storage: new ServerStorage(), backend, state }, marker);
  } catch (error) {
    await wal?.close();
    await state.close();
    throw error;
  }
}

/** Resumes healing that began before the restart. */
export async function resumeHealing(
  options: BootstrapOptions,
  marker: HealMarker | "unreadable",
  known: Identity | undefined,
): Promise<MemberData> {
  const { config } = options;
  if (config.forceNewCluster) {
    throw new DataDamagedError(`this member's data was damaged and it was being healed, so it is incomplete. ${forceNeedsWhole(config)}`);
  }
  // Without a readable marker, the files may be either the damaged ones or the new ones.
  if (marker === "unreadable") return startDamaged(options, known, new DataDamagedError("this member's healing marker file is damaged"));
  if (marker.phase === "set-aside") return startEmpty(options, marker);
  try {
    const { wal, contents, backend, state } = await openExisting(options);
    try {
      // A member that keeps its store may have crashed before its WAL got the snapshot marker.
      const restored = restoreLog(contents, state, config, marker.attempt === 0 && isLogOutdated(contents, state));
      if (restored.marker !== undefined) await appendToWal(wal, { entries: [], snapshot: restored.marker, mustSync: true });
      return await bootedToHeal(options, { wal, storage: restored.storage, backend, state }, marker);
    } catch (error) {
      await wal.close();
      await state.close();
      throw error;
    }
  } catch (error) {
    if (isDamage(error) || (await Wal.exists(options.deps.disk, config.walDirectory)) === false) {
      return startDamaged(options, marker.identity, error as Error);
    }
    throw error;
  }
}

export async function bootedToHeal(
  options: BootstrapOptions,
  parts: { wal: WriteAheadLog; storage: ServerStorage; backend: Backend; state: State },
  marker: HealMarker,
): Promise<MemberData> {
  const { memberId, clusterId, spared, exemptReserve } = marker.identity;
  const members = parts.state.membership.list();
  const listed = members.some((member) => member.id === memberId);
  const history = settledHistoryIdentity(marker.identity.history);
  return {
    ...parts,
    memberId,
    clusterId,
    peers: peersOf(listed ? members : othersOf(marker.identity), memberId),
    fresh: false,
    identity: await writeIdentity(
      options,
      { memberId, clusterId, members: listed ? members : marker.identity.members, history, spared, exemptReserve },
      undefined,
    ),
    historyIdentity: history,
    spared,
    healing: marker.reason,
    soleMemberFrom: 0,
  };
}
