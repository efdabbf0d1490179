/**
 * Moves a member's WAL and store aside, so that it can start empty. The marker (heal-marker.ts)
 * records which step a crash interrupted. See docs/internals/adr/0004-healing.md.
 */
import type { Disk } from "../../base/disk.ts";
import type { DataPaths } from "../config/directories.ts";

/**
 * Why data is moved aside. It is also the prefix of the directory. Only "replaced" data is ever
 * deleted, because the leader has shown that the cluster has all of it.
 */
export type AsideKind = "damaged" | "replaced" | "kept";

/** The directories that hold data which was set aside. */
export async function asideNames(disk: Disk, paths: DataPaths): Promise<string[]> {
  const names = [...((await disk.list(paths.member)) ?? []), ...((await disk.list(paths.wal)) ?? [])];
  return names.filter((name) => /^[a-z]+-\d+$/.test(name));
}

/** The lowest number whose directory is not among `names`. */
export function nextAttempt(names: readonly string[], kind: AsideKind = "damaged"): number {
  let attempt = 1;
  while (names.includes(`${kind}-${attempt}`)) attempt += 1;
  return attempt;
}

/**
 * Deletes what earlier replacements have set aside, so that repeated ones do not fill the disk. The
 * cluster has all of that data (src/add-ons/joining/leader/admissions.ts).
 */
export async function removeEarlierReplaced(disk: Disk, paths: DataPaths, attempt: number): Promise<void> {
  for (const parent of [paths.member, paths.wal]) {
    for (const name of (await disk.list(parent)) ?? []) {
      if (/^replaced-\d+$/.test(name) && name !== `replaced-${attempt}`) await disk.removeTree(`${parent}/${name}`);
    }
  }
}

/**
 * Moves segments and store to `<kind>-<attempt>` and leaves an empty `snap`. Durable when it
 * resolves; after a crash it can be called again with the same number. Returns where the things are
 * now.
 */
export async function setAside(disk: Disk, paths: DataPaths, attempt: number, kind: AsideKind): Promise<readonly string[]> {
  const name = `${kind}-${attempt}`;
  const target = `${paths.member}/${name}`;
  await disk.makeDirectory(target);
  await disk.syncDirectory(paths.member);
  // Renames do not cross file systems, and a log directory of its own may be one.
  const walTarget = paths.wal.startsWith(`${paths.member}/`) ? `${target}/wal` : `${paths.wal}/${name}`;
  await moveSegments(disk, paths.wal, walTarget);
  const snapTarget = `${target}/snap`;
  // If the target exists, the move already happened and the source holds only new files.
  if (await disk.exists(snapTarget)) await disk.removeTree(paths.snap);
  else if (await disk.exists(paths.snap)) await disk.rename(paths.snap, snapTarget);
  await disk.syncDirectory(target);
  await disk.makeDirectory(paths.snap);
  await disk.syncDirectory(paths.member);
  return [walTarget, snapTarget];
}

async function moveSegments(disk: Disk, from: string, to: string): Promise<void> {
  const segments = ((await disk.list(from)) ?? []).filter((name) => name.endsWith(".wal"));
  // A killed process may have moved all segments without an fsync.
  if (segments.length === 0 && !(await disk.exists(to))) return;
  await disk.makeDirectory(to);
  await disk.syncDirectory(to.slice(0, to.lastIndexOf("/")));
  const moved = new Set(await disk.list(to));
  for (const name of segments) {
    if (moved.has(name)) await disk.remove(`${from}/${name}`);
    else await disk.rename(`${from}/${name}`, `${to}/${name}`);
  }
  await disk.syncDirectory(to);
  await disk.syncDirectory(from);
}
