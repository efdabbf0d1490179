/**
 * A new connection to a member that is out of service.
 *
 * gRPC libraries send calls to every endpoint whose SETTINGS frame has arrived, and etcd's clients
 * do not retry a write that fails there. So the member withholds that frame, and closes the
 * connection. Two kinds of client are served anyway, and get the member's reason:
 *
 * - holdfast's own, which send {@link OUT_OF_SERVICE_SETTING}.
 * - Those that send a request without waiting, as HTTP clients do. Probes and scrapers on a TLS port
 *   are among them, and ALPN does not distinguish them from gRPC.
 *
 * Refusing each stream instead would not do: Go retries a refused call only once, on any endpoint.
 */
import type { Duplex } from "node:stream";
import type { Clock, Timer } from "../../../base/clock.ts";
import { OUT_OF_SERVICE_SETTING } from "../../../base/net/service-setting.ts";
import { readBuffered } from "../../read-buffered.ts";
import { FRAME_BYTES_MAX, FRAME_HEADER_BYTES, FrameType, PREFACE } from "./frame.ts";

/**
 * A connection is held for a second, because a client that tries one endpoint at a time waits that
 * long. It is counted in steps, so that a pause of this process does not use it up.
 */
const STEP_MS = 100;
const STEPS = 10;
const SETTING_BYTES = 6;

export interface HeldConnectionOptions {
  readonly clock: Clock;
  /** Called at every step. It may call {@link HeldConnection.release}. */
  readonly onStep: () => void;
  /** The socket is to be served from its first byte. */
  readonly onReleased: () => void;
  readonly onClosed: () => void;
}

export class HeldConnection {
  readonly #socket: Duplex;
  readonly #options: HeldConnectionOptions;
  #head = Buffer.alloc(0);
  #timer: Timer | undefined;

  constructor(socket: Duplex, options: HeldConnectionOptions) {
    this.#socket = socket;
    this.#options = options;
  }

  /** May release the connection immediately. */
  start(): void {
    this.#wait(STEPS);
    this.#socket.on("error", this.destroy).on("close", this.#onClose).on("readable", this.#onReadable);
    this.#onReadable();
  }

  release(): void {
    const socket = this.#socket;
    // "close" follows.
    if (socket.destroyed || socket.readableEnded) {
      socket.destroy();
      return;
    }
    this.#timer?.cancel();
    socket.off("error", this.destroy).off("close", this.#onClose).off("readable", this.#onReadable);
    socket.unshift(this.#head);
    this.#options.onReleased();
  }

  readonly destroy = (): void => void this.#socket.destroy();

  #wait(steps: number): void {
    this.#timer = this.#options.clock.timer(STEP_MS, () => {
      if (steps === 0) {
        this.destroy();
        return;
      }
      this.#wait(steps - 1);
      this.#options.onStep();
    });
  }

  readonly #onReadable = (): void => {
    const more = readBuffered(this.#socket);
    if (more === null) return;
    this.#head = Buffer.concat([this.#head, more]);
    const client = clientOf(this.#head);
    if (client === "holdfast") this.#socket.write(outOfServiceSettings());
    if (client !== undefined) this.release();
    else if (this.#head.length > FRAME_BYTES_MAX) this.destroy();
  };

  readonly #onClose = (): void => {
    this.#timer?.cancel();
    this.#options.onClosed();
  };
}

/** Undefined while the client only waits. `Connection` validates these bytes later. */
function clientOf(head: Buffer): "holdfast" | "requesting" | undefined {
  for (let at = PREFACE.length; at + FRAME_HEADER_BYTES <= head.length;) {
    const [type, body] = [head[at + 3], at + FRAME_HEADER_BYTES];
    if (type === FrameType.HEADERS) return "requesting";
    at = body + head.readUIntBE(at, 3);
    if (type !== FrameType.SETTINGS || at > head.length) continue;
    for (let setting = body; setting + SETTING_BYTES <= at; setting += SETTING_BYTES) {
      if (head.readUInt16BE(setting) === OUT_OF_SERVICE_SETTING && head.readUInt32BE(setting + 2) === 1) return "holdfast";
    }
  }
  return undefined;
}

function outOfServiceSettings(): Buffer {
  const frame = Buffer.alloc(FRAME_HEADER_BYTES + SETTING_BYTES);
  frame.writeUIntBE(SETTING_BYTES, 0, 3);
  frame[3] = FrameType.SETTINGS;
  frame.writeUInt16BE(OUT_OF_SERVICE_SETTING, FRAME_HEADER_BYTES);
  frame.writeUInt32BE(1, FRAME_HEADER_BYTES + 2);
  return frame;
}
