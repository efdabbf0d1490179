/**
 * Detects crash loops. A file lists the starts since the last graceful shutdown, so each start but
 * the first followed a crash. Only the health checks depend on it, so its errors are only logged.
 */
import { utf8Bytes, utf8Text } from "../../../base/bytes/bytes.ts";
import type { Clock } from "../../../base/clock.ts";
import type { Disk } from "../../../base/disk.ts";
import type { Logger } from "../../../base/logger.ts";
import { readSnapshotFile, writeSnapshotFile } from "../../../storage/wal/index.ts";

const FILE = "starts";
const STARTS_MAX = 100;
const RECENT_MS = 15 * 60_000;

interface Dependencies {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class StartRecord {
  readonly #deps: Dependencies;
  readonly #directory: string;
  #times: readonly number[] = [];
  readonly #written: Promise<void>;

  constructor(deps: Dependencies, directory: string) {
    this.#deps = deps;
    this.#directory = directory;
    this.#written = this.#write().catch(this.#log);
  }

  get recentCrashes(): number {
    const now = this.#deps.clock.wallMs();
    return this.#times.slice(1).filter((time) => Math.abs(now - time) <= RECENT_MS).length;
  }

  async close(isGraceful: boolean): Promise<void> {
    await this.#written;
    if (isGraceful) await this.#deps.disk.remove(`${this.#directory}/${FILE}`).catch(this.#log);
  }

  async #write(): Promise<void> {
    const { disk, clock } = this.#deps;
    const stored = await readSnapshotFile(disk, this.#directory, FILE).catch(this.#log);
    const earlier: number[] = stored === undefined ? [] : JSON.parse(utf8Text(stored));
    this.#times = [...earlier, clock.wallMs()].slice(-STARTS_MAX);
    await writeSnapshotFile(disk, this.#directory, FILE, utf8Bytes(JSON.stringify(this.#times)));
  }

  readonly #log = (error: unknown): undefined => {
    this.#deps.logger.debug({ error: String(error) }, "failed to update the record of starts");
  };
}
