/** TCP connections in simulated time, for the real gRPC and HTTP code of the client and the member. */
import type { Socket } from "node:net";
import { Duplex } from "node:stream";
import type { Link, Target } from "../../../src/testing/simulation/client-network.ts";
import type { SimProcess } from "../../../src/testing/simulation/sim-process.ts";

/** Carries bytes, or null for the end of the stream. */
type Send = (chunk: Buffer | null) => void;

class SimSocket extends Duplex {
  bytesRead = 0;
  readonly #send: Send;

  constructor(send: Send) {
    super({ allowHalfOpen: false });
    this.#send = send;
  }

  receive(chunk: Buffer | null): void {
    this.bytesRead += chunk?.length ?? 0;
    if (!this.destroyed && !this.readableEnded) this.push(chunk);
  }

  override _read(): void {
    // The other end pushes.
  }

  override _writev(writes: readonly { chunk: Buffer }[], done: () => void): void {
    const bytes = Buffer.concat(writes.map(({ chunk }) => chunk));
    if (bytes.length > 0) this.#send(bytes);
    done();
  }

  override _final(done: () => void): void {
    this.#send(null);
    done();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    if (!this.writableFinished) this.#send(null);
    done(error);
  }

  readonly destroySoon = (): this => this.end();
  // Node's HTTP modules call these.
  readonly setNoDelay = (): this => this;
  readonly setKeepAlive = (): this => this;
  readonly setTimeout = (): this => this;
  readonly ref = (): this => this;
  readonly unref = (): this => this;
}

/** Returns the client's end. `accept` gets the member's, unless the member is down. */
export function connect(link: Link, target: Target, accept: (socket: Socket, member: SimProcess) => void): Socket {
  const { incarnation: member } = target;
  const { connections } = link.host;
  const fail = (code: string): void => {
    client.destroy(Object.assign(new Error(`${code} from ${target.name}`), { code }));
    member?.run(() => server.destroy());
  };
  const sender = (direction: "out" | "back", deliver: Send): Send => {
    // A pause of the client may hold one write and not the next, so they are chained.
    let previous: Promise<unknown> = Promise.resolve();
    return (chunk) => {
      previous = Promise.all([previous, link.travel(direction)]).then(() =>
        link.host.connections === connections ? deliver(chunk) : fail("ECONNRESET"),
      );
    };
  };
  const client: SimSocket = new SimSocket(sender("out", (chunk) => member?.run(() => server.receive(chunk))));
  const back = sender("back", (chunk) => client.receive(chunk));
  const server: SimSocket = new SimSocket((chunk) => member?.run(() => back(chunk)));
  if (member?.ready === true) {
    client.once(
      "close",
      member.onDeath(() => void link.travel("back").then(() => fail("ECONNRESET"))),
    );
    member.run(() => accept(server as unknown as Socket, member));
  } else {
    void link.travel("back").then(() => fail("ECONNREFUSED"));
  }
  return client as unknown as Socket;
}
