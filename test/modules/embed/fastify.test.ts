import { mkdtempSync, rmSync } from "node:fs";
import { request } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type FastifyInstance, type FastifyServerOptions, fastify } from "fastify";
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from "vitest";
import { createClient } from "../../../src/client/index.ts";
// Loaded here, so that transforming the server does not count against the first test.
import "../../../src/embed/start-replica.ts";
import { type HoldfastOptions, holdfast } from "../../../src/fastify/index.ts";
import { startEtcd } from "../../../src/index.ts";
import { prepareBuild } from "../../support/built.ts";
import { freePorts } from "../../support/free-ports.ts";

const root = mkdtempSync(join(tmpdir(), "holdfast-fastify-"));
beforeAll(prepareBuild, 120_000);
afterAll(() => rmSync(root, { recursive: true, force: true }));

const newDirectory = (): string => mkdtempSync(join(root, "data-"));
const basic = (password: string): { authorization: string } => ({ authorization: `Basic ${btoa(`anyone:${password}`)}` });
const PUT = {
  method: "POST",
  headers: { "content-type": "application/json", "x-holdfast-console": "1" },
  payload: { key: btoa("flag"), value: btoa("on") },
} as const;

async function appWith(options: HoldfastOptions, settings: FastifyServerOptions = {}): Promise<FastifyInstance> {
  const app = fastify({ pluginTimeout: 0, ...settings });
  onTestFinished(() => app.close().catch(() => undefined));
  await app.register(holdfast, options);
  return app;
}

it("the member opens and closes with the app, after the app's own hooks, and no route is served unasked", async () => {
  const dataDir = newDirectory();
  const app = await appWith({ join: { dataDir } });
  await app.holdfastMember?.ready;
  app.addHook("onClose", async () => void (await app.holdfast.put("last", "word")));
  for (const url of ["/holdfast/health", "/holdfast/console/"]) expect((await app.inject(url)).statusCode).toBe(404);
  await app.close();
  expect(app.holdfastMember?.status).toBe("closed");
  expect((await (await appWith({ join: { dataDir } })).holdfast.get("last"))?.value).toBe("word");
});

it("the app starts without its peers, and is healthy once they have come", async () => {
  const port = await freePorts(2);
  const peers = [`127.0.0.1:${port}`, `127.0.0.1:${port + 1}`];
  const start = (address: string | undefined): Promise<FastifyInstance> =>
    appWith(
      { join: { peers, address, dataDir: newDirectory(), bootstrap: true }, prefix: "/ops", health: true },
      { pluginTimeout: 10_000 },
    );
  const first = await start(peers[0]);
  expect((await first.inject("/ops/health")).statusCode).toBe(503);
  await (await start(peers[1])).holdfastMember?.ready;
  expect((await first.inject("/ops/health")).json()).toEqual({ health: "true", reason: "" });
});

it("the console needs the password, in the host and in another worker", async () => {
  const dataDir = newDirectory();
  for (const isHost of [true, false]) {
    const app = await appWith({ join: { dataDir }, console: { password: "a:b" } });
    await app.holdfastMember?.ready;
    expect(app.holdfastMember).toMatchObject({ isHost });
    const url = "/holdfast/console/api/call/kv/put";
    for (const headers of [{}, basic(""), basic("a")]) {
      expect((await app.inject({ url: "/holdfast/console/", headers })).statusCode).toBe(401);
      expect((await app.inject({ ...PUT, url, headers: { ...PUT.headers, ...headers } })).statusCode).toBe(401);
    }
    expect(await app.holdfast.get("flag")).toBeUndefined();

    const headers = { ...basic("a:b"), accept: "text/html" };
    expect((await app.inject({ url: "/holdfast/console", headers })).headers.location).toBe("console/");
    const page = await app.inject({ url: "/holdfast/console/", headers });
    expect([page.statusCode, page.headers["content-security-policy"]]).toEqual([200, expect.stringContaining("default-src 'none'")]);
    const crossSite = { ...PUT.headers, ...headers, "sec-fetch-site": "cross-site" };
    expect((await app.inject({ ...PUT, url, headers: crossSite })).statusCode).toBe(403);
    expect((await app.inject({ ...PUT, url, headers: { ...PUT.headers, ...headers } })).statusCode).toBe(200);
    expect((await app.holdfast.get("flag"))?.value).toBe("on");
    await app.holdfast.delete("flag");
  }
});

it.each([
  [undefined, 409],
  [{ username: "root", password: "pw" }, 200],
])("the console enables authentication only if the app stays usable (%#)", async (credentials, status) => {
  const app = await appWith({ join: { dataDir: newDirectory(), bcryptCost: 4, credentials }, health: true, console: { password: "a" } });
  const call = (path: string, payload: object, more = {}) =>
    app.inject({ ...PUT, url: `/holdfast/console/api/call/${path}`, payload, headers: { ...PUT.headers, ...basic("a"), ...more } });
  await app.holdfast.auth.addUser("root", "pw");
  await app.holdfast.auth.grantRole("root", "root");
  expect((await call("auth/enable", {})).statusCode).toBe(status);
  const { token = "" } = (await call("auth/authenticate", { name: "root", password: "pw" })).json();
  expect((await call("kv/put", PUT.payload, { "grpc-metadata-token": token })).statusCode).toBe(200);
  expect((await app.inject("/holdfast/health")).statusCode).toBe(200);
});

it("a prefix of /holdfast/console serves the console there, and below it as before", async () => {
  const app = await appWith({ join: { dataDir: newDirectory() }, prefix: "/holdfast/console", health: true, console: { password: "a" } });
  await app.holdfastMember?.ready;
  const headers = { ...basic("a"), accept: "text/html" };
  for (const root of ["/holdfast/console", "/holdfast/console/console"]) {
    expect((await app.inject(`${root}/`)).statusCode).toBe(401);
    expect((await app.inject({ url: root, headers })).headers.location).toBe("console/");
    expect((await app.inject({ url: `${root}/`, headers })).body).toContain("<html");
    expect((await app.inject({ ...PUT, url: `${root}/api/call/kv/put`, headers: { ...PUT.headers, ...headers } })).statusCode).toBe(200);
  }
  expect((await app.inject("/holdfast/console/health")).statusCode).toBe(200);
});

it("the health check needs no password when the console is mounted", async () => {
  const app = await appWith({ join: { dataDir: newDirectory() }, health: true, console: { password: "a" } });
  await app.holdfastMember?.ready;
  expect((await app.inject("/holdfast/health")).statusCode).not.toBe(401);
  expect((await app.inject("/holdfast/console/")).statusCode).toBe(401);
});

it("in development, an app keeps its store when the app of the previous hot reload closes", async () => {
  vi.stubEnv("NODE_ENV", "development");
  onTestFinished(() => void vi.unstubAllEnvs());
  const options = { join: { dataDir: newDirectory() } };
  const previous = await appWith(options);
  await previous.holdfastMember?.ready;
  await previous.holdfast.put("a", "1");
  const next = await appWith(options);
  await previous.close();
  expect((await next.holdfast.get("a", { timeoutMs: 60_000 }))?.value).toBe("1");
});

it("only `true` from authorize opens the console, and only the console", async () => {
  const member = await startEtcd({ inMemory: true, listenPeerUrls: [], listenClientUrls: ["http://127.0.0.1:0"], console: "auto" });
  onTestFinished(() => member.close());
  let verdict: () => unknown = () => true;
  const client = createClient({ endpoints: member.clientUrls });
  const app = await appWith({ client, console: { url: member.clientUrls[0], authorize: async () => verdict() as boolean } });
  await app.listen({ host: "127.0.0.1", port: 0 });
  const { port } = app.server.address() as AddressInfo;
  const statusOf = (path: string): Promise<number | undefined> =>
    new Promise((resolve, reject) => {
      const options = { host: "127.0.0.1", port, path: `/holdfast/console/${path}`, headers: { accept: "text/html" }, agent: false };
      request(options, (response) => resolve(response.resume().statusCode))
        .on("error", reject)
        .end();
    });
  expect(await statusOf("")).toBe(200);
  for (const path of ["../metrics", "%2e%2e/metrics", "assets/..%2f..%2fmetrics", "/metrics"]) expect(await statusOf(path)).toBe(404);
  for (const value of [false, undefined, "yes"]) {
    verdict = () => value;
    expect(await statusOf("")).toBe(403);
  }
  verdict = () => Promise.reject(new Error("no session"));
  expect(await statusOf("")).toBe(500);
  await app.close();
  await expect(client.get("a")).rejects.toMatchObject({ reason: "client-closed" });
});

it.each<[object, string]>([
  [{}, "exactly one of"],
  [{ peers: "a" }, "belong in join"],
  [{ join: { peers: [] } }, "peers is empty"],
  [{ join: {}, console: true }, "needs either"],
  [{ join: {}, console: { password: undefined } }, "needs either"],
  [{ join: {}, console: { password: "" } }, "needs either"],
  [{ join: {}, console: { password: "a", readOnly: true } }, 'no option "readOnly"'],
])("%j fails the registration", async (options, message) => {
  await expect(appWith(options)).rejects.toThrow(message);
});
