/**
 * A store of a directory that must stay as it is: on a medium that can only be read, of another owner, or the last thing that somebody has. LevelDB cannot open a
 * store without writing, so it gets a directory of its own.
 */
import { copyFile, mkdir, readdir, symlink } from "node:fs/promises";
import { join, resolve } from "node:path";
import { type KeyString, keyStringOf } from "../base/bytes.ts";
import type { Backend } from "./backend.ts";
import { createBatch } from "./batch.ts";
import { BackendCorruptError } from "./errors.ts";
import { LevelBackend } from "./level.ts";
import { readWrites } from "./level-files.ts";
import { TABLE } from "./level-format.ts";
import { RowSpace } from "./row-spaces.ts";

/** Recent rows, and which tables count. Not the lock and the texts for people. */
const SMALL = /^(CURRENT|MANIFEST-\d+|\d+\.log)$/;

/**
 * Opens what is in `directory` in the new directory `copy`, which takes what is written from then on; it is the caller's to remove when the store is closed. LevelDB never
 * changes a table, so links do for them; but with a damaged list of its files it may take a name for free that is not, and write to it. So the links have the ending that
 * tables had in earlier versions: it reads those, too, and never makes one.
 * @throws BackendCorruptError for a damaged store; as LevelBackend.open
 */
export async function openCopy(directory: string, copy: string): Promise<LevelBackend> {
  const names = await readdir(directory);
  // LevelDB would make an empty store of it.
  if (!names.includes("CURRENT")) throw new BackendCorruptError(new Error("the file CURRENT is missing"));
  await mkdir(copy, { recursive: true, mode: 0o700 });
  for (const name of names) {
    const from = resolve(directory, name);
    if (TABLE.test(name)) await link(from, join(copy, name.replace(TABLE, ".sst")));
    else if (SMALL.test(name)) await copyFile(from, join(copy, name));
  }
  try {
    const backend = await LevelBackend.open({ directory: copy });
    const left = await readdir(copy);
    // The files that count have numbers below that of the log that it has begun now.
    const newest = Math.max(...left.filter((name) => name.endsWith(".log")).map(numberOf));
    if (!left.some((name) => name.endsWith(".sst") && numberOf(name) >= newest)) return backend;
    await backend.close();
  } catch (error) {
    if (!(error instanceof BackendCorruptError)) throw error;
    // LevelDB's own words are the innermost cause. The copy is nobody's concern.
    const { cause, message } = error.cause as Error;
    throw new BackendCorruptError(new Error((cause instanceof Error ? cause.message : message).replaceAll(`${copy}/`, "")));
  }
  throw new BackendCorruptError(new Error("the list of its files is older than they are"));
}

function numberOf(name: string): number {
  return Number(/\d+/.exec(name)?.[0] ?? 0);
}

/**
 * Opens a new store in `copy` with all that can still be read in the files of the one in `directory`, whether LevelDB would count them or not: rows may be missing then,
 * and removed ones may be back. @throws as LevelBackend.open
 */
export async function recoverCopy(directory: string, copy: string): Promise<LevelBackend> {
  const target = await LevelBackend.open({ directory: copy });
  try {
    await recover(directory, target);
    return target;
  } catch (error) {
    await target.close();
    throw error;
  }
}

/** The files are in no order, so it takes the numbers of the writes to know which of them count. */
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

/** Where the file system has no links, or the system does not let this user make them, the table is copied. */
async function link(from: string, to: string): Promise<void> {
  try {
    await symlink(from, to, "file");
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code !== "EPERM" && code !== "ENOTSUP" && code !== "EOPNOTSUPP" && code !== "ENOSYS") throw error;
    await copyFile(from, to);
  }
}
