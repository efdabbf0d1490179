/**
 * Records history for the console and the health checks, whether or not a page is open: the
 * timestamps of revisions, an hour of metrics, and recent traffic. The recorder survives in-process
 * restarts of the server.
 */

import type { Traffic } from "../../../api/diagnostics.contract.ts";
import { utf8Bytes, utf8Text } from "../../../base/bytes/bytes.ts";
import type { Clock, Timer } from "../../../base/clock.ts";
import type { Disk } from "../../../base/disk.ts";
import { EtcdError } from "../../../base/errors.ts";
import type { Logger } from "../../../base/logger.ts";
import { ProcessReader, type ServerMetrics } from "../../../observability/metrics/index.ts";
import type { Server } from "../../../server/index.ts";
import { readSnapshotFile, writeSnapshotFile } from "../../../storage/wal/index.ts";
import type { ConsoleMemory } from "../console.contract.ts";
import { instrumentsOf, readingOf } from "./readings.ts";
import { RevisionTimes } from "./revision-times.ts";
import { READING_MS, type SeriesImage, SeriesRing } from "./series.ts";
import { TrafficWindow } from "./traffic-window.ts";

const TICK_MS = 1000;
/**
 * A crash loses the timestamps since the last save. Each save rewrites up to 300 kB, which wears
 * flash.
 */
const SAVE_MS = 60_000;
const FILE = "revision-times";

export interface RecorderOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: ServerMetrics;
  /** The monotonic time since which `metrics` has been counting. */
  readonly startedMs: number;
  /** Returns undefined while no server instance is running. */
  readonly member: () => Server | undefined;
  /** Where revision timestamps are persisted. If undefined, they are kept in memory only. */
  readonly file: { readonly disk: Disk; readonly directory: string } | undefined;
}

export class ConsoleRecorder implements ConsoleMemory {
  readonly #options: RecorderOptions;
  readonly #process = new ProcessReader();
  readonly #series: SeriesRing;
  readonly #traffic: TrafficWindow;
  #times = new RevisionTimes();
  #timer: Timer | undefined;
  #readAtMs = Number.NEGATIVE_INFINITY;
  #savedAtMs: number;
  /** The newest revision in the file. */
  #savedRevision = 0;
  #recording: Promise<void> | undefined;
  #saving: Promise<void> | undefined;
  #closed = false;

  private constructor(options: RecorderOptions) {
    this.#options = options;
    this.#series = new SeriesRing(instrumentsOf(options.metrics));
    this.#traffic = new TrafficWindow(options.metrics.traffic, options.startedMs);
    this.#savedAtMs = options.clock.monotonicMs();
  }

  static async open(options: RecorderOptions): Promise<ConsoleRecorder> {
    const memory = new ConsoleRecorder(options);
    await memory.#load();
    const server = options.member();
    // Record immediately. Otherwise writes in the first second would have no timestamp.
    if (server !== undefined) memory.#times.note(server.store.revision, options.clock.wallMs());
    memory.#scheduleTick();
    return memory;
  }

  timeOf(revision: number): number | undefined {
    const { clock, member } = this.#options;
    const nowMs = clock.wallMs();
    // A page fetches a change only once, so it needs the time before the next tick.
    const current = revision > (this.#times.newest?.revision ?? 0) ? member()?.store.revision : undefined;
    if (current !== undefined) this.#times.note(current, nowMs);
    return this.#times.timeOf(revision, nowMs);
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

  traffic(): Traffic {
    return this.#traffic.rates(this.#options.clock.monotonicMs());
  }

  async close(): Promise<void> {
    this.#closed = true;
    this.#timer?.cancel();
    await this.#recording;
    await this.#saving;
    await this.#save();
  }

  #scheduleTick(): void {
    if (this.#closed) return;
    this.#timer = this.#options.clock.timer(TICK_MS, () => {
      this.#recording = this.#tick();
    });
  }

  async #tick(): Promise<void> {
    const { clock, logger, member, metrics } = this.#options;
    try {
      const server = member();
      if (server !== undefined) {
        const nowMs = clock.monotonicMs();
        this.#times.note(server.store.revision, clock.wallMs());
        this.#traffic.tick(nowMs);
        // Sample up to half a tick early rather than a whole tick late.
        if (nowMs - this.#readAtMs >= READING_MS - TICK_MS / 2) {
          this.#readAtMs = nowMs;
          await this.#process.refreshUsage();
          this.#series.add(readingOf({ server, metrics, process: this.#process.facts }), clock.wallMs());
        }
        // Not awaited, so that a slow disk leaves no gap in the samples.
        if (nowMs - this.#savedAtMs >= SAVE_MS)
          this.#saving ??= this.#save().finally(() => {
            this.#saving = undefined;
          });
      }
    } catch (error) {
      logger.warn({ error: String(error) }, "failed to record console metrics; the charts will have a gap");
    }
    this.#scheduleTick();
  }

  async #load(): Promise<void> {
    const { file, logger } = this.#options;
    if (file === undefined) return;
    try {
      const bytes = await readSnapshotFile(file.disk, file.directory, FILE);
      if (bytes !== undefined) this.#times = RevisionTimes.from(deltaDecode(JSON.parse(utf8Text(bytes))));
      this.#savedRevision = this.#times.newest?.revision ?? 0;
    } catch (error) {
      // Nothing depends on the file, and the next save recreates it.
      logger.warn(
        { directory: file.directory, name: FILE, error: String(error) },
        "failed to load revision timestamps; the console will show no times for older revisions",
      );
    }
  }

  async #save(): Promise<void> {
    const { file, clock, logger } = this.#options;
    const newest = this.#times.newest?.revision ?? 0;
    this.#savedAtMs = clock.monotonicMs();
    if (file === undefined || newest === this.#savedRevision) return;
    try {
      await writeSnapshotFile(file.disk, file.directory, FILE, utf8Bytes(JSON.stringify(deltaEncode(this.#times.image))));
      this.#savedRevision = newest;
    } catch (error) {
      logger.debug({ error: EtcdError.is(error) ? error.message : String(error) }, "failed to save revision timestamps for the console");
    }
  }
}

type Lists = Readonly<Record<"revisions" | "times", readonly number[]>>;

/** Delta-encodes both lists, which needs about a tenth of the digits. */
function deltaEncode({ revisions, times }: Lists): Lists {
  const each = (list: readonly number[]): number[] => list.map((one, i) => one - (list[i - 1] ?? 0));
  return { revisions: each(revisions), times: each(times) };
}

function deltaDecode(image: unknown): unknown {
  const each = (list: unknown): unknown => {
    let sum = 0;
    return Array.isArray(list) ? list.map((one) => (sum += Number(one))) : undefined;
  };
  const { revisions, times } = Object(image) as Partial<Lists>;
  return { revisions: each(revisions), times: each(times) };
}
