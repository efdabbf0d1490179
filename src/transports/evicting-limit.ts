import type { Socket } from "node:net";
import type { Clock, Timer } from "../base/clock.ts";
import { ConnectionLimit } from "./connection-limit.ts";

/** A burst of short requests waits instead of evicting each other. */
const QUIET_MS_MIN = 1000;
const CHECK_MS = 250;

/**
 * A limit for the ports of probes, where waiting clients would get a healthy process restarted. When
 * it is reached, it closes the connection that has been quiet longest.
 */
export class EvictingConnectionLimit extends ConnectionLimit {
  readonly #clock: Clock;
  /** Sampled only at the limit, so `sinceMs` may be later than the last byte. */
  readonly #traffic = new Map<Socket, { readonly bytes: number; readonly sinceMs: number }>();
  #timer: Timer | undefined;

  constructor(max: number, clock: Clock) {
    super(max);
    this.#clock = clock;
  }

  override enter(socket: Socket): void {
    super.enter(socket);
    this.#traffic.set(socket, { bytes: 0, sinceMs: this.#clock.monotonicMs() });
    socket.once("close", () => {
      this.#traffic.delete(socket);
      if (!this.full) this.#timer?.cancel();
    });
    if (this.full) this.#evict();
  }

  #evict(): void {
    const nowMs = this.#clock.monotonicMs();
    let quietest: { readonly socket?: Socket; readonly sinceMs: number } = { sinceMs: nowMs - QUIET_MS_MIN };
    for (const [socket, last] of this.#traffic) {
      const bytes = socket.bytesRead + socket.bytesWritten;
      if (bytes !== last.bytes) this.#traffic.set(socket, { bytes, sinceMs: nowMs });
      else if (last.sinceMs < quietest.sinceMs) quietest = { socket, sinceMs: last.sinceMs };
    }
    this.#timer?.cancel();
    if (quietest.socket === undefined) this.#timer = this.#clock.timer(CHECK_MS, () => this.#evict());
    else quietest.socket.destroy();
  }
}
