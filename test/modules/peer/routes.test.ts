/** Peer connections through HTTP proxies, to stale peer URLs, and during a move to TLS. */
import { randomUUID } from "node:crypto";
import * as http from "node:http";
import { setImmediate } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import type { ClusterId } from "../../../src/base/ids.ts";
import { type Logger, silentLogger } from "../../../src/base/logger.ts";
import { systemClock } from "../../../src/base/system/clock.ts";
import { type PeerEndpoint, parsePeerUrl } from "../../../src/net/peer/handshake.ts";
import type { PeerHandlers } from "../../../src/net/peer/index.ts";
import { sendListenerToken } from "../../../src/net/peer/listener-token.ts";
import type { TlsIdentity } from "../../../src/net/tls/index.ts";
import { TestAuthority } from "../../support/certificates.ts";
import { freePorts, listening } from "../../support/free-ports.ts";
import { eventually } from "../../support/waiting.ts";
import {
  CLUSTER,
  handlersOf,
  heartbeat,
  memberId,
  patternBytes,
  patternSource,
  recordingLogger,
  snapshotMessage,
  startMember,
  type TestMember,
} from "./support.ts";

type Proxy = "drops" | "rejects" | "none";
type Peer = TestMember & { readonly front: string; readonly lines: ReturnType<typeof recordingLogger>["lines"] };

async function peer(n: number, proxy: Proxy, handlers: Partial<PeerHandlers> = {}): Promise<Peer> {
  const server = http.createServer((request, response) => {
    const { upgrade, connection: _, ...headers } = request.headers;
    if (upgrade !== undefined && proxy === "rejects") return void response.writeHead(403).end();
    const upstream = http.get(member.url() + request.url, { headers, agent: false }, (result) => {
      response.writeHead(result.statusCode ?? 502, result.headers).flushHeaders();
      result.on("error", () => response.destroy()).pipe(response);
    });
    upstream.on("error", () => response.destroy());
    response.on("close", () => upstream.destroy());
  });
  const proxyUrl = `http://127.0.0.1:${await listening(server)}`;
  const logger = recordingLogger();
  const member = await startMember(n, { start: false, logger, advertisedPeerUrls: proxy === "none" ? [] : [proxyUrl] });
  await member.transport.start({ ...handlersOf(member, CLUSTER), dialsBack: () => true, ...handlers });
  onTestFinished(async () => {
    await member.transport.close();
    server.close().closeAllConnections();
  });
  return Object.assign(member, { front: proxy === "none" ? member.url() : proxyUrl, lines: logger.lines });
}

const staleUrl = async (): Promise<string> => `http://127.0.0.1:${await freePorts(1)}`;

test.each([
  { proxy: "drops", route: "tunnel" },
  { proxy: "rejects", route: "tunnel" },
  { proxy: "none", route: "dial-back" },
  { proxy: "drops", route: "dial-back" },
] as const)("a $route (proxy: $proxy) carries stamped messages, requests and snapshots", async ({ proxy, route }) => {
  const stamps: (string | undefined)[] = [];
  const received: Uint8Array[] = [];
  const a = await peer(1, proxy, { stampFor: () => "stamp" });
  const b = await peer(2, proxy, {
    onMessage: (_, stamp) => void stamps.push(stamp),
    onRequest: (_from, _kind, body) => body,
    onSnapshot: async (_message, chunks, _info, stamp) => {
      stamps.push(stamp);
      for await (const chunk of chunks) received.push(chunk);
    },
  });
  a.transport.setPeers([{ id: b.id, urls: [route === "tunnel" ? b.front : await staleUrl()] }]);
  b.transport.setPeers([{ id: a.id, urls: [a.front] }]);
  await eventually("connected", () => a.lines.some(({ fields }) => fields.route === route));
  const { signal } = new AbortController();
  a.transport.send([heartbeat(a.id, b.id, 1)]);
  expect([...(await a.transport.request(b.id, "status", Uint8Array.of(7), { signal }))]).toEqual([7]);
  await a.transport.sendSnapshot(snapshotMessage(a.id, b.id), patternSource(3_000_000), signal);
  expect(Buffer.concat(received).equals(patternBytes(0, 3_000_000))).toBe(true);
  expect(stamps).toEqual(["stamp", "stamp"]);
  await b.transport.close();
  await eventually("disconnected", () => a.transport.activeSince(b.id) === undefined);
});

test("a peer that does not offer to dial back stays unreachable at a stale URL", async () => {
  const [a, b] = [await peer(1, "none"), await peer(2, "none", { dialsBack: () => false })];
  b.transport.setPeers([{ id: a.id, urls: [a.front] }]);
  await eventually("connected", () => b.transport.activeSince(a.id));
  a.transport.setPeers([{ id: b.id, urls: [await staleUrl()] }]);
  await eventually("unreachable", () => a.unreachable.includes(b.id));
});

const authority = new TestAuthority();
const tlsUrl = async (): Promise<string> => `https://127.0.0.1:${await freePorts(1)}`;

/** Member 2 with TLS, which has not moved. It connects to `to`, if that is given. */
async function securePeer(
  listenUrl: string,
  advertisedUrl: string,
  to?: TestMember,
  tls = authority.identity(),
  handlers: Partial<PeerHandlers> = {},
): Promise<TestMember> {
  const seed = listenUrl === advertisedUrl ? 2 : 3;
  const member = await startMember(2, { start: false, seed, listenUrls: [listenUrl], advertisedPeerUrls: [advertisedUrl], tls });
  await member.transport.start({ ...handlersOf(member, CLUSTER), ...handlers });
  onTestFinished(() => member.transport.close());
  if (to === undefined) return member;
  member.transport.setPeers([{ id: to.id, urls: [to.url()] }]);
  await eventually("connected", () => member.transport.activeSince(to.id));
  return member;
}

/** Member 1 with an `http` URL. `dial` resolves with the route to member 2, or with the error. */
async function plaintextPeer(tls?: TlsIdentity): Promise<TestMember & { dial(url: string): Promise<string> }> {
  const logger = recordingLogger();
  const member = await startMember(1, { logger, listenUrls: ["http://127.0.0.1:0"], tls });
  onTestFinished(() => member.transport.close());
  const dial = async (url: string): Promise<string> => {
    member.transport.setPeers([{ id: memberId(2), urls: [url] }]);
    const isOutcome = ({ message }: { message: string }): boolean => /^established|^lost connection/.test(message);
    const { fields } = await eventually("the dial ends", () => logger.lines.find(isOutcome));
    return String(fields.route ?? fields.error);
  };
  return Object.assign(member, { dial });
}

test.each([true, false])("a member with TLS dials back for one without TLS settings (client certificates: %s)", async (demands) => {
  const [a, url] = [await plaintextPeer(), await tlsUrl()];
  const b = await securePeer(url, url, a, authority.identity({ demands }));
  expect(await a.dial(url)).toBe("dial-back-without-tls");
  a.transport.send([heartbeat(a.id, b.id, 1)]);
  await eventually("delivered", () => b.received.length === 1);
});

test.each([
  { original: "is stopped", error: "ECONNREFUSED" },
  { original: "has not connected yet", error: "certificate signed by unknown authority" },
])("a clone of a member with TLS does not dial back while the original $original", async ({ original, error }) => {
  const [a, url] = [await plaintextPeer(), await tlsUrl()];
  if (original !== "is stopped") await securePeer(url, url);
  await securePeer("https://127.0.0.1:0", url, a);
  expect(await a.dial(url)).toContain(error);
});

test("a clone that offers to dial back is not used while a TLS listener responds at the recorded URL", async () => {
  const [a, url] = [await plaintextPeer(), await tlsUrl()];
  await securePeer(url, url);
  await securePeer("https://127.0.0.1:0", await tlsUrl(), a, undefined, { dialsBack: () => true });
  expect(await a.dial(url)).toContain("certificate signed by unknown authority");
});

test("a member with TLS that has moved dials back for one without TLS settings", async () => {
  const a = await plaintextPeer();
  await securePeer("https://127.0.0.1:0", await tlsUrl(), a, undefined, { dialsBack: () => true });
  expect(await a.dial(await tlsUrl())).toBe("dial-back");
});

test("the original of two connected processes with TLS dials back, and its clone learns that it is one", async () => {
  const [a, url] = [await plaintextPeer(), await tlsUrl()];
  const found: string[] = [];
  const clone = await securePeer("https://127.0.0.1:0", url, a, undefined, { onDuplicate: () => void found.push("clone") });
  const original = await securePeer(url, url, a, undefined, { onDuplicate: () => void found.push("original") });
  a.transport.setPeers([{ id: original.id, urls: [url] }]);
  await eventually("a duplicate is found", () => found.length > 0);
  a.transport.send([heartbeat(a.id, original.id, 1)]);
  await eventually("delivered", () => original.received.length === 1);
  expect(found).not.toContain("original");
  expect(clone.received).toEqual([]);
});

test("a member with TLS settings does not reach a peer whose certificate it rejects", async () => {
  const [a, url] = [await plaintextPeer(new TestAuthority().identity()), await tlsUrl()];
  await securePeer(url, url, a);
  expect(await a.dial(url)).toContain("certificate signed by unknown authority");
});

test("a member with a revocation list does not dial back", async () => {
  const [a, url, identity] = [await plaintextPeer(), await tlsUrl(), authority.identity()];
  const material = { ...identity.current(), revoked: new Set<string>() };
  await securePeer(url, url, a, { ...identity, current: () => material });
  expect(await a.dial(url)).toContain("certificate signed by unknown authority");
});

test.each([
  { plaintext: "allowed", dials: 1 },
  { plaintext: "rejected", dials: 0 },
] as const)("a token at its listener makes a member dial $dials times if plaintext is $plaintext", async ({ plaintext, dials }) => {
  const [a, url] = [await plaintextPeer({ ...authority.identity(), plaintext: "allowed" }), await tlsUrl()];
  // Member 1 does not know the token, so each dial-back fails.
  const messages: string[] = [];
  const logger: Logger = { ...silentLogger, debug: (_, message) => void messages.push(message), child: () => logger };
  const b = await startMember(2, { logger, listenUrls: [url], tls: { ...authority.identity(), plaintext } });
  onTestFinished(() => b.transport.close());
  b.transport.setPeers([{ id: a.id, urls: [a.url()] }]);
  await eventually("connected", () => b.transport.activeSince(a.id));
  const endpoint = parsePeerUrl(url) as PeerEndpoint;
  const socket = sendListenerToken(endpoint, { from: a.id, token: randomUUID() }, { clock: systemClock(), localAddress: undefined });
  await eventually("the handshake ends", () => socket.closed);
  await b.transport.close();
  await setImmediate();
  expect(messages.filter((message) => message === "failed to dial back")).toHaveLength(dials);
});

test.each(["none", "drops"] as const)("rejections reach the dialler, and are logged with etcd's texts (proxy: %s)", async (proxy) => {
  const a = await peer(1, proxy, { isRemoved: (id) => id === memberId(2) || id === memberId(3), isSpared: (id) => id === memberId(3) });
  const [removed, spared, misled] = [await peer(2, proxy), await peer(3, proxy), await peer(4, proxy)];
  const foreign = await peer(5, proxy, { clusterId: 9n as ClusterId });
  for (const one of [removed, spared, foreign]) one.transport.setPeers([{ id: a.id, urls: [a.front] }]);
  misled.transport.setPeers([{ id: memberId(9), urls: [a.front] }]);
  await eventually(() => removed.removedCalls > 0);
  await eventually(() => spared.lines.some(({ fields }) => String(fields.error).includes("--force-new-cluster")));
  await eventually(() => foreign.lines.some(({ fields }) => fields.error === "cluster ID mismatch"));
  await eventually(() => a.lines.some(({ message }) => message === "ignored streaming request; ID mismatch"));
  expect(spared.removedCalls).toBe(0);
});
