/** Three replicas of examples/webhooks as real processes, with a receiver that fails on demand. */

import { type ChildProcess, spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { afterAll, beforeAll, expect, it } from "vitest";
import { ConsolePage, launch } from "../../modules/console/browser.ts";
import { prepareBuild, ROOT } from "../../support/built.ts";
import { CHROMIUM } from "../../support/chromium.ts";
import { freePorts } from "../../support/free-ports.ts";
import { holdfastutl } from "../../support/operator.ts";
import { openUnusedConnection } from "../../support/unused-connection.ts";
import { eventually } from "../../support/waiting.ts";

const WAIT_MS = 120_000;
const REPLICAS = [0, 1, 2];
const TRACE = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";

const root = mkdtempSync(join(tmpdir(), "holdfast-webhooks-"));
const secret = randomBytes(32).toString("base64");
const replicas: ChildProcess[] = [];
let firstPort: number;

/** The numbers of the events that the receiver has accepted, by customer, without retries. */
const delivered = new Map<string, number[]>();
let statusFor: (customer: string, event: number) => number;
const receiver = createServer(async (request, response) => {
  const customer = request.url?.slice(1) ?? "";
  const { event } = (await json(request).catch(() => ({}))) as { event?: number };
  if (event === undefined) return;
  const status = statusFor(customer, event);
  const accepted = delivered.get(customer) ?? [];
  if (status === 200 && accepted.at(-1) !== event) delivered.set(customer, [...accepted, event]);
  response.writeHead(status).end();
});

const urlOf = (replica: number): string => `http://127.0.0.1:${firstPort + 3 + replica}`;
const upTo = (count: number): number[] => Array.from({ length: count }, (_, at) => at + 1);

async function start(replica: number): Promise<void> {
  const peers = REPLICAS.map((one) => `127.0.0.1:${firstPort + one}`);
  const cluster = { PEERS: peers.join(), ADDRESS: peers[replica], CLUSTER_SECRET: secret, DATA: join(root, `${replica}`) };
  const service = { HOST: "127.0.0.1", PORT: new URL(urlOf(replica)).port, WEBHOOK_URL: `http://127.0.0.1:${firstPort + 6}` };
  const env = { ...cluster, ...service, CONSOLE_PASSWORD: "pw" };
  replicas[replica] = spawn(process.execPath, ["examples/webhooks/webhooks.js"], { cwd: ROOT, env, stdio: "ignore" });
  await eventually(`replica ${replica} serves`, async () => (await fetch(`${urlOf(replica)}/holdfast/console/`)).status === 401, WAIT_MS);
}

/** Tries one replica after another, as a load balancer's client would. */
async function send(customer: string, event: number): Promise<void> {
  const request = { method: "PUT", headers: { "content-type": "application/json", traceparent: TRACE }, body: JSON.stringify({ event }) };
  let tries = event;
  const isAccepted = async (): Promise<boolean> =>
    (await fetch(`${urlOf(tries++ % REPLICAS.length)}/customers/${customer}/events/${event}`, request)).status === 202;
  await eventually(`event ${event} of ${customer} is accepted`, isAccepted, WAIT_MS);
}

function untilDelivered(customer: string, last: number): Promise<unknown> {
  return eventually(`${customer} has received event ${last}`, () => delivered.get(customer)?.includes(last) === true, WAIT_MS);
}

beforeAll(async () => {
  prepareBuild();
  firstPort = await freePorts(7);
  await once(receiver.listen(firstPort + 6, "127.0.0.1"), "listening");
  await holdfastutl(["init", "--data-dir", join(root, "0")]);
  await Promise.all(REPLICAS.map(start));
}, 300_000);

afterAll(async () => {
  await Promise.all(replicas.filter((child) => child.kill("SIGKILL")).map((child) => once(child, "close")));
  receiver.close().closeAllConnections();
  rmSync(root, { recursive: true, force: true });
});

it("delivers each customer's events in order, despite errors, rate limits and a restart", { timeout: 300_000 }, async () => {
  const customers = upTo(5).map((n) => `shop-${n}`);
  const failed = new Set<string>();
  statusFor = (customer, event) => {
    if (event % 7 !== 0 || failed.has(`${customer} ${event}`)) return 200;
    failed.add(`${customer} ${event}`);
    return event % 2 === 0 ? 429 : 503;
  };
  const sending = customers.map(async (customer) => {
    for (const event of upTo(30)) await send(customer, event);
  });
  await untilDelivered("shop-1", 7);
  const [first] = replicas as [ChildProcess];
  await openUnusedConnection(urlOf(0));
  first.kill("SIGTERM");
  expect(await once(first, "close")).toEqual([0, null]);
  await Promise.all([start(0), ...sending]);
  for (const customer of customers) await untilDelivered(customer, 30);
  expect(customers.map((customer) => delivered.get(customer))).toEqual(customers.map(() => upTo(30)));
});

it("lets an operator find one customer's blocked job in the console, and retry it", { timeout: 300_000 }, async ({ skip }) => {
  skip(CHROMIUM === undefined, "no chromium is on the PATH, and CHROMIUM names none");
  const broken = new Set(["acme", "globex"]);
  statusFor = (customer, event) => (broken.has(customer) && event > 1 ? 404 : 200);
  for (const event of upTo(5)) for (const customer of ["acme", "globex", "initech"]) await send(customer, event);
  await untilDelivered("initech", 5);

  await using browser = await launch();
  const operate = async (view: ConsolePage): Promise<void> => {
    const { page } = view;
    await page.getByRole("link", { name: "Blocked keys of webhooks: 2" }).click();
    await view.sees(page.getByRole("listitem").filter({ hasText: "globex.2" }).getByText("blocks 3 later jobs"));
    await page.getByRole("searchbox").fill("acme");
    await view.press("Enter");
    await view.sees("4 jobs found.");
    expect(await page.locator(".job-id").allInnerTexts()).toEqual(["acme.2", "acme.3", "acme.4", "acme.5"]);
    await page.getByRole("link", { name: "acme.2" }).click();
    const job = page.getByRole("region", { name: "Job acme.2" });
    for (const text of ["Dead, blocks 3 later jobs", "404 Not Found", "Created", TRACE, '"event": 2']) await view.sees(job.getByText(text));
    await view.button("Editing locked");
    if (process.env.SCREENSHOT !== undefined) await page.screenshot({ path: process.env.SCREENSHOT });
    expect([await view.violations(), delivered.get("acme")]).toEqual([[], [1]]);

    broken.delete("acme");
    await job.getByRole("button", { name: "Retry acme.2" }).click();
    await page.getByRole("dialog").getByRole("button", { name: "Retry" }).click();
    await view.sees(page.getByRole("link", { name: "Blocked keys 1" }));
    await view.sees("No job found.");
  };
  await ConsolePage.use(browser, `${urlOf(1)}/holdfast/console/#/jobs/`, operate, { httpCredentials: { username: "", password: "pw" } });
  await untilDelivered("acme", 5);
  expect([delivered.get("acme"), delivered.get("globex")]).toEqual([upTo(5), [1]]);
});
