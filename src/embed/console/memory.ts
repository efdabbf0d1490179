/** What the console remembers of a member that nobody has looked at: when revisions were made, and an hour of figures. It outlives the lives of the member. */

import { utf8Bytes, utf8Text } from "../../base/bytes.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import type { Disk } from "../../base/disk.ts";
import { EtcdError } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import { ProcessReader, type ServerMetrics } from "../../metrics/index.ts";
import type { ConsoleMemory, Server } from "../../server/index.ts";
import { readSnapshotFile, writeSnapshotFile } from "../../wal/index.ts";
import { instrumentsOf, readingOf } from "./readings.ts";
import { RevisionTimes } from "./revision-times.ts";
import { READING_MS, type SeriesImage, SeriesRing } from "./series.ts";

const NOTE_MS = 1000;
const SAVE_MS = 600_000;
const FILE = "revision-times";

export interface RememberOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: ServerMetrics;
  /** Undefined while there is none that serves. */
  readonly member: () => Server | undefined;
  /** Where the times are kept; undefined: nowhere. */
  readonly file: { readonly disk: Disk; readonly directory: string } | undefined;
}

export class MemberMemory implements ConsoleMemory {
  readonly #options: RememberOptions;
  readonly #process = new ProcessReader();
  readonly #series: SeriesRing;
  #times = new RevisionTimes();
  #timer: Timer | undefined;
  #readAtMs = Number.NEGATIVE_INFINITY;
  #savedAtMs: number;
  /** The newest revision that the file knows. */
  #savedRevision = 0;
  #noting: Promise<void> | undefined;
  #closed = false;

  private constructor(options: RememberOptions) {
    this.#options = options;
    this.#series = new SeriesRing(instrumentsOf(options.metrics));
    this.#savedAtMs = options.clock.monotonicMs();
  }

  static async open(options: RememberOptions): Promise<MemberMemory> {
    const memory = new MemberMemory(options);
    await memory.#load();
    const server = options.member();
    // At once, or what is written in the first second would have no time.
    if (server !== undefined) memory.#times.note(server.store.revision, options.clock.wallMs());
    memory.#noteLater();
    return memory;
  }

  timeOf(revision: number): number | undefined {
    return this.#times.timeOf(revision, this.#options.clock.wallMs());
  }

  revisionAt(time: number): number | undefined {
    return this.#times.revisionAt(time);
  }

  get oldest(): { readonly revision: number; readonly time: number } | undefined {
    return this.#times.oldest;
  }

  get newest(): { readonly revision: number; readonly time: number } | undefined {
    return this.#times.newest;
  }

  series(after: number, names?: readonly unknown[]): SeriesImage & { readonly everyMs: number } {
    return { everyMs: READING_MS, ...this.#series.after(after, names) };
  }

  async close(): Promise<void> {
    this.#closed = true;
    this.#timer?.cancel();
    await this.#noting;
    await this.#save();
  }

  #noteLater(): void {
    if (this.#closed) return;
    this.#timer = this.#options.clock.timer(NOTE_MS, () => {
      this.#noting = this.#note();
    });
  }

  async #note(): Promise<void> {
    const { clock, logger, member, metrics } = this.#options;
    try {
      const server = member();
      if (server !== undefined) {
        const nowMs = clock.monotonicMs();
        this.#times.note(server.store.revision, clock.wallMs());
        // Half a note early is better than one late.
        if (nowMs - this.#readAtMs >= READING_MS - NOTE_MS / 2) {
          this.#readAtMs = nowMs;
          await this.#process.refreshUsage();
          this.#series.add(readingOf({ server, metrics, process: this.#process.facts }), clock.wallMs());
        }
        if (nowMs - this.#savedAtMs >= SAVE_MS) await this.#save();
      }
    } catch (error) {
      logger.warn({ error: String(error) }, "the console's memory of this member has a gap");
    }
    this.#noteLater();
  }

  async #load(): Promise<void> {
    const { file, logger } = this.#options;
    if (file === undefined) return;
    try {
      const bytes = await readSnapshotFile(file.disk, file.directory, FILE);
      if (bytes !== undefined) this.#times = RevisionTimes.from(grown(JSON.parse(utf8Text(bytes))));
      this.#savedRevision = this.#times.newest?.revision ?? 0;
    } catch (error) {
      // It is made anew: nothing depends on it.
      logger.warn({ directory: file.directory, name: FILE, error: String(error) }, "the times of revisions are lost");
    }
  }

  async #save(): Promise<void> {
    const { file, clock, logger } = this.#options;
    const newest = this.#times.newest?.revision ?? 0;
    this.#savedAtMs = clock.monotonicMs();
    if (file === undefined || newest === this.#savedRevision) return;
    try {
      await writeSnapshotFile(file.disk, file.directory, FILE, utf8Bytes(JSON.stringify(differences(this.#times.image))));
      this.#savedRevision = newest;
    } catch (error) {
      logger.debug({ error: EtcdError.is(error) ? error.message : String(error) }, "the times of revisions were not saved");
    }
  }
}

type Lists = Readonly<Record<"revisions" | "times", readonly number[]>>;

/** Each number as what it is more than the one before: a tenth of the digits. */
function differences({ revisions, times }: Lists): Lists {
  const each = (list: readonly number[]): number[] => list.map((one, i) => one - (list[i - 1] ?? 0));
  return { revisions: each(revisions), times: each(times) };
}

function grown(image: unknown): unknown {
  const each = (list: unknown): unknown => {
    let sum = 0;
    return Array.isArray(list) ? list.map((one) => (sum += Number(one))) : undefined;
  };
  const { revisions, times } = Object(image) as Partial<Lists>;
  return { revisions: each(revisions), times: each(times) };
}
