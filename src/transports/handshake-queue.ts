/**
 * Starts the TLS handshakes of a client port in the scheduler's slices, a few at a time. A thousand
 * together would block the event loop for longer than the election timeout.
 */

import type { Socket } from "node:net";
import type { Clock, Timer } from "../base/clock.ts";
import { remoteAddressOf } from "../base/net/remote-address.ts";
import { Flow, flowFrom } from "../base/scheduler/flow.ts";
import { Gate, type GateTicket } from "../base/scheduler/gate.ts";
import type { Scheduler } from "../base/scheduler/scheduler.ts";
import { readBuffered } from "./read-buffered.ts";

export const CONCURRENT_HANDSHAKES = 16;
/** A client that takes longer continues its handshake, but no longer delays others. */
export const PLACE_MS = 50;
/** For the first byte. The handshake's own deadline begins after the wait. */
const SILENCE_MS = 10_000;
/** An estimate that counts against the client's address. */
const HANDSHAKE_MS = 2;
const HELLO_BYTES_MAX = 64 * 1024;

export interface HandshakeQueueOptions {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** Takes over the socket, and calls `onOver` when the handshake has succeeded or failed. */
  readonly handshake: (socket: Socket, onOver: () => void) => void;
  readonly onSilent: (socket: Socket) => void;
}

export class HandshakeQueue {
  readonly #options: HandshakeQueueOptions;
  readonly #gate: Gate;
  /** All handshakes together get the share of one client. The gate divides it between addresses. */
  readonly #flow = new Flow("TLS handshakes");

  constructor(options: HandshakeQueueOptions) {
    this.#options = options;
    this.#gate = new Gate(options.scheduler, "handshake", { capacity: CONCURRENT_HANDSHAKES });
  }

  /** The port's connection limit bounds the queue. */
  add(socket: Socket): void {
    const { clock, scheduler, onSilent } = this.#options;
    const silence = clock.timer(SILENCE_MS, () => onSilent(socket));
    let hello: Buffer = Buffer.alloc(0);
    let ticket: GateTicket | undefined;
    const onClose = (): void => {
      silence.cancel();
      if (ticket !== undefined) this.#gate.drop(ticket);
    };
    const start = (): void =>
      scheduler.later(this.#flow, () => {
        socket.off("readable", onReadable).off("close", onClose);
        if (socket.readable) this.#handshake(socket, hello);
        else this.#gate.leave();
      });
    // Only a socket that is read reports that its client has given up.
    const onReadable = (): void => {
      const more = readBuffered(socket);
      if (more === null) return;
      const isFirst = hello.length === 0;
      hello = Buffer.concat([hello, more]);
      if (!isFirst) {
        if (hello.length > HELLO_BYTES_MAX) socket.destroy();
        return;
      }
      silence.cancel();
      const flow = flowFrom(remoteAddressOf(socket));
      scheduler.charge(flow, HANDSHAKE_MS);
      if (this.#gate.tryEnter(flow)) start();
      else ticket = this.#gate.wait(flow, 1, start);
    };
    socket.on("readable", onReadable).once("close", onClose);
    onReadable();
  }

  /** For the later steps of a handshake. */
  nextSlice(): Promise<void> {
    return this.#options.scheduler.nextSlice({ flow: this.#flow });
  }

  #handshake(socket: Socket, hello: Buffer): void {
    const { clock, handshake } = this.#options;
    const leave = (): void => {
      if (place === undefined) return;
      place.cancel();
      place = undefined;
      this.#gate.leave();
    };
    let place: Timer | undefined = clock.timer(PLACE_MS, leave);
    socket.unshift(hello);
    handshake(socket, leave);
  }
}
