/** Which of the dialler's URLs may supply the frames of a tunnel. */
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import * as http from "node:http";
import * as https from "node:https";
import { expect, onTestFinished, test } from "vitest";
import { systemClock } from "../../../src/base/system/clock.ts";
import { requestPeer } from "../../../src/net/peer/http-request.ts";
import { resolveLimits } from "../../../src/net/peer/transport-context.ts";
import { acceptTunnel, TUNNEL_HEADER } from "../../../src/net/peer/tunnel.ts";
import { TestAuthority } from "../../support/certificates.ts";
import { listening } from "../../support/free-ports.ts";

const tls = new TestAuthority().identity();
const context = { clock: systemClock(), limits: resolveLimits({ dialTimeoutMs: 60_000 }), tls, localAddress: undefined };

async function serve(scheme: string): Promise<{ server: http.Server; url: string }> {
  const server = scheme === "https" ? https.createServer(tls.current().accept) : http.createServer();
  onTestFinished(() => server.close().closeAllConnections());
  return { server, url: `${scheme}://127.0.0.1:${await listening(server)}` };
}

test.each([
  { handshake: "https", scheme: "https", isPeer: true, requests: 1, outcome: "frames" },
  { handshake: "https", scheme: "http", isPeer: true, requests: 0, outcome: "closed" },
  { handshake: "http", scheme: "http", isPeer: true, requests: 1, outcome: "frames" },
  { handshake: "http", scheme: "https", isPeer: true, requests: 1, outcome: "frames" },
  { handshake: "http", scheme: "http", isPeer: false, requests: 1, outcome: "closed" },
])("handshake over $handshake, dialler's URL $scheme (a peer: $isPeer): $outcome", async ({ handshake, scheme, isPeer, ...expected }) => {
  const [acceptor, dialler] = [await serve(handshake), await serve(scheme)];
  let requests = 0;
  dialler.server.on("request", (_, response) => {
    requests += 1;
    response.writeHead(200, isPeer ? { [TUNNEL_HEADER]: "open" } : {}).write("frames");
  });
  // The request fails if the acceptor closes the tunnel.
  requestPeer({ ...context, url: acceptor.url, method: "GET", path: "/", signal: new AbortController().signal }).catch(() => undefined);
  const [, response] = await once(acceptor.server, "request");
  const tunnel = acceptTunnel(context, response, { token: "token", urls: [dialler.url], headers: {} });
  const outcome = await Promise.race([once(tunnel, "data").then(String), once(tunnel, "close").then(() => "closed")]);
  expect({ requests, outcome }).toEqual(expected);
});

test.each([
  { isRevoked: false, outcome: "frames" },
  { isRevoked: true, outcome: "closed" },
])("the certificate at the dialler's URL is revoked: $isRevoked", async ({ isRevoked, outcome }) => {
  const [acceptor, dialler] = [await serve("https"), await serve("https")];
  dialler.server.on("request", (_, response) => response.writeHead(200, { [TUNNEL_HEADER]: "open" }).write("frames"));
  const { serialNumber } = new X509Certificate(tls.current().accept.cert as string);
  const material = { ...tls.current(), revoked: new Set([isRevoked ? serialNumber.toLowerCase() : "01"]) };
  requestPeer({ ...context, url: acceptor.url, method: "GET", path: "/", signal: new AbortController().signal }).catch(() => undefined);
  const [, response] = await once(acceptor.server, "request");
  const withList = { ...context, tls: { ...tls, current: () => material } };
  const tunnel = acceptTunnel(withList, response, { token: "token", urls: [dialler.url], headers: {} });
  expect(await Promise.race([once(tunnel, "data").then(String), once(tunnel, "close").then(() => "closed")])).toBe(outcome);
});
