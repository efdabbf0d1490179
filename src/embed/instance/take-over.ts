/**
 * Takes over the etcd data that a member finds in its data directory, or rejects it with advice.
 */
import { constants, open } from "node:fs/promises";
import type { Disk } from "../../base/disk.ts";
import { BootstrapError, type ServerConfig, type ServerDependencies } from "../../server/index.ts";
import { systemFileLocks } from "../../storage/backend/index.ts";
import { findEtcdFiles } from "../../storage/etcd-compat/files/index.ts";

/** True if there are files of etcd, or an unfinished takeover. */
export async function needsTakeover({ dataDirectory, walDirectory: wal, inMemory }: ServerConfig, disk: Disk): Promise<boolean> {
  if (inMemory) return false;
  const found = await findEtcdFiles(disk, { snap: `${dataDirectory}/member/snap`, wal });
  return found.database || found.log || disk.exists(`${dataDirectory}/member/taking-over`);
}

export interface TakeoverControl {
  readonly signal: AbortSignal;
  readonly onStatus: (status: string) => void;
}

/**
 * @throws BootstrapError when it cannot be taken over: nothing was changed then; the signal's
 * reason; the disk's error
 */
export async function takeOverEtcd(config: ServerConfig, deps: ServerDependencies, control: TakeoverControl): Promise<void> {
  // Loaded on demand, because only one start ever needs it.
  const { adviceFor, takeOver, TakeoverRefusedError } = await import("../../add-ons/offline/index.ts");
  try {
    await takeOver({ ...config, ...deps, ...control, lockLogFile });
  } catch (error) {
    if (!(error instanceof TakeoverRefusedError)) throw error;
    const rejection = `the data of etcd in ${config.dataDirectory} was not taken over: ${error.message}. Nothing was changed`;
    const advice = adviceFor(error, { ...config, member: config, wallMs: deps.clock.wallMs() });
    throw new BootstrapError(advice === undefined ? rejection : `${rejection}. ${advice}`, { cause: error });
  }
}

/** Takes the same lock as etcd. Without file locks, a running etcd cannot be detected here. */
async function lockLogFile(path: string): Promise<{ close(): Promise<void> } | undefined> {
  const file = await open(path, constants.O_RDWR);
  if (systemFileLocks()?.tryLock(file.fd, "exclusive") !== false) return file;
  await file.close();
  return undefined;
}
