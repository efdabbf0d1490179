/** IP addresses and TCP connections. An address without a host is a black hole. */
import { EventEmitter } from "node:events";
import type { Dice } from "../../sim/dice.ts";
import type { Container, Host } from "./container.ts";

const RETRANSMIT_MS = 200;

export class Network {
  /** The chance that a new host gets the address that was released last. */
  reusePercent = 0;
  /** With a proxy in front of the peers: its response if it cannot connect to one. */
  proxyStatus: number | undefined;
  /** Loses the packets of one direction. */
  drops: ((from: Host, to: Host) => boolean) | undefined;
  readonly #dice: Dice;
  readonly #hosts = new Map<string, Host>();
  /** In the order of their release. */
  readonly #free: string[];

  constructor(dice: Dice) {
    this.#dice = dice;
    // Reserved for documentation, so these lead nowhere outside the model either.
    this.#free = dice.shuffled(Array.from({ length: 250 }, (_, at) => `192.0.2.${at + 1}`));
  }

  latencyMs(): number {
    return 0.1 + this.#dice.below(1024) / 1024;
  }

  /** Takes `wanted` if it is free, and otherwise another address. */
  allocate(wanted?: string): string {
    const at = this.#free.indexOf(wanted ?? "");
    return this.#free.splice(at >= 0 ? at : this.#dice.percent(this.reusePercent) ? -1 : 0, 1)[0] as string;
  }

  attach(host: Host): void {
    this.#hosts.set(host.address, host);
  }

  detach({ address }: Host): void {
    this.#hosts.delete(address);
    this.#free.push(address);
  }

  /** The host that receives a packet, if any does. */
  route(from: Host, address: string): Host | undefined {
    const host = this.#hosts.get(address);
    return host?.partition === from.partition && this.drops?.(from, host) !== true ? host : undefined;
  }
}

export function systemError(code: string, detail: string): Error {
  return Object.assign(new Error(`${code} ${detail}`), { code });
}

type Segment = Uint8Array | "end";

/** The part of `net.Socket` that the peer transport uses. Its send buffer is never full. */
export class ModelSocket extends EventEmitter {
  readonly writableLength = 0;
  readonly remotePort = 0;
  remoteAddress = "";
  destroyed = false;
  readonly #owner: Container;
  #peer: ModelSocket | undefined;
  #inFlight: Segment[] = [];
  readonly #received: Segment[] = [];
  #isPaused = false;
  #hasEnded = false;

  constructor(owner: Container) {
    super();
    this.#owner = owner;
    owner.sockets.add(this);
  }

  /** Returns the other end. */
  connectTo(acceptor: Container): ModelSocket {
    const peer = new ModelSocket(acceptor);
    this.#peer = peer;
    this.remoteAddress = acceptor.host.address;
    peer.#peer = this;
    peer.remoteAddress = this.#owner.host.address;
    return peer;
  }

  write(data: Uint8Array | string, onFlushed?: () => void): void {
    this.#send(Buffer.from(data));
    if (onFlushed !== undefined) this.#owner.after(0, onFlushed);
  }

  end(data?: string): void {
    if (data !== undefined) this.write(data);
    this.#send("end");
    this.#hasEnded = true;
  }

  destroy(error?: Error): void {
    if (this.destroyed) return;
    this.end();
    this.destroyed = true;
    this.#owner.sockets.delete(this);
    this.#owner.after(0, () => {
      if (error !== undefined && this.listenerCount("error") > 0) this.emit("error", error);
      this.emit("close");
    });
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#owner.after(0, () => this.#read());
  }

  readonly setTimeout = ignore;
  readonly setNoDelay = ignore;
  readonly cork = ignore;
  readonly uncork = ignore;

  #send(segment: Segment): void {
    if (this.#hasEnded || this.#peer === undefined) return;
    if (this.#inFlight.push(segment) === 1) this.#transmit(this.#peer, this.#owner.world.network.latencyMs());
  }

  /** The event has no owner, because the kernel delivers what a process wrote before it exited. */
  #transmit(peer: ModelSocket, afterMs: number): void {
    const { scheduler, network } = this.#owner.world;
    scheduler.after(afterMs, () => {
      const receiver = peer.#owner;
      if (network.route(this.#owner.host, this.remoteAddress) === undefined) {
        if (!this.#owner.dead && !(this.destroyed && receiver.dead)) this.#transmit(peer, RETRANSMIT_MS);
        return;
      }
      const segments = this.#inFlight;
      this.#inFlight = [];
      if (receiver.dead || peer.destroyed) {
        // The reset does not overtake the peer's last bytes.
        if (!this.destroyed) this.#owner.after(2, () => this.destroy(systemError("ECONNRESET", this.remoteAddress)));
        return;
      }
      peer.#received.push(...segments);
      if (receiver.blockedUntil > scheduler.now || receiver.parked.length > 0) receiver.after(0, () => peer.#read());
      else {
        scheduler.current = receiver;
        peer.#read();
      }
    });
  }

  #read(): void {
    while (this.#received.length > 0 && !this.#isPaused && !this.destroyed) {
      const segment = this.#received.shift();
      if (segment !== "end") this.emit("data", segment);
      else {
        this.emit("end");
        this.destroy();
      }
    }
  }
}

function ignore(): undefined {
  return undefined;
}
