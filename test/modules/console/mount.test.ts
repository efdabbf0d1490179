/** `consoleHandler` in a `node:http` server and in Express. */
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer, type IncomingMessage, type RequestListener, type RequestOptions, request } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import express, { type ErrorRequestHandler } from "express";
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from "vitest";
import { joinCluster, type Replica, startEtcd } from "../../../src/index.ts";
import { consoleHandler } from "../../../src/mount/index.ts";
import { prepareBuild } from "../../support/built.ts";

const dataDir = mkdtempSync(join(tmpdir(), "holdfast-mount-"));
let member: Replica;

beforeAll(async () => {
  prepareBuild();
  member = await joinCluster({ dataDir, secret: randomBytes(32).toString("base64"), listenClientUrls: "http://127.0.0.1:0" });
}, 120_000);

afterAll(async () => {
  await member.close();
  rmSync(dataDir, { recursive: true });
});

const OPEN = { authorize: () => true };
const CALL = { "content-type": "application/json", "x-holdfast-console": "1" };
const basic = (password: string) => ({ authorization: `Basic ${btoa(`anyone:${password}`)}` });

/** Unlike `fetch`, the returned function sends the path as it is written. */
async function listen(listener: RequestListener) {
  const server = createServer(listener).listen(0, "127.0.0.1");
  onTestFinished(() => void server.close().closeAllConnections());
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  const send = async (path: string, { headers, ...options }: RequestOptions = {}, body?: string) => {
    const sent = request({ host: "127.0.0.1", port, path, ...options, headers: { accept: "text/html", ...headers } }).end(body);
    const [response] = (await once(sent, "response")) as [IncomingMessage];
    return { status: response.statusCode, headers: response.headers, text: await text(response) };
  };
  return Object.assign(send, { url: `http://127.0.0.1:${port}` });
}

const APPS: [string, string, (options: { password: string }) => RequestListener][] = [
  ["node:http", "/holdfast", (options) => consoleHandler(member, options)],
  ["node:http without a prefix", "", (options) => consoleHandler(member, { ...options, prefix: "/" })],
  ["Express", "/holdfast", (options) => express().use(consoleHandler(member, options))],
  ["Express after express.json", "/a/b", (options) => express().use(express.json()).use("/a/b", consoleHandler(member, options))],
  ["Express at the console's own path", "/holdfast", (options) => express().use("/holdfast/console", consoleHandler(member, options))],
  ["Express below that path", "/holdfast/console", (options) => express().use("/holdfast/console", consoleHandler(member, options))],
  [
    "node:http with that path as its prefix",
    "/holdfast",
    (options) => consoleHandler(member, { ...options, prefix: "/holdfast/console/" }),
  ],
  ["Express after express.raw", "/holdfast", (options) => express().use(express.raw({ type: "*/*" }), consoleHandler(member, options))],
];

it.each(APPS)("%s serves the console, and nothing else of the member, only with the password", async (key, prefix, app) => {
  const send = await listen(app({ password: "pw" }));
  const root = `${prefix}/console/`;
  const body = JSON.stringify({ key: btoa(key), value: btoa("on") }, undefined, 2);
  const put = (headers: object) => send(`${root}api/call/kv/put`, { method: "POST", headers: { ...CALL, ...headers } }, body);
  for (const headers of [{}, basic("other")])
    expect([(await send(root, { headers })).status, (await put(headers)).status]).toEqual([401, 401]);
  const headers = basic("pw");
  expect((await put({ ...headers, "sec-fetch-site": "cross-site" })).status).toBe(403);
  expect(await member.client.get(key)).toBeUndefined();

  expect((await put(headers)).status).toBe(200);
  expect((await member.client.get(key))?.value).toBe("on");
  expect((await send(`${prefix}/console?a=/`, { headers })).headers.location).toBe("console/");
  expect(await send(root, { headers })).toMatchObject({ text: expect.stringContaining("<html"), headers: { connection: "close" } });
  expect((await send(root, { headers, method: "DELETE" })).status).toBe(405);
  for (const path of [`${root}../metrics`, `${root}%2e%2e/metrics`, `${prefix}/metrics`, `${prefix}/consoles`])
    expect([path, (await send(path, { headers })).status]).toEqual([path, 404]);
});

it("names the console's path when a request misses it", async () => {
  const alone = await listen(consoleHandler(member, { ...OPEN, prefix: "/admin/console" }));
  expect(await alone("/admin/console/")).toMatchObject({ status: 404, text: expect.stringContaining("/admin/console/console/") });
  expect((await alone("/")).text).toBe("Not Found\n");

  const warn = vi.spyOn(process, "emitWarning").mockImplementation(() => undefined);
  onTestFinished(() => warn.mockRestore());
  const app = express().use("/admin/console", consoleHandler(member, OPEN));
  const send = await listen(app.get("/admin/console/users", (_request, response) => void response.send("own")));
  expect((await send("/admin/console/users")).text).toBe("own");
  expect(warn).not.toHaveBeenCalled();
  for (let i = 0; i < 2; i += 1) expect((await send("/admin/console/")).status).toBe(404);
  expect((await send("/admin/console/console/")).status).toBe(200);
  expect(warn.mock.calls).toEqual([
    [expect.stringContaining("/admin/console/console/"), expect.objectContaining({ code: "HOLDFAST_CONSOLE_PATH" })],
  ]);
});

it("accepts an origin other than its Host only after a same-origin announcement, and keeps the newest 100", async () => {
  const send = await listen(consoleHandler(member, OPEN));
  const call = async (origin: string, more = {}): Promise<number | undefined> =>
    (await send("/holdfast/console/api/about", { method: "POST", headers: { ...CALL, origin, ...more } }, "{}")).status;
  const announce = async (origin: string, more = {}): Promise<number | undefined> =>
    (await send("/holdfast/console/api/origin", { headers: { "x-holdfast-console": origin, ...more } })).status;
  const origin = "http://app.test";
  expect([await call(origin, { host: "app.test" }), await call(origin, { "sec-fetch-site": "same-origin" })]).toEqual([200, 200]);
  expect([await call(origin, { host: "app.test:81" }), await call(origin, { "x-forwarded-host": "app.test" })]).toEqual([403, 403]);
  expect([await announce(origin, { origin, host: "app.test" }), await announce("null"), await announce("1")]).toEqual([403, 403, 403]);
  expect([await call(origin), await call("null")]).toEqual([403, 403]);
  expect([await announce(origin), await call(origin), await call(origin, { "sec-fetch-site": "same-site" })]).toEqual([200, 200, 403]);
  for (let n = 0; n < 100; n += 1) await announce(`http://app-${n}.test`);
  expect([await call(origin), await call("http://app-0.test")]).toEqual([403, 200]);
});

it("keeps the app's cookies and credentials from the member", async () => {
  const echo = await listen(({ headers }, response) => response.end(JSON.stringify(headers)));
  const send = await listen(consoleHandler(member.client, { password: "pw", url: echo.url }));
  const headers = { ...CALL, ...basic("pw"), cookie: "session=secret", "x-api-key": "secret", "grpc-metadata-token": "token" };
  const received = JSON.parse((await send("/holdfast/console/api/about", { method: "POST", headers }, "{}")).text);
  expect(received).toMatchObject({ ...CALL, "grpc-metadata-token": "token" });
  expect(Object.keys(received).filter((name) => ["cookie", "x-api-key", "authorization"].includes(name))).toEqual([]);
});

it("only `true` from authorize opens the console, and authorize may respond itself", async () => {
  let verdict: (response: express.Response) => unknown;
  const onError: ErrorRequestHandler = (error, _request, response, _next) => void response.status(500).send(error.message);
  const authorize = async (_: express.Request, response: express.Response) => verdict(response) as boolean;
  const app = express().use(consoleHandler(member, { authorize }));
  const send = await listen(app.get("/own", (_request, response) => void response.send("own")).use(onError));
  const open = (next: typeof verdict) => {
    verdict = next;
    return send("/holdfast/console/");
  };
  for (const value of [false, undefined, "yes"]) expect((await open(() => value)).status).toBe(403);
  expect((await send("/own")).text).toBe("own");
  expect((await open((response) => response.redirect("/login"))).headers.location).toBe("/login");
  expect(await open(() => Promise.reject(new Error("no session")))).toMatchObject({ status: 500, text: "no session" });
  expect((await open(() => true)).status).toBe(200);
});

it("without a next middleware, an error of authorize becomes a warning and a 500", async () => {
  const warn = vi.spyOn(process, "emitWarning").mockImplementation(() => undefined);
  onTestFinished(() => warn.mockRestore());
  const send = await listen(consoleHandler(member, { authorize: () => Promise.reject(new Error("no session")) }));
  expect(await send("/holdfast/console/")).toMatchObject({ status: 500, text: "Internal Server Error\n" });
  expect(warn).toHaveBeenCalledWith(expect.stringContaining("no session"), expect.objectContaining({ code: "HOLDFAST_CONSOLE_FAILED" }));
});

it("forwards to the url of a client's member, and responds with 502 when that member is down", async () => {
  await using other = await startEtcd({ inMemory: true, listenPeerUrls: [], listenClientUrls: ["http://127.0.0.1:0"], console: "auto" });
  await other.ready;
  const send = await listen(consoleHandler(other.client, { ...OPEN, url: other.clientUrls[0] }));
  expect((await send("/holdfast/console/")).status).toBe(200);
  await other.close();
  expect((await send("/holdfast/console/")).status).toBe(502);
});

it.each<[string, () => [unknown, unknown]]>([
  ["needs either", () => [member, undefined]],
  ["needs either", () => [member, { password: "" }]],
  ["needs either", () => [member, { ...OPEN, password: "pw" }]],
  ['no option "path"', () => [member, { ...OPEN, path: "/a" }]],
  ['must start with "/"', () => [member, { ...OPEN, prefix: "admin" }]],
  ["url must name the member", () => [member.client, OPEN]],
  ["await joinCluster", () => [Promise.resolve(member), OPEN]],
  ["await joinCluster", () => [undefined, OPEN]],
])("rejects bad arguments with: %s (%#)", (message, args) => {
  expect(() => consoleHandler(...(args() as Parameters<typeof consoleHandler>))).toThrow(message);
});
