/**
 * Compare-and-swap in a directory, without a lock that a dead writer could keep. Each version is a
 * numbered file, and the greatest number counts. A hard link creates the next one, which fails if
 * it exists, also over NFS.
 */
import { createHash, randomUUID } from "node:crypto";
import { link, readdir, readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { SwapResult, VersionedText } from "./bucket.ts";

/** Readers and copies of the directory may still be opening the versions before the newest. */
const KEPT_VERSIONS = 8;
const NO_HARD_LINKS = ["EPERM", "ENOTSUP", "EOPNOTSUPP", "ENOSYS"];

export async function readVersioned(folder: string): Promise<VersionedText | undefined> {
  const number = (await numbersIn(folder)).at(-1);
  if (number === undefined) return undefined;
  const text = await readFile(join(folder, String(number)), "utf8");
  return { text, version: versionOf(number, text) };
}

/** The folder must exist. The caller fsyncs it. */
export async function swapVersioned(folder: string, text: string, expected: string | undefined): Promise<SwapResult> {
  if ((await readVersioned(folder))?.version !== expected) return "conflict";
  const number = Number.parseInt(expected ?? "0", 10) + 1;
  const temporary = join(folder, `${randomUUID()}.part`);
  try {
    await writeFile(temporary, text, { mode: 0o600, flush: true });
    await link(temporary, join(folder, String(number)));
  } catch (error) {
    const { code = "", syscall } = error as NodeJS.ErrnoException;
    if (code === "EEXIST") return "conflict";
    if (syscall === "link" && NO_HARD_LINKS.includes(code)) return "unsupported";
    throw error;
  } finally {
    await rm(temporary, { force: true });
  }
  const numbers = await numbersIn(folder);
  for (const old of numbers.slice(0, -KEPT_VERSIONS)) await rm(join(folder, String(old)), { force: true });
  // A slow writer may have taken a number that was used and deleted meanwhile.
  return numbers.at(-1) === number ? { version: versionOf(number, text) } : "conflict";
}

/** The numbers begin again if the folder is deleted. */
function versionOf(number: number, text: string): string {
  return `${number}-${createHash("sha256").update(text).digest("hex")}`;
}

async function numbersIn(folder: string): Promise<number[]> {
  const names = await readdir(folder).catch((error: NodeJS.ErrnoException) => (error.code === "ENOENT" ? [] : Promise.reject(error)));
  return names.flatMap((name) => (/^[1-9]\d*$/.test(name) ? Number(name) : [])).sort((a, b) => a - b);
}
