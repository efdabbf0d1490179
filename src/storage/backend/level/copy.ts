/**
 * Opens a store whose directory must not change: it is read-only, has another owner, or is the last
 * copy. LevelDB cannot open a store without writing, so it gets a separate directory.
 */
import { copyFile, mkdir, readdir, symlink } from "node:fs/promises";
import { join, resolve } from "node:path";
import { type KeyString, keyStringOf } from "../../../base/bytes/bytes.ts";
import { systemDisk } from "../../../base/system/disk.ts";
import type { Backend } from "../backend.ts";
import { createBatch } from "../batch.ts";
import { BackendCorruptError } from "../errors.ts";
import { RowSpace } from "../row-spaces.ts";
import { readWrites } from "./files.ts";
import { TABLE } from "./format.ts";
import { LevelBackend } from "./level.ts";

/** The files to copy: the logs and the manifest, but not the lock or the text logs. */
const SMALL = /^(CURRENT|MANIFEST-\d+|\d+\.log)$/;

/**
 * Opens the store in `directory` through the new directory `copy`, which receives all writes. The
 * caller removes `copy` after closing the store.
 *
 * Tables are immutable, so they are linked. With a damaged manifest, however, LevelDB may reuse a
 * table's name and write through the link. The links therefore use the legacy `.sst` extension,
 * which LevelDB reads but never creates.
 * @throws BackendCorruptError for a damaged store; as LevelBackend.open
 */
export async function openLevelCopy(directory: string, copy: string): Promise<LevelBackend> {
  const names = (await systemDisk().list(directory)) ?? [];
  // LevelDB would make an empty store of it.
  if (!names.includes("CURRENT")) throw new BackendCorruptError(new Error("the file CURRENT is missing"));
  await mkdir(copy, { recursive: true, mode: 0o700 });
  for (const name of names) {
    const from = resolve(directory, name);
    if (TABLE.test(name)) await linkOrCopy(from, join(copy, name.replace(TABLE, ".sst")));
    else if (SMALL.test(name)) await copyFile(from, join(copy, name));
  }
  try {
    const backend = await LevelBackend.open({ directory: copy });
    const left = await readdir(copy);
    // Every live table has a lower number than the log that LevelDB has just started.
    const newest = Math.max(...left.filter((name) => name.endsWith(".log")).map(numberOf));
    if (!left.some((name) => name.endsWith(".sst") && numberOf(name) >= newest)) return backend;
    await backend.close();
  } catch (error) {
    if (!(error instanceof BackendCorruptError)) throw error;
    // LevelDB's message is the innermost cause. Remove the temporary path from it.
    const { cause, message } = error.cause as Error;
    throw new BackendCorruptError(new Error((Error.isError(cause) ? cause.message : message).replaceAll(`${copy}/`, "")));
  }
  throw new BackendCorruptError(new Error("the list of its files is older than they are"));
}

function numberOf(name: string): number {
  return Number(/\d+/.exec(name)?.[0] ?? 0);
}

/**
 * Builds a new store in `copy` from everything readable in the files of `directory`, whether or not
 * the manifest lists them. Rows may be missing, and removed rows may reappear. @throws as
 * LevelBackend.open
 */
export async function recoverLevelCopy(directory: string, copy: string): Promise<LevelBackend> {
  const target = await LevelBackend.open({ directory: copy });
  try {
    await recover(directory, target);
    return target;
  } catch (error) {
    await target.close();
    throw error;
  }
}

/** The files are unordered, so sequence numbers decide which write of a key wins. */
async function recover(directory: string, target: Backend): Promise<void> {
  const deletions = new Map<KeyString, number>();
  await readWrites(directory, async (writes) => {
    for (const { key, sequence, value } of writes) {
      if (value === undefined) deletions.set(keyStringOf(key), Math.max(sequence, deletions.get(keyStringOf(key)) ?? 0));
    }
  });
  // Changes of keys are most of a store, and are written once. Other rows are few.
  const newest = new Map<KeyString, number>();
  await readWrites(directory, async (writes) => {
    const batch = createBatch();
    for (const { key, sequence, value } of writes) {
      if (value === undefined || key.length === 0) continue;
      const name = keyStringOf(key);
      if ((deletions.get(name) ?? -1) > sequence || (newest.get(name) ?? -1) > sequence) continue;
      if (key[0] !== RowSpace.revision) newest.set(name, sequence);
      batch.put(key, value);
    }
    await target.write(batch);
  });
}

/**
 * Makes a symbolic link, or a copy where the file system or the user's permissions allow none.
 */
export async function linkOrCopy(from: string, to: string): Promise<void> {
  try {
    await symlink(resolve(from), to, "file");
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code !== "EPERM" && code !== "ENOTSUP" && code !== "EOPNOTSUPP" && code !== "ENOSYS") throw error;
    await copyFile(from, to);
  }
}
