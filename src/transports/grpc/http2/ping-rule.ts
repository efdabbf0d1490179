/** The number of early pings that are tolerated. */
const STRIKES_MAX = 2;
/** Shortest interval between pings of a client that has no calls open. */
const IDLE_PING_MS = 7_200_000;

/**
 * gRPC's keepalive enforcement: an early ping is a strike, unless the server has sent something
 * since the last ping. In that case the client is measuring bandwidth, as the Go and Java clients
 * do after every response.
 */
export class PingRule {
  readonly #minTimeMs: number;
  #lastMs = Number.NEGATIVE_INFINITY;
  #strikes = 0;

  /** `minTimeMs`: shortest interval between the pings of a client that has calls open. */
  constructor(minTimeMs: number) {
    this.#minTimeMs = minTimeMs;
  }

  /** Records a ping. Returns false if it exceeds the limit. */
  allows(nowMs: number, hasStreams: boolean, sentSince: boolean): boolean {
    const sinceMs = nowMs - this.#lastMs;
    this.#lastMs = nowMs;
    if (sentSince) this.#strikes = 0;
    else if (sinceMs < (hasStreams ? this.#minTimeMs : IDLE_PING_MS)) this.#strikes += 1;
    return this.#strikes <= STRIKES_MAX;
  }
}
