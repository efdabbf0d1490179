/** Restricts a member's files to its own user, because they hold all values and password hashes. */
import { chmod, readdir, stat } from "node:fs/promises";
import { join } from "node:path";
import type { Logger } from "../../base/logger.ts";

const PERMISSIONS = 0o777;
const OF_OTHERS = 0o077;
const DIRECTORY = 0o700;

/** etcd's warning for each directory that is there already and that others may enter. */
export async function warnOfOpenDirectories(paths: readonly string[], logger: Logger): Promise<void> {
  if (process.platform === "win32") return;
  for (const path of paths) {
    const mode = await modeOf(path);
    if (mode === undefined || (mode & PERMISSIONS) === DIRECTORY) continue;
    const error =
      `directory ${JSON.stringify(path)} exist, but the permission is "${modeText(mode)}". The recommended permission is "-rwx------" ` +
      "to prevent possible unprivileged access to the data";
    logger.warn({ error }, "check file permission");
  }
}

/**
 * LevelDB creates files according to the umask, so files from an earlier start may be readable by
 * others.
 */
export async function closeFilesToOthers(directory: string): Promise<void> {
  if (process.platform === "win32") return;
  for (const name of await readdir(directory, { recursive: true }).catch(() => [])) {
    const path = join(directory, name);
    const mode = await modeOf(path);
    // A file may go away meanwhile, and another user's file cannot be changed.
    if (mode !== undefined && (mode & OF_OTHERS) !== 0) await chmod(path, mode & PERMISSIONS & ~OF_OTHERS).catch(() => undefined);
  }
}

/**
 * Tightens the process-wide umask until the returned function is called. Use it only in a process
 * dedicated to the member.
 */
export function makeFilesPrivate(): () => void {
  const before = process.umask(process.umask() | OF_OTHERS);
  return () => void process.umask(before);
}

async function modeOf(path: string): Promise<number | undefined> {
  try {
    return (await stat(path)).mode;
  } catch {
    return undefined; // Not there: it will be made as it should be.
  }
}

/** As Go writes it: "drwxr-xr-x". */
function modeText(mode: number): string {
  const special = `d${(mode & 0o4000) === 0 ? "" : "u"}${(mode & 0o2000) === 0 ? "" : "g"}${(mode & 0o1000) === 0 ? "" : "t"}`;
  return special + [..."rwxrwxrwx"].map((letter, at) => ((mode & (0o400 >> at)) === 0 ? "-" : letter)).join("");
}
