/**
 * Remembers which revision was current how long ago, for compaction by age. The samples are saved,
 * so that a process which restarts more often than its retention still compacts.
 *
 * Ages are monotonic time while the process runs. Only the downtime is taken from the wall clock.
 * A revision is at least as old as its sample, so lost samples only make history stay longer.
 */
import { utf8Bytes, utf8Text } from "../../base/bytes/bytes.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import type { Disk } from "../../base/disk.ts";
import type { Revision } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import { readSnapshotFile, writeSnapshotFile } from "../../storage/wal/index.ts";

const FILE = "revision-ages";
const HOUR_MS = 3_600_000;
const SAMPLES_PER_PERIOD = 10;
/** Bounds the file if the ages are years, or the process restarts in a loop. */
const SAMPLES_MAX = 4096;
/** Limits the fsyncs if an age is very short. */
const SAVE_MS_MIN = 1000;

export interface RevisionAgesOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  /** The ages that will be looked up. Nothing is recorded if none is positive. */
  readonly agesMs: readonly number[];
  /** Undefined for a member in memory. */
  readonly place: { readonly disk: Disk; readonly directory: string } | undefined;
  revision(): Revision;
}

interface Sample {
  readonly revision: Revision;
  /** Monotonic time. */
  readonly atMs: number;
}

/** The interval at which a compaction by this age is considered. */
export function samplingMs(ageMs: number): number {
  return Math.min(ageMs, HOUR_MS) / SAMPLES_PER_PERIOD;
}

export class RevisionAges {
  readonly #options: RevisionAgesOptions;
  readonly #agesMs: readonly number[];
  /** Ascending in both fields. */
  #samples: Sample[] = [];
  #timer: Timer | undefined;
  #savedMs = Number.NEGATIVE_INFINITY;
  #isUnsaved = false;
  #isClosed = false;
  /** The load or save that is under way. Never rejects. */
  #busy: Promise<void> = Promise.resolve();

  constructor(options: RevisionAgesOptions) {
    this.#options = options;
    this.#agesMs = options.agesMs.filter((ms) => ms > 0);
  }

  /** Call this once the log is replayed. Resolves when the saved samples are loaded. */
  async start(): Promise<void> {
    if (this.#agesMs.length === 0 || this.#isClosed) return;
    this.#busy = this.#load();
    await this.#busy;
    this.#tick();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#timer?.cancel();
    await this.#busy;
  }

  /** The newest revision that is known to have been current at least `ageMs` ago, or 0. */
  revisionAged(ageMs: number): Revision {
    const latestMs = this.#options.clock.monotonicMs() - ageMs;
    return this.#samples.findLast(({ atMs }) => atMs <= latestMs)?.revision ?? 0;
  }

  #tick(): void {
    if (this.#isClosed) return;
    const { clock } = this.#options;
    const nowMs = clock.monotonicMs();
    this.#note(this.#options.revision(), nowMs);
    if (this.#isUnsaved && nowMs - this.#savedMs >= SAVE_MS_MIN) this.#busy = this.#save(nowMs);
    void this.#busy.then(() => {
      if (!this.#isClosed) this.#timer = clock.timer(samplingMs(Math.min(...this.#agesMs)), () => this.#tick());
    });
  }

  #note(revision: Revision, atMs: number): void {
    if (this.#samples.at(-1)?.revision === revision) return;
    const oldest = this.revisionAged(Math.max(...this.#agesMs));
    // A greater revision belongs to a history that was rolled back.
    const kept = this.#samples.filter((one) => one.revision >= oldest && one.revision < revision);
    // Thinning by time leaves old samples as dense as new ones.
    const spacingMs = kept.length < SAMPLES_MAX ? 0 : (2 * (atMs - (kept[0] as Sample).atMs)) / SAMPLES_MAX;
    this.#samples = [];
    for (const one of kept) if (one.atMs - (this.#samples.at(-1)?.atMs ?? Number.NEGATIVE_INFINITY) >= spacingMs) this.#samples.push(one);
    this.#samples.push({ revision, atMs });
    this.#isUnsaved = true;
  }

  async #load(): Promise<void> {
    const { clock, logger, place } = this.#options;
    if (place === undefined) return;
    try {
      const bytes = await readSnapshotFile(place.disk, place.directory, FILE);
      if (bytes === undefined) return;
      const saved = JSON.parse(utf8Text(bytes)) as [revision: Revision, wallMs: number][];
      // If the clock was set back, the downtime counts as zero.
      const wallMs = Math.max(clock.wallMs(), saved.at(-1)?.[1] ?? 0);
      const nowMs = clock.monotonicMs();
      this.#samples = saved.map(([revision, atWallMs]) => ({ revision, atMs: nowMs - (wallMs - atWallMs) }));
    } catch (error) {
      logger.warn({ name: FILE, error: String(error) }, "failed to load the ages of revisions; history is kept for one more period");
    }
  }

  async #save(nowMs: number): Promise<void> {
    const { clock, logger, place } = this.#options;
    if (place === undefined) return;
    const offsetMs = clock.wallMs() - nowMs;
    const saved = this.#samples.map(({ revision, atMs }) => [revision, Math.ceil(atMs + offsetMs)]);
    this.#savedMs = nowMs;
    try {
      await writeSnapshotFile(place.disk, place.directory, FILE, utf8Bytes(JSON.stringify(saved)));
      this.#isUnsaved = false;
    } catch (error) {
      logger.debug({ name: FILE, error: String(error) }, "failed to save the ages of revisions");
    }
  }
}
