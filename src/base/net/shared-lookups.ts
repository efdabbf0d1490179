/**
 * Keeps slow DNS from defeating connection attempts. If the first name server is down, each lookup
 * takes five seconds, which is longer than most attempts may last.
 *
 * Concurrent callers share one lookup, and its result outlives them. While lookups are slow, the
 * previous result is used if it is recent. A name server that responds promptly always decides.
 */
import type { Clock } from "../clock.ts";

const SLOW_MS = 250;
const RECENT_MS = 60_000;

interface Result<Value> {
  readonly value: Value;
  readonly atMs: number;
  readonly wasSlow: boolean;
}

export class SharedLookups<Value> {
  readonly #clock: Pick<Clock, "monotonicMs" | "timer">;
  readonly #pending = new Map<string, Promise<Value>>();
  readonly #recent = new Map<string, Result<Value>>();

  constructor(clock: Pick<Clock, "monotonicMs" | "timer">) {
    this.#clock = clock;
  }

  get(key: string, lookUp: () => Promise<Value>): Promise<Value> {
    const nowMs = this.#clock.monotonicMs();
    for (const [name, { atMs }] of this.#recent) if (nowMs - atMs > RECENT_MS) this.#recent.delete(name);
    const pending = this.#pending.get(key) ?? this.#start(key, lookUp, nowMs);
    const recent = this.#recent.get(key);
    if (recent === undefined) return pending;
    if (recent.wasSlow) return Promise.resolve(recent.value);
    return new Promise((resolve, reject) => {
      const timer = this.#clock.timer(SLOW_MS, () => resolve(recent.value));
      void pending.then(resolve, reject).then(() => timer.cancel());
    });
  }

  #start(key: string, lookUp: () => Promise<Value>, startMs: number): Promise<Value> {
    const pending = lookUp();
    this.#pending.set(key, pending);
    pending.then(
      (value) => {
        const atMs = this.#clock.monotonicMs();
        this.#pending.delete(key);
        this.#recent.set(key, { value, atMs, wasSlow: atMs - startMs > SLOW_MS });
      },
      () => {
        this.#pending.delete(key);
        if (this.#clock.monotonicMs() - startMs <= SLOW_MS) this.#recent.delete(key);
      },
    );
    return pending;
  }
}
