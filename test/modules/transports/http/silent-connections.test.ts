/** Connections on which nothing was said yet. */
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { connect as connectTls } from "node:tls";
import { expect, it, onTestFinished } from "vitest";
import { ClientPort, type ClientPortOptions } from "../../../../src/transports/client-port.ts";
import { ConnectionLimit } from "../../../../src/transports/connection-limit.ts";
import { TestAuthority } from "../../../support/certificates.ts";
import { eventually, ManualClock } from "./support.ts";

const authority = new TestAuthority();
const identity = authority.identity({ demands: false });

it("keeps silent connections until others wait at the connection limit", async () => {
  const clock = new ManualClock();
  const connections = new ConnectionLimit(3);
  const open = async (tls: ClientPortOptions["tls"]): Promise<{ host: string; port: number }> => {
    const port = new ClientPort({
      ...{ clock, address: { kind: "tcp", host: "127.0.0.1", port: 0 }, connections },
      ...{ http: () => undefined, http2: undefined, onError: () => undefined, tls },
    });
    await port.listen();
    port.serve();
    onTestFinished(() => port.close());
    return { host: "127.0.0.1", port: port.port };
  };
  const at = await open(undefined);
  const secure = { ...(await open({ identity, onRefused: () => undefined })), ca: authority.ca, ALPNProtocols: ["http/1.1"] };
  const silent = [connect(at), connectTls(secure)];
  const ended = silent.map((socket) =>
    once(
      socket.on("error", () => undefined),
      "close",
    ),
  );
  // A ticket for the next session comes when the server has made its part of the handshake.
  await once(silent[1] as Socket, "session");
  await eventually("both are waited for", () => connections.open === 2 && clock.pending === 2);
  clock.advance(3_600_000);
  expect(connections.open).toBe(2);
  const third = connect(at);
  onTestFinished(() => void third.destroy());
  await eventually("full", () => connections.full && clock.pending === 3);
  clock.advance(30_000);
  await Promise.all(ended);
  await eventually("room again", () => !connections.full);
});
