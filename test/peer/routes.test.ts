/** Peer connections through HTTP proxies, and to members whose peer URL is stale. */
import * as http from "node:http";
import { expect, onTestFinished, test } from "vitest";
import type { ClusterId } from "../../src/base/ids.ts";
import type { PeerHandlers } from "../../src/peer/index.ts";
import { freePorts, listening } from "../support/free-ports.ts";
import { eventually } from "../support/waiting.ts";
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

test.each(["none", "drops"] as const)("rejections reach the dialler, and are logged with etcd's texts (proxy: %s)", async (proxy) => {
  const a = await peer(1, proxy, { isRemoved: (id) => id === memberId(2) || id === memberId(3), isSpared: (id) => id === memberId(3) });
  const [removed, spared, misled] = [await peer(2, proxy), await peer(3, proxy), await peer(4, proxy)];
  const foreign = await peer(5, proxy, { clusterId: 9n as ClusterId });
  for (const one of [removed, spared, foreign]) one.transport.setPeers([{ id: a.id, urls: [a.front] }]);
  misled.transport.setPeers([{ id: memberId(9), urls: [a.front] }]);
  await eventually(() => removed.removedCalls === 1);
  await eventually(() => spared.lines.some(({ fields }) => String(fields.error).includes("--force-new-cluster")));
  await eventually(() => foreign.lines.some(({ fields }) => fields.error === "cluster ID mismatch"));
  await eventually(() => a.lines.some(({ message }) => message === "ignored streaming request; ID mismatch"));
  expect(spared.removedCalls).toBe(0);
});
