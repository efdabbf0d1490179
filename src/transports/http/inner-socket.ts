/** An in-process socket pair: data written to one end can be read from the other. */
import { Duplex } from "node:stream";
import type { TLSSocket } from "node:tls";
import type { Clock, Timer } from "../../base/clock.ts";

class End extends Duplex {
  other: End | undefined;
  bytesRead = 0;
  /** The writer's callback, called when the reader wants more. */
  #taken: (() => void) | undefined;

  override _read(): void {
    const taken = this.#taken;
    this.#taken = undefined;
    taken?.();
  }

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    const { other } = this;
    if (other === undefined || other.destroyed) done();
    else other.#receive(chunk, done);
  }

  override _final(done: () => void): void {
    this.other?.hangUp();
    done();
  }

  #receive(chunk: Buffer, done: () => void): void {
    this.bytesRead += chunk.byteLength;
    if (this.push(chunk)) done();
    else this.#taken = done;
  }

  hangUp(): void {
    if (!this.destroyed && !this.readableEnded) this.push(null);
  }
}

/** The client's end. Destroying it also destroys the server's end. */
class ClientEnd extends End {
  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.other?.destroy();
    done(error);
  }
}

/**
 * The server's end. It has the socket methods that servers call, and the client details of the real
 * socket.
 */
class ServerEnd extends End {
  readonly #real: TLSSocket;
  readonly #clock: Clock;
  #idle: { readonly ms: number; readonly then: (this: ServerEnd) => void } | undefined;
  #timer: Timer | undefined;

  constructor(real: TLSSocket, clock: Clock) {
    super();
    this.#real = real;
    this.#clock = clock;
  }

  get encrypted(): boolean {
    return this.#real.encrypted;
  }
  get authorized(): boolean {
    return this.#real.authorized;
  }
  get remoteAddress(): string | undefined {
    return this.#real.remoteAddress;
  }
  get remotePort(): number | undefined {
    return this.#real.remotePort;
  }
  get localAddress(): string | undefined {
    return this.#real.localAddress;
  }
  get localPort(): number | undefined {
    return this.#real.localPort;
  }
  getPeerCertificate(): unknown {
    return this.#real.getPeerCertificate();
  }

  setNoDelay(): this {
    return this;
  }
  setKeepAlive(): this {
    return this;
  }

  readonly setTimeout = (ms: number, then?: (this: ServerEnd) => void): this => {
    this.#idle = ms > 0 && then !== undefined ? { ms, then } : undefined;
    this.#watch();
    return this;
  };

  destroySoon(): void {
    if (this.writable) this.end();
    if (this.writableFinished) this.destroy();
    else this.once("finish", () => this.destroy());
  }

  override _write(chunk: Buffer, encoding: string, done: () => void): void {
    super._write(chunk, encoding, () => {
      this.#watch();
      done();
    });
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#timer?.cancel();
    // What was written before can still be read.
    this.other?.hangUp();
    done(error);
  }

  #watch(): void {
    this.#timer?.cancel();
    const idle = this.#idle;
    this.#timer = idle === undefined || this.destroyed ? undefined : this.#clock.timer(idle.ms, () => idle.then.call(this));
  }
}

export function innerConnection(real: TLSSocket, clock: Clock): { readonly client: Duplex; readonly server: Duplex } {
  const client = new ClientEnd();
  const server = new ServerEnd(real, clock);
  client.other = server;
  server.other = client;
  return { client, server };
}
