/**
 * Decides at startup whether to create a cluster, join one, restart or heal, and opens the WAL and
 * the store (see docs/reference/semantics.md). Nothing is written before the configuration has been
 * validated.
 */

import { type DirectoryLock, isReadFault } from "../../backend/index.ts";
import { makeDurableDirectories } from "../../base/durable-directory.ts";
import { Wal } from "../../wal/index.ts";
import { readRecord } from "../joining/replica-record.ts";
import { forgetIfAddedAgain } from "./added-again.ts";
import { findBadSector } from "./bad-sector.ts";
import type { Booted, BootstrapOptions, MemberData } from "./booted.ts";
import { BootstrapError, DataDamagedError, isDamage } from "./bootstrap-error.ts";
import { resumeHealing, startDamaged } from "./damaged-start.ts";
import { indexPlace, memberDirectory, snapshotDirectory } from "./directories.ts";
import { firstStart } from "./first-start.ts";
import { readHealMarker, removeHealMarker } from "./heal-marker.ts";
import { readIdentity } from "./identity-file.ts";
import { replicaFlags } from "./initial-cluster.ts";
import { lockGuarded } from "./lock-guarded-io.ts";
import { hasKeptStore } from "./outdated-log.ts";
import { restart } from "./restart.ts";
import { RestoreMarker } from "./restore-marker.ts";
import { otherHistoryText } from "./start-checks.ts";

export async function bootstrap(options: BootstrapOptions): Promise<Booted> {
  const { config, deps } = options;
  if (config.inMemory) return { ...(await startWithoutData(options)), lock: NO_LOCK, deps };
  // Lock before reading, creating or repairing anything, so that a second process stops here.
  const lock = await deps.lockDirectories({ data: config.dataDirectory, log: config.walDirectory });
  try {
    const held = lockGuarded(deps, lock);
    // A log is made only in directories that are durable by then.
    await makeDurableDirectories(held.disk, [snapshotDirectory(config), config.walDirectory]);
    const stateOptions = { ...options.stateOptions, indexPlace: indexPlace(config, held) };
    const record = config.replica === undefined ? undefined : await readRecord({ config, deps: held });
    const own = record === undefined ? config : replicaFlags(config, record.founding);
    return { ...(await bootFromDirectory({ ...options, config: own, deps: held, stateOptions, record })), lock, deps: held };
  } catch (error) {
    await lock.close();
    throw error;
  }
}

const NO_LOCK: DirectoryLock = { confirm: () => undefined, close: () => Promise.resolve() };

async function startWithoutData(options: BootstrapOptions): Promise<MemberData> {
  const started = await firstStart(options);
  if (started !== "restored") return started;
  return restart({ ...options, record: options.record && (await readRecord(options)) }, undefined);
}

async function discardInterruptedRestore({ config, deps, restorer }: BootstrapOptions): Promise<void> {
  const marker = new RestoreMarker(deps.disk, config);
  const by = await marker.read();
  if (by === undefined) return;
  if (by === "tool" || restorer === undefined) {
    throw new BootstrapError(`the store in ${config.dataDirectory} is incomplete, because its restore was interrupted. Restore it again`);
  }
  await marker.discardData();
  await marker.end();
}

async function bootFromDirectory(options: BootstrapOptions): Promise<MemberData> {
  const { config, deps } = options;
  await discardInterruptedRestore(options);
  const marker = await readHealMarker(deps.disk, memberDirectory(config));
  const known = await readIdentity(deps.disk, memberDirectory(config), deps.logger);
  const hasLog = await Wal.exists(deps.disk, config.walDirectory);
  const former = marker === "unreadable" ? undefined : (marker?.identity ?? known);
  if (!hasLog && former !== undefined && (await forgetIfAddedAgain(options, former))) return startWithoutData(options);
  if (marker !== undefined) {
    if (!config.forceNewCluster || !hasLog || !(await hasKeptStore(options, marker))) return resumeHealing(options, marker, known);
    // The quarantine ends only when the removal of the other members is durable.
    return restart(options, known, () => removeHealMarker(deps.disk, memberDirectory(config)));
  }
  if (known?.fork !== undefined && !config.forceNewCluster) throw new BootstrapError(otherHistoryText(known.fork, known.memberId));
  if (!hasLog && known === undefined) {
    // The setting may be in a unit file from the first start, when there is nothing to force.
    if (config.forceNewCluster) deps.logger.warn({}, "--force-new-cluster is set, but there is no data yet; ignoring it");
    return startWithoutData(options);
  }
  try {
    if (!hasLog) throw new DataDamagedError(`the write-ahead log is missing in ${config.walDirectory} (if it is elsewhere, set --wal-dir)`);
    const badSector = options.suspectsDisk === true ? await findBadSector(options, known) : undefined;
    if (badSector !== undefined) throw badSector;
    return await restart(options, known);
  } catch (error) {
    const damage = isDamage(error) ? error : isReadFault(error) ? await findBadSector(options, known) : undefined;
    if (damage === undefined) throw error;
    return startDamaged(options, known, damage).catch((failure: unknown) => {
      // A disk that fails writes too has more than a bad sector, and the restart is retried.
      throw isReadFault(damage) && (failure as NodeJS.ErrnoException).code === "EIO" ? damage.cause : failure;
    });
  }
}
