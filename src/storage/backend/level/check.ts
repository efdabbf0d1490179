/**
 * Checks a store's files before LevelDB opens them. LevelDB must not see damage first: it aborts
 * the process on some, copies other damage into new tables with good checksums, and deletes the
 * tables that a truncated manifest does not list.
 */
import { readdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import { equalBytes, latin1Text } from "../../../base/bytes/bytes.ts";
import { BackendCorruptError, DataDirectoryLockedError } from "../errors.ts";
import { LOG, TABLE } from "./format.ts";
import { parseManifest } from "./manifest.ts";
import { TableChecker, tableIn } from "./table-check.ts";

/**
 * Reads all tables. What a crash leaves is no damage: an unfinished table, a torn manifest record.
 * LevelDB does check its logs; a batch that it drops there breaks the chain of links.
 * @throws BackendCorruptError; DataDirectoryLockedError when another process changes the store
 */
export async function checkStore(directory: string): Promise<void> {
  const before = await readManifest(directory);
  try {
    await checkFiles(directory, before);
  } catch (error) {
    const now = await readManifest(directory);
    const isSame = typeof now === "string" || typeof before === "string" ? now === before : equalBytes(now, before);
    throw isSame ? error : new DataDirectoryLockedError(directory, error);
  }
}

async function checkFiles(directory: string, bytes: Uint8Array | string): Promise<void> {
  const names = await readdir(directory);
  if (!names.includes("CURRENT") && !names.some((name) => TABLE.test(name))) return;
  if (typeof bytes === "string") throw damage(bytes);
  const manifest = parseManifest(bytes);
  if (manifest === undefined) throw damage("the manifest is damaged");
  const { tables, logNumber } = manifest;
  // LevelDB deletes a log only after the manifest has named a later one.
  const logs = names.filter((name) => LOG.test(name)).map((name) => Number.parseInt(name, 10));
  if (logNumber > 0 && !logs.includes(logNumber) && logs.some((log) => log > logNumber)) {
    throw damage("the manifest is older than the other files");
  }
  const checker = new TableChecker();
  for (const [number, sizeBytes] of tables) {
    for await (const _ of checker.check(tableIn(directory, number, sizeBytes)));
  }
}

/** Its bytes, or why there are none. */
async function readManifest(directory: string): Promise<Uint8Array | string> {
  const current = await readIfThere(join(directory, "CURRENT"));
  if (current === undefined) return "the file CURRENT is missing";
  const name = /^(MANIFEST-\d+)\n$/.exec(latin1Text(current))?.[1];
  if (name === undefined) return "the file CURRENT is damaged";
  return (await readIfThere(join(directory, name))) ?? `the file ${name} is missing`;
}

async function readIfThere(path: string): Promise<Uint8Array | undefined> {
  try {
    return await readFile(path);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return undefined;
    throw error;
  }
}

function damage(what: string): BackendCorruptError {
  return new BackendCorruptError(new Error(what));
}
