/**
 * Decides when to acknowledge pings. gRPC clients send a ping after each response to estimate
 * whether their windows are too small for the link. For a sequential client, that adds a second
 * round trip to each call and wakes both sides again.
 */
import { equalBytes } from "../../../base/bytes/bytes.ts";
import type { Clock, Timer } from "../../../base/clock.ts";
import { FrameFlag, FrameType } from "./frame.ts";
import type { Output } from "./output.ts";

/** How long an acknowledgement may wait to share a write with another frame. */
const COMPANY_MS = 5;
/**
 * The payload that Go's client uses only for these probes. It sends the next probe only after the
 * acknowledgement.
 */
const GO_PROBE = Uint8Array.of(2, 4, 16, 16, 9, 14, 7, 7);
/**
 * The acknowledgement of a Go probe is delayed this long, or until PROBE_BYTES of data have been
 * sent. That is half the smallest window, and the client changes nothing below two thirds.
 */
const PROBE_MS = 100;
const PROBE_BYTES = 32_768;

export class PingAcks {
  readonly #output: Output;
  readonly #clock: Clock;
  #companyTimer: Timer | undefined;
  /** Set while a probe's acknowledgement is delayed. */
  #probeTimer: Timer | undefined;
  /** The data sent since the last probe was acknowledged. */
  #sentBytes = 0;

  constructor(output: Output, clock: Clock) {
    this.#output = output;
    this.#clock = clock;
  }

  ack(payload: Uint8Array): void {
    if (this.#probeTimer !== undefined) this.#releaseProbe();
    else if (this.#sentBytes < PROBE_BYTES && equalBytes(payload, GO_PROBE)) {
      this.#probeTimer = this.#clock.timer(PROBE_MS, () => this.#releaseProbe());
      return;
    }
    this.#sentBytes = 0;
    this.#output.frameWithNext(FrameType.PING, FrameFlag.ACK, 0, payload);
    this.#companyTimer ??= this.#clock.timer(COMPANY_MS, () => {
      this.#companyTimer = undefined;
      this.#output.flush();
    });
  }

  /** Call this before writing a DATA frame of that size. */
  beforeData(bytes: number): void {
    if (this.#sentBytes < PROBE_BYTES) this.#sentBytes += bytes;
    else if (this.#probeTimer !== undefined) this.#releaseProbe();
  }

  close(): void {
    this.#companyTimer?.cancel();
    this.#probeTimer?.cancel();
  }

  #releaseProbe(): void {
    this.#probeTimer?.cancel();
    this.#probeTimer = undefined;
    this.#sentBytes = 0;
    this.#output.frame(FrameType.PING, FrameFlag.ACK, 0, GO_PROBE);
  }
}
