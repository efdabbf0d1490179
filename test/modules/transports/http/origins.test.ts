/** Which web pages may use the client port. A real browser: console/other-site.test.ts. */
import { once } from "node:events";
import { describe, expect, test } from "vitest";
import { WebSocket } from "ws";
import { parseSetting } from "../../../../src/config/settings.ts";
import { ask, type TestAppOptions, testApp } from "./support.ts";

const OTHER = { origin: "http://other.example" };
const REBOUND = { origin: "http://rebound.example:2379", host: "rebound.example:2379" };
const cors = (text: string): TestAppOptions => ({ cors: parseSetting("cors", text) as string[] });

describe.each([false, true])("with a client thread: %s", (relayed) => {
  test.each<[string, TestAppOptions, Record<string, string>, number]>([
    ["no page, under any name", {}, { host: "any.example" }, 200],
    ["another site", {}, OTHER, 403],
    ["another port of the same host", {}, { origin: "http://localhost:3000", host: "localhost:2379" }, 403],
    ["a sandboxed page", {}, { origin: "null" }, 403],
    ["a site that --cors omits", cors("http://good.example:80"), OTHER, 403],
    ["a site that --cors names with its default port", cors("http://other.example:80"), OTHER, 200],
    ["a site that --cors names as a browser shows it", cors("http://Other.example"), OTHER, 200],
    ["any site with --cors=*", cors("*"), OTHER, 200],
    ["any site with authentication", { authEnabled: () => true }, OTHER, 200],
    ["its own page on localhost", {}, { origin: "http://localhost:2379", host: "localhost:2379" }, 200],
    ["its own page on an IPv6 address", {}, { origin: "http://[::1]", host: "[::1]" }, 200],
    ["its own page behind a proxy that rewrites Host", {}, { origin: "https://admin.example", "sec-fetch-site": "same-origin" }, 200],
    ["a rebound name", {}, REBOUND, 421],
    ["a name that --host-whitelist has", { hostWhitelist: ["rebound.example"] }, REBOUND, 200],
  ])("%s", async (_, options, headers, status) => {
    await using app = await testApp({ cors: [], hostWhitelist: [], relayed, ...options });
    for (const path of ["/v3/kv/range", "/v3/lease/leases"]) {
      const response = await ask(app.port, { path, headers, body: "{}" });
      expect(response.status, path).toBe(status);
      if (status !== 200) expect(response.headers["access-control-allow-origin"]).toBeUndefined();
    }
    const socket = new WebSocket(`ws://127.0.0.1:${app.port}/v3/watch`, { headers });
    const opened = await once(socket, "open").then(
      () => "open",
      (error: Error) => error.message,
    );
    socket.terminate();
    expect(opened).toBe(status === 200 ? "open" : `Unexpected server response: ${status}`);
  });
});

test("the rejection of a proxy's page advises a flag that keeps local clients working", async () => {
  const page = { path: "/v3/kv/range", headers: REBOUND, body: "{}" };
  await using strict = await testApp({ cors: [], hostWhitelist: [] });
  const [, origin = ""] = /add "(.*)" to --cors/.exec((await ask(strict.port, page)).text) ?? [];
  expect(origin).toBe(REBOUND.origin);
  await using advised = await testApp({ ...cors(origin), hostWhitelist: [] });
  for (const headers of [REBOUND, {}]) expect((await ask(advised.port, { ...page, headers })).status).toBe(200);
});
