/**
 * Fallback for platforms without {@link systemFileLocks}: the lock of an empty LevelDB store. The
 * process loses it on closing any descriptor of the file. So this module never opens the file
 * twice, and `confirm` checks with the kernel that the lock is still held.
 */
import { readdirSync, readFileSync, readlinkSync, realpathSync } from "node:fs";
import { mkdir, readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import type { DirectoryLock } from "./directory-lock.ts";
import { BackendCorruptError, DataDirectoryLockedError, DirectoryLostError } from "./errors.ts";
import { LOCK_FILE } from "./file-lock.ts";
import { LevelBackend } from "./level/level.ts";

/**
 * The real paths of held locks. LevelDB tracks them too, but its check opens and closes the file,
 * which releases the lock. The set is global because a process may load this code twice, bundled
 * and as modules.
 */
const HELD = Symbol.for("holdfast.directories-held-by-level");
const shared = globalThis as { [HELD]?: Set<string> };
shared[HELD] ??= new Set();
const held = shared[HELD];

/** Throws DataDirectoryLockedError, or what {@link LevelBackend.open} throws. */
export async function lockByLevel(directory: string): Promise<DirectoryLock> {
  await mkdir(directory, { recursive: true, mode: 0o700 });
  const path = realpathSync(directory);
  if (held.has(path)) throw new DataDirectoryLockedError(directory, undefined);
  held.add(path);
  try {
    const store = await openEmpty(path);
    const descriptor = descriptorOf(join(path, LOCK_FILE));
    return {
      confirm() {
        if (descriptor === undefined || /^lock:/m.test(readFileSync(`/proc/self/fdinfo/${descriptor}`, "latin1"))) return;
        throw new DirectoryLostError(directory, "this process has closed a descriptor of its lock");
      },
      async close() {
        await store.close();
        held.delete(path);
      },
    };
  } catch (error) {
    held.delete(path);
    throw error;
  }
}

async function openEmpty(directory: string): Promise<LevelBackend> {
  try {
    return await LevelBackend.open({ directory });
  } catch (error) {
    if (!(error instanceof BackendCorruptError)) throw error;
    // A power loss may leave any of these files empty, and they hold no data
    // (test/failure-catalogue.md: BW18).
    for (const name of await readdir(directory)) {
      if (name !== LOCK_FILE) await rm(join(directory, name), { recursive: true, force: true });
    }
    return LevelBackend.open({ directory });
  }
}

/** LevelDB's descriptor of the file; undefined if the platform does not expose it. */
function descriptorOf(path: string): string | undefined {
  if (process.platform !== "linux") return undefined;
  return readdirSync("/proc/self/fd").find((name) => {
    try {
      return readlinkSync(`/proc/self/fd/${name}`) === path;
    } catch {
      // Closed since it was listed.
      return false;
    }
  });
}
