import { once } from "node:events";
import type { ServerResponse } from "node:http";
import { createServer } from "node:https";
import type { AddressInfo, LookupFunction } from "node:net";
import tls, { type TLSSocket } from "node:tls";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { silentLogger } from "../../../src/base/logger.ts";
import { seededRandom } from "../../../src/base/random.ts";
import { CONNECTION_AGE_MS_MAX, CONNECTIONS_MAX, HEDGES_PER_SECOND_MAX, LINGER_MS } from "../../../src/net/peer/connection-pool.ts";
import { ConnectionPool, createHttpPeerTransport, JOIN_PATH, postJson } from "../../../src/net/peer/index.ts";
import { HEADERS_TIMEOUT_MS } from "../../../src/net/peer/secure-listener.ts";
import { certificatesIn } from "../../../src/net/tls/index.ts";
import { TestAuthority } from "../../support/certificates.ts";
import { ManualClock } from "../../support/manual-clock.ts";
import { eventually } from "../../support/waiting.ts";
import { CLUSTER, handlersOf, memberId, startMember } from "./support.ts";

vi.mock("../../../src/base/system/lookup.ts", () => {
  const sharedLookup: LookupFunction = (_host, _options, callback) =>
    setImmediate(() => callback(null, [{ address: "127.0.0.1", family: 4 }]));
  return { sharedLookup };
});

const TIMEOUT_MS = 2000;
const HEDGE_MS = 250;
const authority = new TestAuthority();
/** Certificates are verified against the real date. */
const manualClock = () => Object.assign(new ManualClock(), { wallMs: Date.now });

function reloadable() {
  const identity = authority.identity();
  let material = identity.current();
  const reload = (revoked: readonly string[] = []): void => {
    material = { ...material, revoked: new Set(revoked) };
  };
  return { ...identity, memberName: "127.0.0.1", current: () => material, reload };
}

/** Returns a function that lists the TLS connections dialled so far. */
function watchDials(): () => TLSSocket[] {
  const connect = vi.spyOn(tls, "connect");
  onTestFinished(() => connect.mockRestore());
  return () => connect.mock.results.map(({ value }) => value);
}

function sender() {
  const [clock, identity, closing] = [manualClock(), reloadable(), new AbortController()];
  const pool = new ConnectionPool(clock, identity, closing.signal);
  const close = (): void => closing.abort(new Error("closed"));
  onTestFinished(close);
  const post = (url: string, hedgeMs?: number) =>
    postJson(url, JOIN_PATH, "{}", { clock, tls: identity, signal: closing.signal, timeoutMs: TIMEOUT_MS, pool, hedgeMs });
  return { clock, identity, post, close, sockets: watchDials() };
}

async function listener() {
  const [clock, identity] = [manualClock(), reloadable()];
  const transport = createHttpPeerTransport({
    ...{ listenUrls: ["https://127.0.0.1:0"], advertisedPeerUrls: [], serverVersion: "3.7.1" },
    ...{ clock, tls: identity, random: seededRandom(1), logger: silentLogger },
  });
  onTestFinished(() => transport.close());
  let served = 0;
  transport.serveApplicant?.({ onJoinRequest: () => String(++served) });
  await transport.bind();
  return { clock, identity, transport, url: transport.boundUrls()[0] ?? "", served: () => served };
}

/** The test writes each response. */
async function scripted() {
  const pending: ServerResponse[] = [];
  const server = createServer(authority.identity().current().accept, (_request, response) => pending.push(response));
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());
  const next = async (): Promise<ServerResponse> => {
    await eventually("a request", () => pending.length > 0);
    return pending.shift() as ServerResponse;
  };
  return { server, next, url: `https://127.0.0.1:${(server.address() as AddressInfo).port}` };
}

async function connectedToScript() {
  const [client, peer] = [sender(), await scripted()];
  await Promise.all([client.post(peer.url), peer.next().then((response) => response.end())]);
  return { client, peer };
}

describe("join requests over TLS", () => {
  it("share one handshake until the sender closes", async () => {
    const [client, { url }] = [sender(), await listener()];
    await client.post(url);
    expect(await Promise.all([client.post(url), client.post(url), client.post(url)])).toEqual(["2", "3", "4"]);
    client.close();
    expect(client.sockets().map(({ destroyed }) => destroyed)).toEqual([true]);
  });

  it.each(["sender", "listener"])("reconnect when the %s reloads its files or finds the connection old", async (side) => {
    const [client, peer] = [sender(), await listener()];
    const { clock, identity } = side === "sender" ? client : peer;
    await client.post(peer.url);
    identity.reload();
    expect(await client.post(peer.url)).toBe("2");
    expect(client.sockets()).toHaveLength(2);
    for (let step = 0; step < 11; step++) {
      clock.advance(CONNECTION_AGE_MS_MAX / 10);
      await client.post(peer.url);
    }
    expect(client.sockets()).toHaveLength(3);
  });

  it("are not served after a revocation", async () => {
    const [client, peer] = [sender(), await listener()];
    await client.post(peer.url);
    peer.identity.reload(certificatesIn(client.identity.current().dial.cert as string).map(({ serial }) => serial));
    await expect(client.post(peer.url)).rejects.toThrow("bad certificate");
    expect(peer.served()).toBe(1);
  });

  it("have a header deadline on a reused connection", async () => {
    const [client, peer] = [sender(), await listener()];
    await client.post(peer.url);
    client.sockets()[0]?.write("POST /mem");
    peer.clock.advance(HEADERS_TIMEOUT_MS);
    await eventually("the connection closes", () => client.sockets()[0]?.destroyed);
  });

  it("follow a name that has moved", async () => {
    const client = sender();
    const url = (await listener()).url.replace("127.0.0.1", "peer.test");
    await client.post(url);
    await client.post(url);
    expect(client.sockets()).toHaveLength(1);
    // Only 127.0.0.1 is a loopback address on every system, so the connection's address changes.
    Object.defineProperty(client.sockets()[0], "remoteAddress", { value: "127.0.0.2" });
    await client.post(url);
    expect(client.sockets().map(({ destroyed }) => destroyed)).toEqual([true, false]);
  });

  it("keep a bounded number of connections, with one TLS context", async () => {
    const [client, { url }] = [sender(), await listener()];
    const contexts = vi.spyOn(tls, "createSecureContext");
    onTestFinished(() => contexts.mockRestore());
    for (let n = 0; n <= CONNECTIONS_MAX; n++) await client.post(url.replace("127.0.0.1", `peer-${n}.test`));
    expect(client.sockets().filter(({ destroyed }) => !destroyed)).toHaveLength(CONNECTIONS_MAX);
    expect(contexts).toHaveBeenCalledTimes(1);
  });

  it("work with an earlier release, which serves one request per connection", async () => {
    const [client, peer] = [sender(), await scripted()];
    peer.server.maxRequestsPerSocket = 1;
    peer.server.on("request", (_request, response) => response.end("ok"));
    expect([await client.post(peer.url), await client.post(peer.url)]).toEqual(["ok", "ok"]);
    expect(client.sockets()).toHaveLength(2);
  });

  it.each(["closed", "silent"])("are repeated if the connection is %s", async (fault) => {
    const { client, peer } = await connectedToScript();
    const response = client.post(peer.url, HEDGE_MS);
    const lost = await peer.next();
    if (fault === "closed") lost.destroy();
    else client.clock.advance(HEDGE_MS);
    (await peer.next()).end("new");
    expect(await response).toBe("new");
    expect(client.sockets().map(({ destroyed }) => destroyed)).toEqual([true, false]);
  });

  it("limit the connections that silence causes", async () => {
    const { client, peer } = await connectedToScript();
    const responses = Promise.allSettled(Array.from({ length: 10 }, () => client.post(peer.url, HEDGE_MS)));
    await peer.next();
    client.clock.advance(HEDGE_MS);
    await peer.next();
    client.close();
    await responses;
    expect(client.sockets().map(({ destroyed }) => destroyed)).toEqual(Array(1 + HEDGES_PER_SECOND_MAX).fill(true));
  });

  it.each([
    ["keep a connection that responds late, and discard that response", 0, 1],
    ["close a connection that stays silent", LINGER_MS, 2],
  ])("%s", async (_name, silentMs, handshakes) => {
    const [client, peer] = [sender(), await scripted()];
    const first = client.post(peer.url);
    const late = await peer.next();
    client.clock.advance(TIMEOUT_MS);
    await expect(first).rejects.toThrow("no response");
    client.clock.advance(silentMs);
    const second = client.post(peer.url);
    late.end("stale");
    (await peer.next()).end("current");
    expect(await second).toBe("current");
    expect(client.sockets()).toHaveLength(handshakes);
  });
});

it("waits for a slow Raft dial over TLS, and then backs off from a starting peer", async () => {
  const [{ clock, transport }, peer, sockets] = [await listener(), await scripted(), watchDials()];
  const member = await startMember(1, { start: false });
  await transport.start(handlersOf(member, CLUSTER));
  transport.setPeers([{ id: memberId(2), urls: [peer.url] }]);
  const response = await peer.next();
  clock.advance(9000);
  expect(sockets()[0]?.destroyed).toBe(false);
  response.writeHead(503).end("starting\n");
  await eventually("the dial fails", () => member.unreachable.length > 0);
  clock.advance(4999);
  expect(sockets()).toHaveLength(1);
  clock.advance(1);
  expect(sockets()).toHaveLength(2);
});
