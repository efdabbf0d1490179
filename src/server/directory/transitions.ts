/**
 * The steps that change what a data directory holds: a member's data, a quarantine, a restore or a
 * recovery. Starts, running members and add-ons take these steps, and write none of those files
 * themselves. src/server/start/startup.md lists the files.
 *
 * Invariant: each step can be repeated after a crash at any point within it. It is durable when it
 * resolves, unless its comment says otherwise. `npm run sweep -- --starts` checks both. So a
 * step fsyncs even if it finds its work done, because a killed process may not have.
 *
 * The caller holds the directory's lock.
 */
import type { Disk, DiskFile } from "../../base/disk.ts";
import { makeDurableDirectories, syncIfPresent } from "../../base/durable-directory.ts";
import type { EtcdError } from "../../base/errors.ts";
import type { MemberId } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import {
  backendDirectory,
  type Directories,
  dataPathsOf,
  memberDirectory,
  recoveryDirectory,
  recoverySnapshotPath,
  snapshotDirectory,
} from "../config/directories.ts";
import { rememberDamage } from "./damage-marker.ts";
import { admissionMarker, type HealMarker, removeHealMarker, writeHealMarker } from "./heal-marker.ts";
import { IDENTITY_FILE, type Identity } from "./identity-file.ts";
import { RESTORERS, type Restorer, restoreMarkerName } from "./restore-marker.ts";
import { type AsideKind, asideNames, removeEarlierReplaced, setAside } from "./set-aside.ts";
import { removeSpared, writeSpared } from "./spared-files.ts";

export interface DirectorySite {
  readonly config: Directories & { readonly inMemory?: boolean };
  readonly deps: { readonly disk: Disk; readonly logger: Logger };
}

/** Also fsyncs the markers and the store's name, which a killed process may have just changed. */
export async function createDirectories({ config, deps }: DirectorySite): Promise<void> {
  const { member, snap, wal } = dataPathsOf(config);
  await Promise.all([member, snap].map((path) => syncIfPresent(deps.disk, path)));
  await makeDurableDirectories(deps.disk, [snap, wal]);
}

// -- quarantine (docs/internals/adr/0004-healing.md) --

/** Each start resumes from this marker, so it precedes every other change for a quarantine. */
export async function markQuarantine({ config, deps }: DirectorySite, marker: HealMarker): Promise<void> {
  if (config.inMemory !== true) await writeHealMarker(deps.disk, memberDirectory(config), marker);
}

/** A leader has admitted this member under a new ID. The next start moves the present data aside. */
export async function markAdmission(site: DirectorySite, identity: Identity, aside: AsideKind): Promise<void> {
  await markQuarantine(site, admissionMarker(identity, aside, await asideNames(site.deps.disk, dataPathsOf(site.config))));
}

export async function endQuarantine({ config, deps }: DirectorySite): Promise<void> {
  if (config.inMemory !== true) await removeHealMarker(deps.disk, memberDirectory(config));
}

// -- a member's data --

/**
 * Moves the closed WAL and store to `<kind>-<attempt>`. A marker or a claim must hold that number,
 * and must move on before the new files have anything to lose: a repetition deletes them.
 */
export async function moveDataAside({ config, deps: { disk, logger } }: DirectorySite, kind: AsideKind, attempt: number): Promise<void> {
  const paths = dataPathsOf(config);
  if (kind === "replaced") await removeEarlierReplaced(disk, paths, attempt);
  const places = await setAside(disk, paths, attempt, kind);
  if (kind === "replaced") logger.info({ places }, "moved the data of the replaced member aside; it is kept until the next replacement");
  else if (kind === "kept") logger.info({ places }, "moved the previous data aside; it is never deleted automatically");
  else logger.warn({ places }, "moved the damaged data aside; it is never deleted automatically");
}

/** Removes the files that name a member whose data is no longer in place. */
export async function forgetMember({ config, deps: { disk } }: DirectorySite): Promise<void> {
  const member = memberDirectory(config);
  await removeSpared(disk, member);
  await disk.remove(`${member}/${IDENTITY_FILE}`);
  // Its fsync covers all three.
  await removeHealMarker(disk, member);
}

/** These members are never notified of their removal by a forced start. */
export async function markSpared({ config, deps }: DirectorySite, ids: readonly MemberId[]): Promise<void> {
  if (ids.length > 0) await writeSpared(deps.disk, memberDirectory(config), ids);
}

/** No later start uses the store. Does nothing if the damage is elsewhere. */
export function markStoreDamaged({ config, deps }: DirectorySite, damage: EtcdError): Promise<void> {
  return rememberDamage(deps.disk, backendDirectory(config), damage);
}

/** Only for a WAL that is complete from index 1. The creation of the next store makes it durable. */
export function discardStore({ config, deps }: DirectorySite): Promise<void> {
  return deps.disk.removeTree(backendDirectory(config));
}

// -- repair of a deleted store (background/deleted-files.ts) --

/** A path beside the store at which nothing exists, not even an operator's own `db.copy`. */
export async function unusedStorePath({ config, deps }: DirectorySite, suffix: "copy" | "damaged"): Promise<string> {
  const base = `${backendDirectory(config)}.${suffix}`;
  let path = base;
  for (let number = 2; await deps.disk.exists(path); number += 1) path = `${base}-${number}`;
  return path;
}

/** Removes an earlier attempt at `path`, which must come from {@link unusedStorePath}. Not durable. */
export async function beginStoreCopy({ config, deps: { disk } }: DirectorySite, path: string): Promise<void> {
  await makeDurableDirectories(disk, [snapshotDirectory(config)]);
  await disk.removeTree(path);
}

/**
 * Makes the closed copy at `path` the store. The remains of the former store are kept, because an
 * operator's files may be among them. After a crash, an operator renames the copy.
 */
export async function adoptStoreCopy(site: DirectorySite, path: string): Promise<void> {
  const { disk, logger } = site.deps;
  const store = backendDirectory(site.config);
  if (await disk.exists(store)) {
    const place = await unusedStorePath(site, "damaged");
    await disk.rename(store, place);
    logger.warn({ places: [place] }, "moved the remains of the deleted store aside; remove them to free disk space");
  }
  await disk.rename(path, store);
  await disk.syncDirectory(snapshotDirectory(site.config));
}

// -- restore (restore-marker.ts) --

/** The directories must hold no member. Returns a directory for temporary files. */
export async function beginRestore(site: DirectorySite, by: Restorer): Promise<string> {
  const marker = `${memberDirectory(site.config)}/${restoreMarkerName(by)}`;
  await makeDurableDirectories(site.deps.disk, [marker]);
  await deleteData(site);
  return marker;
}

/** From now on, a member starts on the directory. */
export async function endRestore({ config, deps: { disk } }: DirectorySite): Promise<void> {
  for (const by of RESTORERS) await disk.removeTree(`${memberDirectory(config)}/${restoreMarkerName(by)}`);
  await disk.syncDirectory(memberDirectory(config));
}

/** Deletes the WAL and the store of an unfinished restore or recovery. */
export async function discardRestore(site: DirectorySite): Promise<void> {
  await deleteData(site);
  await endRestore(site);
}

async function deleteData({ config, deps: { disk } }: DirectorySite): Promise<void> {
  const { wal, snap } = dataPathsOf(config);
  for (const directory of [wal, snap]) {
    const names = await disk.list(directory);
    if (names === undefined) continue;
    for (const name of names) if (/^db\b|\.(wal|tmp)$/.test(name)) await disk.removeTree(`${directory}/${name}`);
    await disk.syncDirectory(directory);
  }
}

// -- recovery (docs/internals/adr/0019-generations.md) --

export async function writeRecoverySnapshot<T>(
  { config, deps: { disk } }: DirectorySite,
  fill: (file: DiskFile) => Promise<T>,
): Promise<T> {
  const [directory, path] = [recoveryDirectory(config.dataDirectory), recoverySnapshotPath(config.dataDirectory)];
  await makeDurableDirectories(disk, [directory]);
  await disk.remove(path);
  const file = await disk.open(path, { create: true });
  try {
    const result = await fill(file);
    await file.sync();
    await disk.syncDirectory(directory);
    return result;
  } finally {
    await file.close();
  }
}

/** `path` is a fsynced file in the recovery's directory. After a crash, the operator sends it again. */
export async function adoptRecoverySnapshot({ config: { dataDirectory }, deps: { disk } }: DirectorySite, path: string): Promise<void> {
  await disk.rename(path, recoverySnapshotPath(dataDirectory));
  await disk.syncDirectory(recoveryDirectory(dataDirectory));
}

/** Not durable, because the file is ignored without a claim. */
export function discardRecoverySnapshot({ config, deps }: DirectorySite): Promise<void> {
  return deps.disk.remove(recoverySnapshotPath(config.dataDirectory));
}
