/**
 * Reads the whole store in the background, at a bounded rate, so that damage is found before a
 * client needs the data (docs/internals/adr/0008-store-integrity.md).
 *
 * Limits of the store's checks:
 * - Unless the other voters are a quorum with data, a member restarts whenever it reads a bad
 *   sector.
 * - Damage to old values stays unnoticed until a read or the scrub reaches it.
 * - The scrub reads through the page cache. It sees damage on the disk once the page is evicted.
 * - The write-ahead log, the active segment's frame headers, and LevelDB's log and manifest are
 *   read and verified only by a start.
 * - LevelDB can still abort the process if a table of the catalog changes between its check and its
 *   use. No response is wrong, and the next start finds the damage.
 * - A store of format 1 gets its digests with the first write. Damage that LevelDB copied into good
 *   tables before then cannot be seen, unless it altered a row.
 * - Checksums and digests have 31 or 32 bits. They do not protect against deliberate changes.
 */

import { pauseUnlessAborted } from "../../base/async/waiting.ts";
import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import { damageIn } from "../failures/damage.ts";
import type { State } from "../state/state.ts";

/** Before each pass, so that a start does not compete with it. */
const PAUSE_MS = 10 * 60_000;
/** 8 MiB per second. */
const BYTES_PER_MS = (8 << 20) / 1000;

export interface ScrubberOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  state(): State;
  onDamage(error: Error): void;
  onRead(bytes: number): void;
  /** A pass has ended without finding damage. */
  onPassed(): void;
}

export class Scrubber {
  readonly #options: ScrubberOptions;
  readonly #abort = new AbortController();
  /** Never rejects. */
  #running: Promise<void> | undefined;

  constructor(options: ScrubberOptions) {
    this.#options = options;
  }

  /** Does nothing for a store without files. */
  start(): void {
    if (this.#options.state().backend.checkFiles !== undefined) this.#running = this.#run(this.#abort.signal);
  }

  stop(): void {
    this.#abort.abort();
  }

  /** Resolves when it reads nothing any more. */
  async close(): Promise<void> {
    this.stop();
    await this.#running;
  }

  async #run(signal: AbortSignal): Promise<void> {
    const { clock, logger, state, onDamage, onRead, onPassed } = this.#options;
    for (;;) {
      await pauseUnlessAborted(clock, PAUSE_MS, signal);
      if (signal.aborted) return;
      try {
        // A scrub would make the store fail before deleted-files.ts has copied it.
        if ((await state().backend.deletedFile?.()) !== undefined) continue;
        for await (const bytes of scrub(state())) {
          onRead(bytes);
          await pauseUnlessAborted(clock, bytes / BYTES_PER_MS, signal);
          if (signal.aborted) return;
        }
        onPassed();
      } catch (error) {
        const damage = damageIn(error);
        if (damage !== undefined) return onDamage(damage);
        // A snapshot has replaced the store, or the process is out of file descriptors.
        logger.info({ reason: String(error) }, "the scrub of the store was interrupted; it will start again");
      }
    }
  }
}

/** The files, and then the rows, which may have been damaged before they were written there. */
async function* scrub({ backend, writer, store }: State): AsyncGenerator<number, void, undefined> {
  yield* backend.checkFiles?.() ?? [];
  await writer.atBoundary(() => writer.readSmallRows());
  yield* store.checkRows();
}
