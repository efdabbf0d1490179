import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { connect as connectTls } from "node:tls";
import { expect, it, onTestFinished } from "vitest";
import { TestAuthority } from "../../test/support/certificates.ts";
import { eventually } from "../../test/support/waiting.ts";
import { systemClock } from "../base/system/clock.ts";
import { ClientPort, type ClientPortOptions } from "./client-port.ts";
import { ConnectionLimit } from "./connection-limit.ts";

const authority = new TestAuthority();
const identity = authority.identity({ demands: false });

it("connections over TLS count with the others, and for as long as they last", async () => {
  const connections = new ConnectionLimit(2);
  const greet = (socket: Socket): void => {
    socket.on("error", () => undefined);
    socket.resume();
    socket.write("welcome");
  };
  const open = async (tls?: ClientPortOptions["tls"]): Promise<number> => {
    const port = new ClientPort({
      ...{ clock: systemClock(), address: { kind: "tcp", host: "127.0.0.1", port: 0 }, connections },
      ...{ http: greet, http2: undefined, onError: () => undefined, tls },
    });
    await port.listen();
    port.serve();
    onTestFinished(() => port.close());
    return port.port;
  };
  const [plain, secure] = [await open(), await open({ identity, onRefused: () => undefined })];
  const visit = (isSecure: boolean): { socket: Socket; served: Promise<unknown> } => {
    const at = { host: "127.0.0.1", port: isSecure ? secure : plain };
    const socket = isSecure ? connectTls({ ...at, ca: authority.ca }) : connect(at);
    socket.on("error", () => undefined);
    socket.write("GET");
    onTestFinished(() => void socket.destroy());
    return { socket, served: once(socket, "data") };
  };

  // More than fit, one after the other: each gives its place back.
  for (let i = 0; i < 6; i++) {
    const { socket, served } = visit(i % 2 === 0);
    await served;
    if (i % 3 === 0) socket.end();
    else socket.destroy();
    await eventually("its place is free", () => connections.open === 0);
  }
  const first = visit(true);
  const second = visit(false);
  await Promise.all([first.served, second.served]);
  const third = visit(true);
  await once(visit(false).socket, "connect");
  expect([connections.open, connections.full]).toEqual([2, true]);
  first.socket.destroy();
  second.socket.destroy();
  await third.served;
});

it("detects the client's protocol from its first bytes, however they are split", async () => {
  const served: string[] = [];
  const serve = (what: string) => (socket: Socket) => {
    socket.on("error", () => undefined);
    socket.resume();
    served.push(`${what}${"encrypted" in socket ? " over TLS" : ""}`);
    socket.end("bye");
  };
  const port = new ClientPort({
    ...{ clock: systemClock(), address: { kind: "tcp", host: "127.0.0.1", port: 0 }, connections: new ConnectionLimit(10) },
    ...{ http: serve("HTTP/1"), http2: serve("HTTP/2"), onError: () => undefined },
    tls: { identity, onRefused: () => undefined, optional: true },
  });
  await port.listen();
  port.serve();
  onTestFinished(() => port.close());
  const at = { host: "127.0.0.1", port: port.port, noDelay: true };
  for (const words of [["P", "R", "I * HTTP/2.0"], ["P", "UT /"], ["GET /"]]) {
    const client = connect(at);
    const answered = once(client, "data");
    await once(client, "connect");
    for (const word of words) {
      client.write(word);
      // So that the port reads each by itself.
      await sleep(20);
    }
    await answered;
  }
  const secure = connectTls({ ...at, ca: authority.ca }, () => secure.write("GET /"));
  await once(secure, "data");
  expect(served).toEqual(["HTTP/2", "HTTP/1", "HTTP/1", "HTTP/1 over TLS"]);
});
