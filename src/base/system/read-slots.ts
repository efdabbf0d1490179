/**
 * Limits the file reads in Node's thread pool to half of its threads. On a slow disk, reads would
 * otherwise take every thread, and the WAL's fsync would wait behind them.
 *
 * Waiting reads start in order, urgent ones first. Each of them belongs to an admitted call or to a
 * background task, which bounds their number.
 */
import { readFileSync } from "node:fs";
import { nodeOptions } from "./node-options.ts";

/** libuv's default. */
const POOL_THREADS = 4;

export class ReadSlots {
  #free: number;
  /** Sets keep their order, and remove their first item quickly. */
  readonly #urgent = new Set<() => void>();
  readonly #others = new Set<() => void>();

  /** `poolSize` is the value of `UV_THREADPOOL_SIZE` with which the pool has started. */
  constructor(poolSize: string | undefined) {
    const threads = poolSize === undefined ? POOL_THREADS : Number.parseInt(poolSize, 10) || 1;
    this.#free = Math.max(1, Math.floor(threads / 2));
  }

  /** Undefined if a slot was free. Call `release` afterwards. */
  take(isUrgent: boolean): Promise<void> | undefined {
    if (this.#free === 0) return new Promise((start) => void (isUrgent ? this.#urgent : this.#others).add(start));
    this.#free -= 1;
    return undefined;
  }

  release(): void {
    const waiting = this.#urgent.size > 0 ? this.#urgent : this.#others;
    const [start] = waiting;
    if (start === undefined) this.#free += 1;
    else {
      waiting.delete(start);
      start();
    }
  }
}

let shared: ReadSlots | undefined;

/**
 * libuv reads the variable once, when the pool starts. A value that the program has set may have come
 * too late, so only an inherited one counts.
 */
export function systemReadSlots(): ReadSlots {
  shared ??= new ReadSlots(inheritedPoolSize());
  return shared;
}

/** For a command that sets the variable before it does anything else. A preloaded module runs earlier. */
export function trustPoolSize(): void {
  const options = nodeOptions().split(/\s+/);
  const hasPreload = options.some((option) => /^"?(-r|--require|--import|--(experimental-)?loader)\b/.test(option));
  if (!hasPreload) shared = new ReadSlots(process.env.UV_THREADPOOL_SIZE);
}

function inheritedPoolSize(): string | undefined {
  try {
    return /(?:^|\0)UV_THREADPOOL_SIZE=([^\0]*)/.exec(readFileSync("/proc/self/environ", "latin1"))?.[1];
  } catch {
    return undefined; // Only Linux has this file.
  }
}
