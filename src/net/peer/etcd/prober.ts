import type { ClientRequest } from "node:http";
import { utf8Text } from "../../../base/bytes/bytes.ts";
import type { Timer } from "../../../base/clock.ts";
import type { MemberId } from "../../../base/ids.ts";
import type { Logger } from "../../../base/logger.ts";
import { readAnswer, refusedBy, requestPeer } from "../http-request.ts";
import type { TransportContext } from "../transport-context.ts";

/** As etcd has them. */
const INTERVAL_MS = 4000;
const DRIFT_MS_MAX = 1000;
const WARN_INTERVAL_MS = 30_000;
const ANSWER_BYTES_MAX = 1000;

export interface ProberOptions {
  readonly peer: MemberId;
  readonly url: () => string | undefined;
  readonly logger: Logger;
}

/**
 * Periodically requests a connected etcd member's time, to measure the round trip and log clock
 * drift. Liveness is determined by the streams.
 */
export class Prober {
  readonly #context: TransportContext;
  readonly #options: ProberOptions;
  readonly #closing = new AbortController();
  #timer: Timer | undefined;
  #lastWarnMs = Number.NEGATIVE_INFINITY;

  constructor(context: TransportContext, options: ProberOptions) {
    this.#context = context;
    this.#options = options;
    this.#next(0);
  }

  close(): void {
    this.#timer?.cancel();
    this.#closing.abort(new Error("closed"));
  }

  #next(ms: number): void {
    if (this.#closing.signal.aborted) return;
    this.#timer = this.#context.clock.timer(ms, () => {
      this.#probe()
        .catch((error: unknown) => this.#options.logger.debug({ error: String(error) }, "failed to probe a remote peer"))
        .finally(() => this.#next(INTERVAL_MS));
    });
  }

  async #probe(): Promise<void> {
    const { clock, limits, tls, localAddress, observer } = this.#context;
    const url = this.#options.url();
    if (url === undefined) return;
    let askedMs = 0;
    const response = await requestPeer({
      url,
      method: "GET",
      path: "/raft/probing",
      // Measure the round trip without the handshake.
      write: async (request) => {
        await connected(request);
        askedMs = clock.monotonicMs();
        request.end();
      },
      clock,
      timeoutMs: limits.dialTimeoutMs,
      signal: this.#closing.signal,
      tls,
      localAddress,
    });
    const roundTripMs = clock.monotonicMs() - askedMs;
    if (response.statusCode !== 200) throw await refusedBy(response);
    observer.roundTrip?.(this.#options.peer, roundTripMs);
    const { Now: now } = JSON.parse(utf8Text(await readAnswer(response, ANSWER_BYTES_MAX))) as { Now?: unknown };
    const driftMs = Date.parse(String(now)) + roundTripMs / 2 - clock.wallMs();
    if (!(Math.abs(driftMs) > DRIFT_MS_MAX) || clock.monotonicMs() - this.#lastWarnMs < WARN_INTERVAL_MS) return;
    this.#lastWarnMs = clock.monotonicMs();
    this.#options.logger.warn(
      { "clock-drift": `${Math.round(driftMs)}ms`, rtt: `${roundTripMs.toFixed(3)}ms` },
      "prober found high clock drift",
    );
  }
}

/** Never rejects: a connection error fails the request itself. */
function connected(request: ClientRequest): Promise<void> {
  return new Promise((resolve) => {
    request.once("socket", (socket) => {
      if (socket.connecting) socket.once("encrypted" in socket ? "secureConnect" : "connect", () => resolve());
      else resolve();
    });
  });
}
