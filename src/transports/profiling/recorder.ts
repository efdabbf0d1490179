/** Records V8 profiles of this thread. The profiler is enabled only while recording. */

import type { HeapProfiler, Profiler } from "node:inspector";
import { pause } from "../../base/async/waiting.ts";
import type { Clock } from "../../base/clock.ts";
import type { Profile } from "./pprof.ts";
import { cpuProfile, heapProfile, type Span } from "./v8-profiles.ts";

/**
 * The sampling interval in microseconds. Long profiles use a larger one, to limit the processing at
 * the end.
 */
const CPU_INTERVAL_US = 1000;
const CPU_SAMPLES_MAX = 60_000;
/** One allocation is sampled per about this many bytes, as in Go. */
const HEAP_INTERVAL_BYTES = 512 * 1024;

/** Another profile is being recorded. */
export class RecorderBusyError extends Error {}

type Post = <Result>(method: string, parameters?: object) => Promise<Result>;

export class Recorder {
  readonly #clock: Clock;
  #busy = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Records a CPU profile for `seconds`. @throws RecorderBusyError, or the signal's reason if it is
   * aborted
   */
  cpu(seconds: number, signal: AbortSignal): Promise<Profile> {
    const interval = Math.max(CPU_INTERVAL_US, Math.ceil((seconds * 1e6) / CPU_SAMPLES_MAX));
    return this.#record(async (post) => {
      await post("Profiler.enable");
      await post("Profiler.setSamplingInterval", { interval });
      await post("Profiler.start");
      const span = await this.#wait(seconds, signal);
      const { profile } = await post<{ profile: Profiler.Profile }>("Profiler.stop");
      return cpuProfile(profile, interval, span);
    });
  }

  /**
   * Records allocations for `seconds`. "alloc_space" reports all of them, and "inuse_space" those
   * still live at the end. V8 then forces a full garbage collection, which blocks the thread for
   * about a second per 700 MB of heap. @throws as {@link cpu}
   */
  heap(type: "alloc_space" | "inuse_space", seconds: number, signal: AbortSignal): Promise<Profile> {
    return this.#record(async (post) => {
      const all = type === "alloc_space";
      await post("HeapProfiler.enable");
      await post("HeapProfiler.startSampling", {
        samplingInterval: HEAP_INTERVAL_BYTES,
        includeObjectsCollectedByMajorGC: all,
        includeObjectsCollectedByMinorGC: all,
      });
      const span = await this.#wait(seconds, signal);
      const { profile } = await post<{ profile: HeapProfiler.SamplingHeapProfile }>("HeapProfiler.stopSampling");
      return heapProfile(profile, type, HEAP_INTERVAL_BYTES, span);
    });
  }

  async #record(work: (post: Post) => Promise<Profile>): Promise<Profile> {
    if (this.#busy) throw new RecorderBusyError("another profile is being recorded");
    this.#busy = true;
    try {
      const { Session } = await import("node:inspector");
      const session = new Session();
      session.connect();
      try {
        return await work(
          (method, parameters) =>
            new Promise((resolve, reject) => {
              session.post(method, parameters, (error, result) => {
                // The inspector's errors are plain objects.
                if (error === null) resolve(result as never);
                else reject(new Error(`${method}: ${error.message}`));
              });
            }),
        );
      } finally {
        // Ends whatever is being recorded.
        session.disconnect();
      }
    } finally {
      this.#busy = false;
    }
  }

  async #wait(seconds: number, signal: AbortSignal): Promise<Span> {
    signal.throwIfAborted();
    const beganMs = this.#clock.wallMs();
    const from = this.#clock.monotonicMs();
    await pause(this.#clock, seconds * 1000, signal);
    return { beganMs, durationMs: this.#clock.monotonicMs() - from };
  }
}
