/** A real browser shows another site, beside a member with the default settings. */
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { startTestEtcd } from "../../../src/testing/index.ts";
import { CHROMIUM } from "../../support/chromium.ts";
import { launch } from "./browser.ts";

/** Runs in the page. Returns what it could see of the key `secret`. */
const VISIT = `async (url) => {
  const post = (path, body, headers) => fetch(url + path, { method: "POST", headers, body: JSON.stringify(body) }).then((r) => r.text(), () => "");
  await post("/v3/kv/put", { key: btoa("written") });
  const read = await post("/v3/kv/range", { key: btoa("secret") });
  const shown = await post("/console/api/call/kv/range", { key: btoa("secret") }, { "content-type": "application/json", "x-holdfast-console": "1" });
  const watched = await new Promise((resolve) => {
    const socket = new WebSocket(url.replace("http", "ws") + "/v3/watch");
    socket.onopen = () => socket.send(JSON.stringify({ create_request: { key: btoa("secret"), start_revision: 1 } }));
    socket.onmessage = ({ data }) => data.includes("events") && resolve(data);
    socket.onclose = () => resolve("");
  });
  return [read, shown, watched].map((text) => text.includes(btoa("hunter2")));
}`;

test("it neither reads, writes nor watches, also under a rebound name", async ({ skip }) => {
  skip(CHROMIUM === undefined, "no chromium is on the PATH, and CHROMIUM names none");
  await using etcd = await startTestEtcd({ listen: true, config: { console: "auto" } });
  await etcd.client.put("secret", "hunter2");
  const own = etcd.endpoints[0] as string;
  const site = createServer((_, response) => response.end("another site")).listen(0, "127.0.0.1");
  await once(site, "listening");
  const browser = await launch("--host-resolver-rules=MAP rebound.test 127.0.0.1");
  onTestFinished(async () => {
    await browser.close();
    site.close();
  });
  const page = await browser.newPage();
  const visit = async (from: string, to: string): Promise<unknown> => {
    await page.goto(`${from}/version`);
    const seen = await page.evaluate<boolean[]>(`(${VISIT})(${JSON.stringify(to)})`);
    return [...seen, (await etcd.client.get("written")) !== undefined];
  };
  const rebound = own.replace("127.0.0.1", "rebound.test");
  expect(await visit(`http://127.0.0.1:${(site.address() as AddressInfo).port}`, own)).toEqual([false, false, false, false]);
  expect(await visit(rebound, rebound)).toEqual([false, false, false, false]);
  expect(await visit(own, own)).toEqual([true, true, true, true]);
});
