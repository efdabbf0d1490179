/** A proxy in front of a dead peer responds by itself. Its status says nothing about that peer. */
import { createServer } from "node:http";
import { expect, onTestFinished, test } from "vitest";
import { systemClock } from "../../../src/base/system/clock.ts";
import { JOIN_PATH, postJson } from "../../../src/net/peer/index.ts";
import { listening } from "../../support/free-ports.ts";
import { eventually } from "../../support/waiting.ts";
import { memberId, startMember } from "./support.ts";

async function proxy(status: number, headers: Record<string, string> = {}) {
  const paths: string[] = [];
  const server = createServer((request, response) => {
    paths.push(request.url ?? "");
    response.writeHead(status, headers).end("no healthy upstream");
  });
  onTestFinished(() => server.close().closeAllConnections());
  return { url: `http://127.0.0.1:${await listening(server)}`, paths };
}

function requestJoin(url: string): Promise<unknown> {
  return postJson(url, JOIN_PATH, "{}", { clock: systemClock(), timeoutMs: 60_000, signal: new AbortController().signal });
}

test("only a member's own 503 means that it is starting", async () => {
  const starting = await startMember(1, { start: false });
  onTestFinished(() => starting.transport.close());
  await starting.transport.bind();
  await expect(requestJoin(starting.url())).rejects.toThrow("it is starting");
  await expect(requestJoin((await proxy(503)).url)).rejects.toThrow("status 503");
});

test("a proxy's redirect does not mean that the peer runs etcd", async () => {
  const { url, paths } = await proxy(302, { Location: "/maintenance" });
  const { transport } = await startMember(1);
  onTestFinished(() => transport.close());
  transport.setPeers([{ id: memberId(2), urls: [url] }]);
  await eventually("the member has dialled again", () => paths.length >= 3);
  expect(transport.kindOf?.(memberId(2))).not.toBe("etcd");
});
