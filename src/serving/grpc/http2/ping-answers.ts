/**
 * When pings are answered. gRPC's clients send one behind each answer that they get, to find out whether their windows are too small for the line. For a lone caller that is
 * a second exchange beside each call, and wakes both sides once more.
 */
import { equalBytes } from "../../../base/bytes.ts";
import type { Clock, Timer } from "../../../base/clock.ts";
import { FrameFlag, FrameType } from "./frame.ts";
import type { Output } from "./output.ts";

/** How long an answer may wait for another frame to go with. */
const COMPANY_MS = 5;
/** What Go's client puts into those pings, and into no others. It sends the next one only when this is answered. */
const GO_PROBE = Uint8Array.of(2, 4, 16, 16, 9, 14, 7, 7);
/** Its probe is held so long, or until so much data has followed it: half of the smallest window. Below two thirds of one it changes nothing. */
const PROBE_MS = 100;
const PROBE_BYTES = 32_768;

export class PingAnswers {
  readonly #output: Output;
  readonly #clock: Clock;
  #companyTimer: Timer | undefined;
  /** While a probe is held. */
  #probeTimer: Timer | undefined;
  /** Of data, since the last probe was answered. */
  #sentBytes = 0;

  constructor(output: Output, clock: Clock) {
    this.#output = output;
    this.#clock = clock;
  }

  answer(payload: Uint8Array): void {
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

  /** A frame with so much data is about to be laid out. */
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
