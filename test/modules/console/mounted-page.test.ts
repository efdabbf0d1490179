/**
 * Tests a mounted console in a real browser, over HTTP and under a host name. Browsers send no
 * `Sec-Fetch-Site` header there.
 */
import { once } from "node:events";
import { createServer, type IncomingMessage, type RequestListener, request, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import express from "express";
import { fastify } from "fastify";
import type { Browser, Frame, Page } from "playwright-core";
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from "vitest";
import { holdfast } from "../../../src/fastify/index.ts";
import type { EtcdServer } from "../../../src/index.ts";
import { consoleHandler } from "../../../src/mount/index.ts";
import { prepareBuild } from "../../support/built.ts";
import { CHROMIUM } from "../../support/chromium.ts";
import { eventually } from "../../support/waiting.ts";
import { ConsolePage, launch } from "./browser.ts";
import { memberWithConsole } from "./queue-support.ts";

declare const location: URL;

const ROOT = "/holdfast/console/";
const OPEN = { authorize: () => true };
const SECRET = "only for the operator";

let browser: Browser;
let member: EtcdServer;

beforeAll(async () => {
  if (CHROMIUM === undefined) return;
  prepareBuild();
  browser = await launch("--no-proxy-server", "--host-resolver-rules=MAP *.test 127.0.0.1");
  member = await memberWithConsole();
}, 600_000);

afterAll(async () => {
  await browser?.close();
  await member?.close();
});

/** Resolves with the port. */
async function listen(listener: RequestListener): Promise<number> {
  const server = createServer(listener).listen(0, "127.0.0.1");
  onTestFinished(() => void server.close().closeAllConnections());
  await once(server, "listening");
  return (server.address() as AddressInfo).port;
}

/** Balances round-robin. Like nginx by default, it rewrites `Host` and adds no header. */
function proxyTo(ports: readonly number[]): Promise<number> {
  let count = 0;
  return listen((from, to) => {
    const port = ports[count++ % ports.length];
    const options = { host: "127.0.0.1", port, path: from.url, method: from.method, agent: false };
    const onward = request({ ...options, headers: { ...from.headers, host: `127.0.0.1:${port}` } }, (response) => {
      response.pipe(to.writeHead(response.statusCode ?? 502, response.rawHeaders));
    });
    from.pipe(onward.on("error", () => to.destroy()));
  });
}

type Cors = "permissive" | "reflecting";

/** Sets the CORS headers. Returns true if it has responded to a preflight. */
function allow(cors: Cors, { headers, method }: IncomingMessage, response: ServerResponse): boolean {
  response.setHeader("access-control-allow-origin", cors === "permissive" ? "*" : (headers.origin ?? "*"));
  response.setHeader("access-control-allow-headers", headers["access-control-request-headers"] ?? "");
  response.setHeader("access-control-expose-headers", "*");
  if (cors === "reflecting") response.setHeader("access-control-allow-credentials", "true");
  if (method === "OPTIONS") response.writeHead(204).end();
  return method === "OPTIONS";
}

const APPS: Readonly<Record<string, (cors: Cors) => Promise<number>>> = {
  "node:http"(cors) {
    const serve = consoleHandler(member, OPEN);
    return listen((request, response) => allow(cors, request, response) || serve(request, response));
  },
  Express(cors) {
    const app = express().use((request, response, next) => allow(cors, request, response) || next());
    return listen(app.use(express.json(), consoleHandler(member, OPEN)));
  },
  async Fastify(cors) {
    const app = fastify().addHook("onRequest", (request, reply, done) => void (allow(cors, request.raw, reply.raw) || done()));
    // Closing the app would close the shared member.
    await app.register(holdfast, { member, console: OPEN });
    await app.ready();
    return listen(app.routing);
  },
};

/** Runs in a page. Returns the status and the body of each response that the page can read. */
async function tryConsole([root, cors]: readonly [string, Cors]): Promise<string[]> {
  const { host, origin } = new URL(root);
  const credentials = cors === "reflecting" ? "include" : "omit";
  const forged = { "x-forwarded-host": location.host, forwarded: `host=${host}` };
  const headers = { "content-type": "application/json", "x-holdfast-console": "1", ...forged };
  const post = { method: "POST", headers, body: JSON.stringify({ key: btoa("guarded") }) };
  const requests: [string, RequestInit][] = [
    ["", { headers: { accept: "text/html" } }],
    ["api/origin", { headers: { "x-holdfast-console": location.origin } }],
    ["api/origin", { headers: { "x-holdfast-console": origin } }],
    ["api/origin", { headers: { "x-holdfast-console": location.origin }, mode: "no-cors" }],
    ["api/call/kv/range", post],
    ["api/call/kv/put", post],
    ["api/call/kv/put", { ...post, referrerPolicy: "no-referrer" }],
    ["api/call/kv/put", { ...post, mode: "no-cors" }],
    ["api/about", { ...post, body: "{}" }],
  ];
  const results: string[] = [];
  for (const [path, init] of requests) {
    const sent = fetch(root + path, { ...init, credentials });
    // The browser sends such a request, but hides or blocks the response.
    if (init.mode === "no-cors") await Promise.allSettled([sent]);
    else results.push(await sent.then(async (response) => `${response.status} ${await response.text()}`));
  }
  return results;
}

/** Replaces the value of the key that the page shows. */
async function save(page: ConsolePage, value: string): Promise<void> {
  await page.sees(page.page.getByRole("button", { name: "Edit", exact: true }));
  await page.press("e");
  await page.sees("Unlock editing?");
  await page.press("Enter");
  await page.page.getByRole("textbox", { name: "New value" }).fill(value);
  await page.press("Control+s");
  await page.sees("1 line added");
  await page.press("Enter");
}

describe("a mounted console", { timeout: 300_000 }, () => {
  beforeEach(({ skip }) => skip(CHROMIUM === undefined, "no chromium is on the PATH, and CHROMIUM names none"));

  const setups = Object.entries(APPS).flatMap(([name, start]) =>
    (["permissive", "reflecting"] as const).flatMap((cors) =>
      ["directly", "through a proxy"].map((route) => ({ name, start, cors, route })),
    ),
  );

  it.for(setups)("in $name with $cors CORS, reached $route, serves only its own page", async ({ start, cors, route }) => {
    await member.client.put("guarded", SECRET);
    const port = route === "directly" ? await start(cors) : await proxyTo([await start(cors), await start(cors), await start(cors)]);
    const root = `http://app.test:${port}${ROOT}`;
    const otherPort = await listen((request, response) =>
      response
        .setHeader("content-type", "text/html")
        .end(request.url === "/" ? '<iframe sandbox="allow-scripts" src="/frame"></iframe>' : ""),
    );
    await ConsolePage.use(browser, `${root}#/keys/?key=guarded`, async (own) => {
      await own.sees(SECRET);
      // It shares the operator's cookies and cache.
      const other: Page = await own.page.context().newPage();
      for (const host of ["other.test", "sibling.app.test", "app.test"]) {
        await other.goto(`http://${host}:${otherPort}/`);
        // The sandboxed frame sends `Origin: null`.
        const frames: Frame[] = other.frames();
        expect(frames).toHaveLength(2);
        for (const frame of frames) {
          const results = await frame.evaluate(tryConsole, [root, cors] as const);
          expect(results).toEqual(Array(7).fill(expect.stringMatching(/^403 .*"console-foreign-page"/)));
        }
      }
      await other.close();
      expect((await member.client.get("guarded"))?.value).toBe(SECRET);
      await save(own, "changed");
      await eventually("the console's own page has written", async () => (await member.client.get("guarded"))?.value === "changed");
    });
  });

  const EXPIRED: Readonly<Record<string, (response: express.Response) => unknown>> = {
    "redirects to its login page": (response) => response.redirect("/login"),
    "redirects to another site": (response) => response.redirect("http://login.test:1/"),
    "responds with its login page": (response) => response.send("<p>Sign in"),
    "responds with its own JSON error": (response) => response.status(401).json({ message: "no session" }),
    "rejects the request": () => undefined,
  };

  it.for(Object.entries(EXPIRED))("reports an expired login if the app %s", async ([, respond]) => {
    let isSignedIn = true;
    const authorize = (_: express.Request, response: express.Response): boolean => isSignedIn || Boolean(void respond(response));
    const app = express().get("/login", (_, response) => void response.send("<p>Sign in"));
    const port = await listen(app.use(consoleHandler(member, { authorize })));
    await member.client.put("guarded", SECRET);
    await using page = await ConsolePage.open(browser, `http://app.test:${port}${ROOT}#/keys/?key=guarded`);
    await page.sees(SECRET);
    isSignedIn = false;
    expect(await page.page.locator(".trouble").first().textContent()).toContain("Reload the page to sign in again");
  });

  it("reports the body limit of express.json", async () => {
    const port = await listen(
      express()
        .set("env", "test")
        .use(express.json({ limit: 2000 }), consoleHandler(member, OPEN)),
    );
    await member.client.put("guarded", SECRET);
    await ConsolePage.use(browser, `http://app.test:${port}${ROOT}#/keys/?key=guarded`, async (page) => {
      await save(page, "large ".repeat(500));
      await page.sees(page.page.locator(".trouble"));
      expect(await page.page.locator(".trouble").first().textContent()).toMatch(/Request failed: .*too large.*express\.json/);
    });
  });
});
