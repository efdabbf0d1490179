import type { ResponseHeader, WatchResponse } from "../api/index.ts";
import type { Clock, Timer } from "../base/clock.ts";
import type { EtcdError } from "../base/errors.ts";
import type { Revision } from "../base/ids.ts";
import { FanOutThrottle } from "./fan-out-throttle.ts";
import type { WatchStream } from "./stream.ts";

const TAKE_BYTES = 1024 * 1024;

type ReadStream = Pick<WatchStream, "take" | "nothingUnread">;

/**
 * Pulls responses from a watch stream. After a wake-up it takes them asynchronously, so that all
 * events applied in one batch can share one response per watcher.
 */
export class WatchReader {
  readonly #stream: ReadStream;
  readonly #header: (revision: Revision) => ResponseHeader;
  readonly #clock: Clock | undefined;
  readonly #throttle = new FanOutThrottle();
  /** The throttling pause. No responses are taken until it fires. */
  #rest: Timer | undefined;
  #wake: (() => void) | undefined;
  #ended: EtcdError | "closed" | undefined;

  /**
   * `header` returns the full header for responses of a revision. With a clock, the stream is
   * throttled by {@link FanOutThrottle}.
   */
  constructor(stream: ReadStream, header: (revision: Revision) => ResponseHeader, clock?: Clock) {
    this.#clock = clock;
    this.#stream = stream;
    this.#header = header;
  }

  get ended(): boolean {
    return this.#ended !== undefined;
  }

  /** As `WatchSession.next`. */
  async next(bytesMax: number = TAKE_BYTES): Promise<readonly WatchResponse[] | undefined> {
    while (this.#ended === undefined) {
      if (this.#rest === undefined) {
        const ready = this.#take(bytesMax);
        if (ready.length > 0) return ready;
      }
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
    if (this.#ended === "closed") return undefined;
    throw this.#ended;
  }

  /** Signals that responses are available or that the stream has ended. */
  wake(): void {
    const wake = this.#wake;
    this.#wake = undefined;
    wake?.();
  }

  /** Returns false if the reader had already ended. */
  end(how: EtcdError | "closed"): boolean {
    if (this.#ended !== undefined) return false;
    this.#ended = how;
    this.#rest?.cancel();
    this.wake();
    return true;
  }

  #take(bytesMax: number): WatchResponse[] {
    const responses = this.#stream.take(bytesMax);
    let header: ResponseHeader | undefined;
    for (const response of responses) {
      const revision = response.header?.revision ?? 0;
      if (header?.revision !== revision) header = this.#header(revision);
      response.header = header;
    }
    if (responses.length > 1 && this.#clock !== undefined) this.#restIfDue(responses, this.#clock);
    return responses;
  }

  #restIfDue(taken: readonly WatchResponse[], clock: Clock): void {
    const restMs = this.#throttle.pauseAfter(taken, clock.monotonicMs());
    // A pause would only delay responses that are already queued.
    if (restMs === 0 || !this.#stream.nothingUnread) return;
    this.#rest = clock.timer(restMs, () => {
      this.#rest = undefined;
      this.wake();
    });
  }
}
