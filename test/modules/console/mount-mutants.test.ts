/** The mounted console's guards against other origins and leaked cookies, each with its mutant. */
import { once } from "node:events";
import { createServer, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";
import { expect, it, onTestFinished } from "vitest";
import { consoleHandler } from "../../../src/mount/index.ts";
import { startCluster } from "../../support/cluster.ts";
import { importFaulty } from "../../support/faulty-code.ts";

type Handler = typeof consoleHandler;

async function handlerWith(mutant: string): Promise<Handler> {
  return (await importFaulty<{ consoleHandler: Handler }>([mutant], "src/mount/index.ts")).consoleHandler;
}

async function listen(listener: RequestListener): Promise<string> {
  const server = createServer(listener).listen(0, "127.0.0.1");
  onTestFinished(() => void server.close().closeAllConnections());
  await once(server, "listening");
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Returns the URL of the console's API. It forwards to a server that echoes the request's headers. */
async function mount(handler: Handler): Promise<string> {
  const cluster = await startCluster(["a"]);
  onTestFinished(() => cluster.close());
  const url = await listen(({ headers }, response) => response.end(JSON.stringify(headers)));
  return `${await listen(handler(cluster.member("a").client, { authorize: () => true, url }))}/holdfast/console/api`;
}

async function forwardedCookie(handler: Handler): Promise<string | undefined> {
  const response = await fetch(`${await mount(handler)}/about`, { headers: { cookie: "session=secret", "x-holdfast-console": "1" } });
  const received = (await response.json()) as Record<string, string>;
  expect(received["x-holdfast-console"]).toBe("1");
  return received.cookie;
}

it("the app's cookies do not reach the member", async () => {
  expect(await forwardedCookie(consoleHandler)).toBeUndefined();
  expect(await forwardedCookie(await handlerWith("mount-forwards-cookies"))).toBe("session=secret");
});

/** The statuses of an announcement from another origin, and of that origin's next call. */
async function statusesOfOtherOrigin(handler: Handler): Promise<number[]> {
  const api = await mount(handler);
  const origin = "http://other.test";
  const statuses: number[] = [];
  for (const path of ["origin", "about"]) {
    const response = await fetch(`${api}/${path}`, { headers: { origin, "x-holdfast-console": origin } });
    await response.text();
    statuses.push(response.status);
  }
  return statuses;
}

it("a page of another origin cannot announce itself as the console's own page", async () => {
  expect(await statusesOfOtherOrigin(consoleHandler)).toEqual([403, 403]);
  expect(await statusesOfOtherOrigin(await handlerWith("mount-trusts-any-announcement"))).toEqual([200, 200]);
});
