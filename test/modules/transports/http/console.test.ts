import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { EtcdError, GrpcCode } from "../../../../src/base/errors.ts";
import type { ConsoleService } from "../../../../src/console/server/console.contract.ts";
import type { ConsoleOptions } from "../../../../src/console/server/http/gate.ts";
import { consolePlugin } from "../../../../src/console/server/index.ts";
import { listening } from "../../../support/free-ports.ts";
import { ManualClock } from "../../../support/manual-clock.ts";
import { type Answer, type Ask, ask, RawClient, type TestApp, testApp } from "./support.ts";

const PAGE = { Accept: "text/html,application/xhtml+xml,*/*;q=0.8" };
const OURS = { "X-Holdfast-Console": "1", "Content-Type": "application/json" };

let files: string;
const open: TestApp[] = [];

async function served(
  console: Partial<ConsoleOptions> & Pick<ConsoleOptions, "mode">,
  more: Parameters<typeof testApp>[0] = {},
): Promise<TestApp> {
  const service: ConsoleOptions["service"] = async () => ({
    call: async (name, request, { token }) => {
      if (name !== "echo") throw new EtcdError("console-unknown-call", GrpcCode.Unimplemented, "no such call");
      return { request, token };
    },
  });
  const app = await testApp({ ...more, plugin: consolePlugin({ service, files, ...console }) });
  open.push(app);
  return app;
}

beforeAll(() => {
  files = mkdtempSync(join(tmpdir(), "holdfast-console-"));
  mkdirSync(join(files, "assets"));
  writeFileSync(join(files, "index.html"), "<!doctype html><title>the page</title>");
  writeFileSync(join(files, "secret.js"), "not for anybody");
  writeFileSync(join(files, "assets/page-1a2b.js"), "plain");
  writeFileSync(join(files, "assets/page-1a2b.js.gz"), "packed");
});

afterAll(async () => {
  for (const app of open) await app[Symbol.asyncDispose]();
  rmSync(files, { recursive: true, force: true });
});

/** Everything that a client sees but the time. */
function bytes({ status, rawHeaders, text }: Answer): unknown {
  return { status, headers: rawHeaders.filter((_, i) => rawHeaders[i - (i % 2)] !== "Date"), text };
}

describe("callers that are no browser", () => {
  const asks: readonly Ask[] = [
    { method: "GET", path: "/", headers: { Accept: "*/*" } },
    { method: "GET", path: "/" },
    { method: "HEAD", path: "/console" },
    { method: "GET", path: "/console", headers: { Accept: "*/*" } },
    { method: "GET", path: "/console/?x" },
    { method: "POST", path: "/console/api/about", body: "{}" },
    { method: "OPTIONS", path: "/console/api/about" },
    { method: "GET", path: "/console/../version" },
    { method: "GET", path: "//console/" },
    { method: "GET", path: "/consoles" },
    { method: "POST", path: "/v3/kv/range", body: "{" },
  ];

  test("get the same bytes in auto mode as without a console", async () => {
    const without = await testApp();
    open.push(without);
    const auto = await served({ mode: "auto" });
    for (const one of asks) expect(bytes(await ask(auto.port, one)), JSON.stringify(one)).toEqual(bytes(await ask(without.port, one)));
    // Without one, browsers as well.
    expect((await ask(without.port, { method: "GET", path: "/console/", headers: PAGE })).status).toBe(404);
  });
});

describe("the page", () => {
  test("is the target of a relative redirect from / for browsers", async () => {
    const { port } = await served({ mode: "auto" });
    for (const path of ["/", "/console", "/?from=somewhere"]) {
      const { status, headers } = await ask(port, { method: "GET", path, headers: PAGE });
      expect([path, status, headers.location]).toEqual([path, 302, "console/"]);
    }
    const page = await ask(port, { method: "GET", path: "/console/", headers: PAGE });
    expect(page.status).toBe(200);
    expect(page.text).toContain("the page");
    expect(page.headers["cache-control"]).toBe("no-store");
    expect(page.headers["content-security-policy"]).toMatch(/^default-src 'none'; script-src 'self';.*frame-ancestors 'none'/);
    expect(page.headers["access-control-allow-origin"]).toBeUndefined();
    expect(page.headers["x-content-type-options"]).toBe("nosniff");
  });

  test("brings its assets, compressed for those who take it, and nothing else of its folder", async () => {
    const { port } = await served({ mode: "auto" });
    const get = (path: string, headers: Record<string, string> = {}): Promise<Answer> => ask(port, { method: "GET", path, headers });
    const plain = await get("/console/assets/page-1a2b.js");
    expect([plain.text, plain.headers["content-type"]]).toEqual(["plain", "text/javascript; charset=utf-8"]);
    expect(plain.headers["cache-control"]).toContain("immutable");
    const packed = await get("/console/assets/page-1a2b.js", { "Accept-Encoding": "gzip, br" });
    expect([packed.text, packed.headers["content-encoding"]]).toEqual(["packed", "gzip"]);
    expect((await get("/console/assets/page-1a2b.js", { "Accept-Encoding": "gzip;q=0" })).text).toBe("plain");
    for (const path of [
      "secret.js",
      "assets/..%2Fsecret.js",
      "assets/%2e%2e/secret.js",
      "assets/none.js",
      "assets/",
      "assets/page-1a2b.js.gz",
    ]) {
      const { status, text } = await get(`/console/${path}`, PAGE);
      expect([path, status === 200 ? text : "none"]).toEqual([path, "none"]);
    }
  });

  test("says so when the build has not made it", async () => {
    const { port } = await served({ mode: "on", files: join(files, "nowhere") });
    const { status, text } = await ask(port, { method: "GET", path: "/console/", headers: PAGE });
    expect(status).toBe(503);
    expect(text).toContain("npm run build");
  });

  test("is served to all clients in mode `on`", async () => {
    const { port } = await served({ mode: "on" });
    expect((await ask(port, { method: "GET", path: "/console/" })).status).toBe(200);
    expect((await ask(port, { method: "POST", path: "/console/" })).status).toBe(405);
    expect((await ask(port, { method: "GET", path: "/" })).status).toBe(404);
  });

  test("shows only a notice on a public address, until authentication is enabled", async () => {
    const service: ConsoleOptions["service"] = async () => ({ call: async () => ({}) });
    let authEnabled = false;
    const { app } = await served({ mode: "auto", service }, { authEnabled: () => authEnabled });
    // As if it listened on another address than this machine's own.
    const server = createServer({ pauseOnConnect: true }, (socket) =>
      app.handle(Object.defineProperty(socket, "localAddress", { value: "192.0.2.7" })),
    );
    const port = await listening(server);
    try {
      const page: Ask = { method: "GET", path: "/console/", headers: PAGE };
      const call: Ask = { path: "/console/api/about", headers: OURS, body: "{}" };
      const refused = await ask(port, page);
      expect([refused.status, refused.text]).toEqual([403, expect.stringContaining("--console on")]);
      expect(JSON.parse((await ask(port, call)).text)).toMatchObject({ reason: "console-not-here" });
      expect((await ask(port, { method: "GET", path: "/console/" })).status).toBe(404);
      authEnabled = true;
      expect([(await ask(port, page)).status, (await ask(port, call)).status]).toEqual([200, 200]);
    } finally {
      server.close();
    }
  });

  test("obeys the port's list of host names", async () => {
    const { port } = await served({ mode: "on" }, { hostWhitelist: ["good.example"] });
    expect((await ask(port, { method: "GET", path: "/console/", headers: { ...PAGE, Host: "bad.example" } })).status).toBe(421);
    expect((await ask(port, { method: "GET", path: "/console/", headers: { ...PAGE, Host: "good.example" } })).status).toBe(200);
  });
});

describe("calls", () => {
  const call = (port: number, more: Partial<Ask> & { name?: string } = {}): Promise<Answer> =>
    ask(port, { path: `/console/api/${more.name ?? "echo"}`, body: '{"a":1}', headers: OURS, ...more });

  test("get responses that must not be cached", async () => {
    const { port } = await served({ mode: "auto" });
    const { status, text, headers } = await call(port, {
      headers: { ...OURS, Authorization: "Bearer abc", "Sec-Fetch-Site": "same-origin" },
    });
    expect([status, JSON.parse(text)]).toEqual([200, { request: { a: 1 }, token: "abc" }]);
    expect(headers["cache-control"]).toBe("no-store");
    expect(headers["access-control-allow-origin"]).toBeUndefined();
  });

  test("are rejected if they are cross-origin or need no CORS preflight", async () => {
    const { port } = await served({ mode: "auto" });
    const foreign: [Partial<Ask>, number][] = [
      [{ headers: { ...OURS, "Sec-Fetch-Site": "cross-site" } }, 403],
      [{ headers: { ...OURS, "Sec-Fetch-Site": "same-site" } }, 403],
      [{ headers: { ...OURS, "Sec-Fetch-Site": "none" } }, 403],
      [{ headers: { Origin: "http://evil.example", "Content-Type": "application/json" } }, 403],
      [{ headers: { ...OURS, "Content-Type": "text/plain" } }, 403],
      [{ method: "GET", headers: OURS, body: "" }, 501],
    ];
    for (const name of ["echo", "call/kv/put"]) {
      for (const [one, expected] of foreign) {
        const { status, headers, text } = await call(port, { name, ...one });
        expect([name, one, status]).toEqual([name, one, expected]);
        expect(headers["access-control-allow-origin"]).toBeUndefined();
        expect(JSON.parse(text)).toMatchObject({ reason: expect.stringMatching(/^console-/) as string });
      }
    }
    // What a browser asks before it sends a header of another page: without an answer that allows it, it does not.
    const preflight = { Origin: "http://evil.example", "Access-Control-Request-Method": "POST" };
    const { status, rawHeaders } = await call(port, { method: "OPTIONS", headers: preflight, body: "" });
    expect(status).not.toBe(200);
    expect(rawHeaders.join(" ")).not.toMatch(/access-control/i);
  });

  test("fail in one form, whatever is wrong", async () => {
    const { port } = await served({ mode: "auto" });
    const failures: [Partial<Ask> & { name?: string }, number, string | undefined][] = [
      [{ name: "nothing" }, 501, "console-unknown-call"],
      [{ body: "{" }, 400, "invalid-json"],
      [{ body: `{"a":"${"x".repeat(70_000)}"}` }, 429, "message-too-large"],
      [{ name: "call/nothing" }, 404, "http-not-found"],
      [{ name: "call/kv/range", body: "{" }, 400, undefined],
    ];
    for (const [one, status, reason] of failures) {
      const answer = await call(port, one);
      expect([one.name, answer.status]).toEqual([one.name, status]);
      const error = JSON.parse(answer.text) as { code: number; message: string; reason?: string };
      expect([typeof error.code, error.message !== "", error.reason]).toEqual(["number", true, reason]);
    }
  });

  test("forward all /v3/ methods, and only reads in read-only mode", async () => {
    const free = await served({ mode: "on" });
    const reading = await served({ mode: "read-only" });
    const put = { name: "call/kv/put", body: '{"key":"YQ=="}' };
    const plain = await ask(free.port, { path: "/v3/kv/put", body: put.body });
    const passed = await call(free.port, put);
    expect([passed.status, passed.text]).toEqual([plain.status, plain.text]);
    expect(plain.status).toBe(200);
    const refused = await call(reading.port, put);
    expect([refused.status, (JSON.parse(refused.text) as { reason: string }).reason]).toEqual([403, "console-read-only"]);
    expect((await call(reading.port, { name: "call/kv/range", body: put.body })).status).toBe(200);
    expect(reading.services.calls.map(({ method }) => method)).toEqual(["/etcdserverpb.KV/Range"]);
  });

  test("calls that arrive together each start and respond in their own event-loop iteration", async () => {
    let turn = 0;
    let counting = setImmediate(function count(): void {
      turn += 1;
      counting = setImmediate(count);
    });
    const turns: number[] = [];
    const noted = { toJSON: () => turns.push(turn) };
    const calls: (() => void)[] = [];
    const together: ConsoleService["call"] = () =>
      new Promise((resolve) => {
        turns.push(turn);
        if (calls.push(() => resolve({ noted })) === 5) for (const answer of calls) answer();
      });
    const { port } = await served({ mode: "on", service: async () => ({ call: together }) });
    const clients = Array.from({ length: 5 }, () => new RawClient(port));
    try {
      // Connections are accepted one after the other; what is written to those that are open is read in one turn.
      for (const client of clients) await client.request("GET /console/").until("the page");
      for (const client of clients) client.request("POST /console/api/echo", "{}", OURS);
      for (const client of clients) await client.until("noted");
    } finally {
      clearImmediate(counting);
      for (const client of clients) client.socket.destroy();
    }
    expect(new Set(turns).size).toBe(10);
  });

  test("time out after ten seconds", async () => {
    const clock = new ManualClock();
    const call: ConsoleService["call"] = (_name, _request, { signal }) =>
      new Promise((_, reject) => {
        signal?.addEventListener("abort", () => reject(signal.reason));
        clock.advance(10_000);
      });
    const { port } = await served({ mode: "on", service: async () => ({ call }) }, { clock });
    const { text } = await ask(port, { path: "/console/api/wait", headers: OURS, body: "{}" });
    expect(JSON.parse(text)).toMatchObject({ reason: "timeout" });
  });

  test("end with their client", async () => {
    let ended: (reason: unknown) => void;
    const over = new Promise<unknown>((resolve) => {
      ended = resolve;
    });
    const { port } = await served({
      mode: "on",
      service: async () => ({
        call: (_name, _request, { signal }) =>
          new Promise((_, reject) => {
            signal?.addEventListener("abort", () => {
              ended(signal.reason);
              reject(signal.reason);
            });
            client.socket.destroy();
          }),
      }),
    });
    const client = new RawClient(port).request("POST /console/api/wait", "{}", OURS);
    expect(await over).toMatchObject({ reason: "canceled" });
  });
});
