/** Measures the disk space of a directory for a gauge, without making a scrape wait for a slow disk. */
import { readdir, stat } from "node:fs/promises";
import { join } from "node:path";
import { settlesWithin } from "../../base/async/waiting.ts";
import type { Clock } from "../../base/clock.ts";

/** After this time, a scrape shows the previous size. */
const WAIT_MS = 200;
const STAT_BLOCK_BYTES = 512;

export class DirectorySize {
  bytes = 0;
  readonly #path: string;
  #measuring: Promise<void> | undefined;

  constructor(path: string) {
    this.#path = path;
  }

  /** Never rejects. */
  async refresh(clock: Clock): Promise<void> {
    this.#measuring ??= bytesBelow(this.#path).then((bytes) => {
      this.bytes = bytes;
      this.#measuring = undefined;
    });
    await settlesWithin(clock, WAIT_MS, this.#measuring);
  }
}

/** A file or directory may be deleted meanwhile. One call at a time leaves the thread pool to others. */
async function bytesBelow(directory: string): Promise<number> {
  let bytes = 0;
  for (const entry of await readdir(directory, { withFileTypes: true }).catch(() => [])) {
    const path = join(directory, entry.name);
    bytes += entry.isDirectory() ? await bytesBelow(path) : ((await stat(path).catch(() => undefined))?.blocks ?? 0) * STAT_BLOCK_BYTES;
  }
  return bytes;
}
