/**
 * An HTTP client cannot send progress requests once its watch runs. So it may ask for them in advance,
 * with `Accept: application/json; heartbeat=MILLISECONDS`. CORS permits that header, and etcd
 * ignores it.
 *
 * A progress request is dropped while the watcher lags or waits for a future revision. An empty
 * response then shows that the stream is alive. One also precedes the first response, to confirm
 * the heartbeat.
 */
import type { IncomingHttpHeaders } from "node:http";
import type { Clock, Timer } from "../../base/clock.ts";

const PERIOD_MS_MIN = 50;

export const EMPTY_RESPONSE = '{"result":{}}';

export function heartbeatMsOf({ accept = "" }: IncomingHttpHeaders): number | undefined {
  const digits = /;\s*heartbeat=(\d{1,9})\b/.exec(accept)?.[1];
  return digits === undefined ? undefined : Math.max(Number(digits), PERIOD_MS_MIN);
}

export interface HeartbeatStream {
  requestProgress(): void;
  sendEmptyResponse(): void;
}

/** Keeps a stream from being silent for more than two periods. */
export class WatchHeartbeat {
  readonly #clock: Clock;
  readonly #periodMs: number;
  readonly #stream: HeartbeatStream;
  #timer: Timer | undefined;
  #hasSent = false;

  constructor(clock: Clock, periodMs: number, stream: HeartbeatStream) {
    this.#clock = clock;
    this.#periodMs = periodMs;
    this.#stream = stream;
  }

  /** Called before the stream sends responses. */
  onSending(): void {
    this.#hasSent = true;
    if (this.#timer !== undefined) return;
    this.#arm();
    this.#stream.sendEmptyResponse();
  }

  stop(): void {
    this.#timer?.cancel();
  }

  #arm(): void {
    this.#timer = this.#clock.timer(this.#periodMs, () => {
      this.#arm();
      if (!this.#hasSent) this.#stream.sendEmptyResponse();
      this.#hasSent = false;
      this.#stream.requestProgress();
    });
  }
}
