/** Measures the free disk space. A hung disk gets one request at a time, and delays no report for long. */

import type { Vitals } from "../../../api/diagnostics.contract.ts";
import type { Clock } from "../../../base/clock.ts";
import type { Disk } from "../../../base/disk.ts";
import type { ResolvedConfig } from "../../../config/config.ts";

const WAIT_MS = 200;

interface Dependencies {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly config: ResolvedConfig;
}

export class FreeSpace {
  readonly #context: Dependencies;
  #last: Vitals["freeBytes"];
  #isMeasuring = false;

  constructor(context: Dependencies) {
    this.#context = context;
  }

  /** Returns the previous result if the disk is slow. */
  async read(): Promise<Vitals["freeBytes"]> {
    if (this.#isMeasuring || this.#context.config.server.inMemory) return this.#last;
    await new Promise<void>((resolve) => {
      const timer = this.#context.clock.timer(WAIT_MS, resolve);
      void this.#measure().then(() => {
        timer.cancel();
        resolve();
      });
    });
    return this.#last;
  }

  async #measure(): Promise<void> {
    const { disk, config } = this.#context;
    const freeIn = (path: string): Promise<number | undefined> | undefined => disk.freeBytes?.(path).catch(() => undefined);
    this.#isMeasuring = true;
    this.#last = { data: await freeIn(config.server.dataDirectory), wal: await freeIn(config.server.walDirectory) };
    this.#isMeasuring = false;
  }
}
