import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { text } from "node:stream/consumers";
import { connect as connectTls } from "node:tls";
import { describe, expect, it } from "vitest";
import { TestAuthority } from "../../../test/support/certificates.ts";
import { ManualClock } from "../../../test/support/manual-clock.ts";
import { eventually } from "../../../test/support/waiting.ts";
import { TlsAcceptor, type TlsRefusal } from "./acceptor.ts";

const authority = new TestAuthority();
const identity = authority.identity({ demands: false });

async function accepting(limits: { handshakeMs?: number; handshakesMax?: number }) {
  const refusals: TlsRefusal[] = [];
  const clock = new ManualClock();
  const acceptor = new TlsAcceptor({
    ...{ clock, identity, protocols: [], ...limits },
    onSecure: (socket) => socket.end("welcome"),
    onRefused: (refusal) => refusals.push(refusal),
  });
  const server = createServer((socket) => acceptor.accept(socket)).listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  return {
    clock,
    refusals,
    port,
    /** Empty when the connection ends before anything comes. */
    welcome: () => text(connectTls({ host: "127.0.0.1", port, ca: authority.ca })),
    [Symbol.asyncDispose]: async () => {
      acceptor.close();
      server.close();
      await once(server, "close");
    },
  };
}

/** However it ends. */
async function closed(socket: Socket): Promise<void> {
  if (socket.closed) return;
  socket.on("error", () => undefined);
  await new Promise((resolve) => socket.once("close", resolve));
}

describe("handshakes", () => {
  it("time out whether or not the client has sent data", async () => {
    await using door = await accepting({ handshakeMs: 50 });
    for (const beginning of ["", "\x16\x03\x01"]) {
      const socket = connect(door.port, "127.0.0.1").resume();
      // With something unread the connection ends abruptly.
      socket.on("error", () => undefined);
      const from = await once(socket, "connect").then(() => `127.0.0.1:${socket.localPort}`);
      socket.write(beginning, "latin1");
      await eventually("the connection is closed", () => {
        door.clock.advance(50);
        return socket.closed;
      });
      expect(door.refusals.pop()).toEqual({ remoteAddress: from, serverName: "", reason: "tls: the handshake took too long" });
    }
    expect(await door.welcome()).toBe("welcome");
  });

  it("are dropped, oldest first, when there are too many", async () => {
    await using door = await accepting({ handshakesMax: 3 });
    const ended: number[] = [];
    const silent = [];
    for (let i = 0; i < 3; i += 1) {
      const socket = connect(door.port, "127.0.0.1").resume();
      socket.on("close", () => ended.push(i)).on("error", () => undefined);
      await once(socket, "connect");
      silent.push(socket);
    }
    const first = silent[0];
    expect(await door.welcome()).toBe("welcome");
    if (first !== undefined) await closed(first);
    expect(ended).toEqual([0]);
    for (const socket of silent) socket.destroy();
  });
});
