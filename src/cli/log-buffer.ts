/**
 * Writes log lines without ever waiting for their reader. A line is written immediately if the
 * output takes it. Otherwise it waits in a bounded buffer, and is dropped when that is full.
 */
import { logDrops } from "../base/system/log-drops.ts";

const BUFFERED_BYTES_MAX = 4 * 1024 ** 2;
const RETRY_MS = 20;

export interface LogBufferOptions {
  /** Returns the number of bytes taken. Throws the system's error, EAGAIN if the output is full. */
  send(bytes: Buffer): number;
  /** The output has caught up after so many lines were dropped. */
  onResumed(dropped: number): void;
}

export class LogBuffer {
  readonly #options: LogBufferOptions;
  /** The first may be the rest of a line. */
  readonly #lines: Buffer[] = [];
  #bytes = 0;
  #dropped = 0;
  #retry: NodeJS.Timeout | undefined;

  constructor(options: LogBufferOptions) {
    this.#options = options;
  }

  /** Never throws. */
  write(line: string): void {
    if (this.#bytes >= BUFFERED_BYTES_MAX) this.flush();
    if (this.#bytes >= BUFFERED_BYTES_MAX) {
      this.#drop();
      return;
    }
    const bytes = Buffer.from(line);
    this.#lines.push(bytes);
    this.#bytes += bytes.length;
    this.flush();
  }

  /** Writes what the output takes now. Returns true if nothing is left. */
  flush(): boolean {
    let isFailing = false;
    for (let line = this.#lines[0]; line !== undefined; line = this.#lines[0]) {
      let taken = line.length;
      try {
        taken = this.#options.send(line);
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code === "EAGAIN") {
          this.#retry ??= setTimeout(() => this.#onRetry(), RETRY_MS).unref();
          return false;
        }
        // A closed pipe or a full disk must not stop the server.
        isFailing = true;
        this.#drop();
      }
      this.#bytes -= taken;
      if (taken < line.length) this.#lines[0] = line.subarray(taken);
      else this.#lines.shift();
    }
    const dropped = this.#dropped;
    if (dropped > 0 && !isFailing) {
      this.#dropped = 0;
      this.#options.onResumed(dropped);
    }
    return true;
  }

  #onRetry(): void {
    this.#retry = undefined;
    this.flush();
  }

  #drop(): void {
    this.#dropped += 1;
    logDrops.lines += 1;
  }
}
