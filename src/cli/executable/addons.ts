/**
 * Loads native addons, which the system loads only from files. These are anonymous in-memory files:
 * nothing is written to disk, they cannot be replaced, and they vanish with the process. Node
 * cannot create them, so the executable's entry code does (`scripts/release/entry.mjs`), one per
 * addon.
 */
import { closeSync, readdirSync, readlinkSync, writeSync } from "node:fs";
import { asset } from "./assets.ts";

const DESCRIPTORS = "/proc/self/fd";
const MEMORY_FILE = "/memfd:holdfast-addon (deleted)";

const loaded = new Map<string, unknown>();

/** @throws the loader's error, or one that says what the system lacks */
export function loadAddon(name: string): unknown {
  if (!loaded.has(name)) loaded.set(name, load(name));
  return loaded.get(name);
}

function load(name: string): unknown {
  const fd = takeMemoryFile(name);
  try {
    const bytes = asset(`addons/${name}.node`);
    for (let at = 0; at < bytes.length;) at += writeSync(fd, bytes, at);
    const module = { exports: {} };
    process.dlopen(module, `${DESCRIPTORS}/${fd}`);
    return module.exports;
  } finally {
    // What is mapped stays.
    closeSync(fd);
  }
}

function takeMemoryFile(name: string): number {
  for (const entry of readdirSync(DESCRIPTORS)) if (linkOf(entry) === MEMORY_FILE) return Number(entry);
  throw new Error(
    `the native code of ${name} cannot be loaded: this system gives no files in memory (memfd_create), or /proc is not there`,
  );
}

function linkOf(descriptor: string): string | undefined {
  try {
    return readlinkSync(`${DESCRIPTORS}/${descriptor}`);
  } catch {
    return undefined; // The one that read the directory is closed by now.
  }
}
