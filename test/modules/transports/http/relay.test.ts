/** The client port as a thread serves it: the gateway there, everything else relayed to the member's app. */
import { describe, expect, test } from "vitest";
import type { ConsoleService } from "../../../../src/console/server/console.contract.ts";
import { consolePlugin } from "../../../../src/console/server/index.ts";
import { eventually, RawClient, type TestApp, type TestAppOptions, testApp } from "./support.ts";

const PAGE = { "X-Holdfast-Console": "1", "Content-Type": "application/json" };
const LAST = "GET /the-end HTTP/1.1\r\nHost: test\r\nConnection: close\r\n\r\n";

const ECHO: ConsoleService = {
  call: async (_name, request, { caller }) => ({ request, caller }),
};

function served(options: TestAppOptions = {}, service: ConsoleService = ECHO): Promise<TestApp> {
  return testApp({ relayed: true, plugin: consolePlugin({ mode: "on", service: async () => service }), ...options });
}

function post(path: string, body: string, more = ""): string {
  return `POST ${path} HTTP/1.1\r\nHost: test\r\n${more}Content-Length: ${body.length}\r\n\r\n${body}`;
}

const OURS = "X-Holdfast-Console: 1\r\nContent-Type: application/json\r\n";

const REQUESTS: Readonly<Record<string, string>> = {
  "an endpoint": "GET /version HTTP/1.1\r\nHost: test\r\n\r\n",
  "its head": "HEAD /health HTTP/1.1\r\nHost: test\r\n\r\n",
  "HTTP/1.0 without a host": "GET /version HTTP/1.0\r\n\r\n",
  "HTTP/1.0 that stays": "GET /version HTTP/1.0\r\nConnection: keep-alive\r\n\r\n",
  "a host that is refused": "POST /v3/kv/range HTTP/1.1\r\nHost: other\r\nContent-Length: 2\r\n\r\n{}",
  "a preflight": "OPTIONS /v3/kv/put HTTP/1.1\r\nHost: test\r\nOrigin: http://a\r\n\r\n",
  "a path to be tidied": "GET //version?a HTTP/1.1\r\nHost: test\r\n\r\n",
  "a target that is none": "GET /%zz HTTP/1.1\r\nHost: test\r\n\r\n",
  "a call with a query": post("/v3/kv/range?x", '{"key":"YQ=="}'),
  "a body that nobody wants": post("/nothing", "x".repeat(300_000)),
  "a body that is announced": post("/console/api/echo", "[1]", `${OURS}Expect: 100-continue\r\n`),
  "a body that is too long": post("/console/api/echo", " ".repeat(300_000), OURS),
  "a body in chunks": `POST /console/api/echo HTTP/1.1\r\nHost: test\r\n${OURS}Transfer-Encoding: chunked\r\n\r\n1\r\n[\r\n2\r\n2]\r\n0\r\n\r\n`,
  "an offer of HTTP/2": "GET /version HTTP/1.1\r\nHost: test\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n",
  "a WebSocket that is not for the gateway": "GET /version HTTP/1.1\r\nHost: test\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n",
  "calls and endpoints in turns": [post("/v3/kv/put", "{}"), "GET /livez HTTP/1.1\r\nHost: test\r\n\r\n"].join("").repeat(3),
};

describe("a client sees the same bytes with and without a thread", () => {
  test.each(Object.entries(REQUESTS))("%s", async (_what, request) => {
    const answers: string[] = [];
    for (const relayed of [false, true]) {
      await using app = await served({ relayed, hostWhitelist: ["test", ""] });
      await using client = new RawClient(app.port).write(request);
      await client.until("\r\n\r\n");
      // It tells whether the connection is still good.
      await client.write(LAST).untilClosed();
      answers.push(client.text.replaceAll(/^Date: .*\r\n/gm, ""));
    }
    expect(answers[1]).toBe(answers[0]);
  });
});

test("gateway calls are not relayed, even after a relayed request", async () => {
  await using app = await served();
  await using client = new RawClient(app.port).request("GET /version");
  await client.until("etcdserver");
  await client.request("POST /v3/kv/put", "{}").until("header");
  await client.request("POST /v3beta/watch", '{"create_request":{}}').until("created");
  expect(app.relayed).toHaveLength(1);
});

test("the connection to the member ends with its response, also where the client's stays", async () => {
  await using app = await served();
  await using client = new RawClient(app.port).request("GET /version");
  await client.until("etcdserver");
  await eventually(() => app.relayed[0]?.readableEnded === true || app.relayed[0]?.destroyed === true);
  expect(client.ended).toBe(false);
});

test("an unread response from the member is abandoned", async () => {
  const call = async (): Promise<object> => ({ long: "x".repeat(40_000_000) });
  await using app = await served({ limits: { responsePauseMs: 200 } }, { ...ECHO, call });
  await using client = new RawClient(app.port);
  client.socket.pause();
  client.request("POST /console/api/long", "{}", PAGE);
  await eventually(() => app.relayed.length === 1);
  await eventually(() => app.app.connections === 0);
});

test("a client that goes away, or closes its side, cancels its request to the member", async () => {
  const signals: (AbortSignal | undefined)[] = [];
  const call: ConsoleService["call"] = (_name, _request, { signal }) => new Promise(() => void signals.push(signal));
  await using app = await served({}, { ...ECHO, call });
  for (const [n, leave] of (["resetAndDestroy", "end"] as const).entries()) {
    await using client = new RawClient(app.port).request("POST /console/api/wait", "{}", PAGE);
    await eventually(() => signals.length > n);
    client.socket[leave]();
    await eventually(() => signals[n]?.aborted === true);
  }
});

test("a client is cut off when the member's side is", async () => {
  await using app = await served({}, { ...ECHO, call: () => new Promise(() => undefined) });
  await using client = new RawClient(app.port).request("POST /console/api/wait", "{}", PAGE);
  await eventually(() => app.relayed.length > 0);
  app.relayed[0]?.destroy();
  await client.untilClosed();
  expect(client.text).toBe("");
});
