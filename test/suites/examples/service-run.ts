/**
 * Operates examples/service through one scenario, and fails if a job is lost or committed twice.
 *
 *     service-run SCENARIO SERVICE_FILE DIRECTORY [FIRST_PORT]
 *
 * Without a port, the replicas get host names, which needs `unshare -rnm`.
 */

import assert from "node:assert/strict";
import cluster from "node:cluster";
import { randomBytes, randomInt } from "node:crypto";
import { once } from "node:events";
import { openSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { Program } from "../../support/program.ts";
import { openUnusedConnection } from "../../support/unused-connection.ts";
import { eventually, sleep } from "../../support/waiting.ts";
import { loopbackMachines, namedMachines } from "./machines.ts";

const [scenario = "", service = "", directory = "", firstPort] = process.argv.slice(2);
const PATIENCE_MS = 180_000;
const CLUSTER_SECRET = randomBytes(32).toString("hex");
const SETTINGS = { CRON: "* * * * * *", CONSOLE_PASSWORD: "secret", LOG_LEVEL: "info" };
const machines = firstPort === undefined ? await namedMachines(directory) : loopbackMachines(Number(firstPort));
const replicas = new Map<number, { readonly child: Program; readonly url: string }>();
const accepted: string[] = [];

interface Stored {
  readonly key: string;
  readonly version: number;
}

async function call<Result>(url: string, method = "GET", body?: unknown): Promise<Result> {
  const headers = {
    "content-type": "application/json",
    "x-holdfast-console": "1",
    authorization: `Basic ${btoa(":secret")}`,
    connection: "close",
  };
  const response = await fetch(url, { method, headers, body: JSON.stringify(body) ?? null, signal: AbortSignal.timeout(20_000) });
  if (!response.ok) throw new Error(`${method} ${url}: ${response.status} ${await response.text()}`);
  return (await response.json()) as Result;
}

/** Polls slowly, because each attempt costs a replica a request. */
const until = <T>(what: string, check: () => Promise<T | false>): Promise<T> => eventually(what, () => sleep(200).then(check), PATIENCE_MS);
const urls = (): string[] => [...replicas.values()].map(({ url }) => url);
const dataOf = (at: number): string => join(directory, `data-${at}`);

async function start(at: number, settings: Readonly<Record<string, string>>): Promise<void> {
  const { command, environment, url } = await machines.boot(at);
  const env = { ...process.env, ...SETTINGS, ...environment, ...settings, CLUSTER_SECRET, DATA: dataOf(at) };
  const child = new Program([...command, process.execPath, service], { env, logFile: join(directory, `${at}.log`) });
  void child.ended.then(() => assert(replicas.get(at)?.child !== child, `replica ${at} has ended by itself`));
  replicas.set(at, { child, url });
}

async function stop(at: number, signal: "SIGTERM" | "SIGKILL"): Promise<void> {
  const child = replicas.get(at)?.child;
  assert(child !== undefined);
  replicas.delete(at);
  child.signal(signal);
  assert.deepEqual(await child.ended, signal === "SIGTERM" ? { code: 0, signal: null } : { code: null, signal });
  await machines.halt(at);
}

async function addMails(url: string): Promise<void> {
  const add = (): Promise<{ id: string }> => until("a mail is accepted", () => call(`${url}/mails`, "POST", { to: "a@example.com" }));
  accepted.push(...(await Promise.all(Array.from({ length: 10 }, add))).map(({ id }) => id));
}

/** Waits until the service works at all `urls`, and checks everything that it has done so far. */
async function check(step: string, size: number, at = urls()): Promise<void> {
  const [first = ""] = at;
  const voters = size % 2 === 0 ? size - 1 : size;
  for (const url of at) await until(`${step}: ${url} is healthy`, () => call(`${url}/holdfast/health`));
  await until(`${step}: ${voters} of ${size} members vote`, async () => {
    const { members } = await call<{ members: { isLearner?: boolean }[] }>(
      `${first}/holdfast/console/api/call/cluster/member/list`,
      "POST",
      {},
    );
    return members.length === size && members.filter(({ isLearner }) => isLearner !== true).length === voters;
  });
  for (const [formal, greeting] of [
    [false, "Hi"],
    [true, "Good day"],
  ] as const) {
    await until(`${step}: a flag is set`, () => call(`${first}/flags/formal`, "PUT", formal));
    for (const url of at)
      await until(`${step}: ${url} has the flag`, async () => (await call<{ greeting: string }>(url)).greeting === greeting);
  }
  await Promise.all(at.map(addMails));
  const sent = await until(`${step}: all mails are sent`, async () => {
    const found = await call<Stored[]>(`${first}/sent`);
    return accepted.every((id) => found.some(({ key }) => key === id)) && found;
  });
  const now = new Date().toISOString();
  const reports = await until(`${step}: there is a report for every second`, async () => {
    const found = await call<Stored[]>(`${first}/reports`);
    const past = found.filter(({ key }) => key <= now);
    return (
      found.length > past.length && past.every(({ key }, at) => Date.parse(found[at + 1]?.key ?? "") === Date.parse(key) + 1000) && found
    );
  });
  assert.deepEqual(
    [...sent, ...reports].filter(({ version }) => version !== 1),
    [],
    `${step}: committed twice`,
  );
  console.log(`${Math.round(performance.now() / 1000)} s, ${step}: ${sent.length} mails, ${reports.length} reports`);
}

async function checkRateLimit(at: readonly string[]): Promise<void> {
  const statuses: number[] = [];
  for (let count = 0; count < 8; count += 1) {
    statuses.push((await fetch(`${at[count % at.length]}/limited`, { headers: { connection: "close" } })).status);
  }
  assert.deepEqual(statuses, [200, 200, 200, 200, 200, 429, 429, 429]);
}

/** With three peers, stopped replicas keep their votes. */
async function removeUnlisted(): Promise<void> {
  const api = `${urls()[0]}/holdfast/console/api/call/cluster/member`;
  await until("the stopped replicas are removed", async () => {
    const { members } = await call<{ members: { ID: string; peerURLs: string[] }[] }>(`${api}/list`, "POST", {});
    const gone = members.filter(({ peerURLs }) => ![0, 1, 2].some((at) => peerURLs[0]?.includes(machines.peer(at))));
    for (const { ID } of gone) await call(`${api}/remove`, "POST", { ID });
    return gone.length === 0;
  });
}

/** Like a StatefulSet: stable names and volumes. */
async function withPeers(): Promise<void> {
  const three = { PEERS: [0, 1, 2].map(machines.peer).join(",") };
  await start(0, { PEERS: machines.peer(0) });
  await check("one replica", 1);
  for (const at of [1, 2]) await start(at, three);
  await check("scaled to three", 3);
  await checkRateLimit(urls());
  await openUnusedConnection(replicas.get(0)?.url ?? "");
  for (const at of [0, 1, 2]) {
    await stop(at, "SIGTERM");
    await start(at, three);
    await check(`redeployed ${at}`, 3);
  }
  await addMails(replicas.get(0)?.url ?? "");
  await stop(0, "SIGKILL");
  await check("killed the first", 3);
  rmSync(dataOf(0), { recursive: true });
  await start(0, three);
  await check("wiped the first", 3);
  for (const at of [3, 4]) await start(at, three);
  await check("scaled to five", 5);
  await Promise.all([3, 4].map((at) => stop(at, "SIGTERM")));
  await removeUnlisted();
  await check("scaled to three again", 3);
  await start(3, three);
  await check("a removed replica returned", 4);
}

/** Like a Deployment, or Compose with `--scale`: one name, and no stable address. */
async function withDns(): Promise<void> {
  const settings = { PEERS_DNS: "app" };
  for (const at of [0, 1, 2]) await start(at, settings);
  await check("three replicas", 3);
  await stop(0, "SIGKILL");
  await start(3, settings);
  await check("replaced a killed replica", 3);
  await Promise.all([1, 2, 3].map((at) => stop(at, "SIGKILL")));
  for (const at of [3, 2, 1]) await start(at, settings);
  await check("all restarted at new addresses", 3);
}

/** Destroys all processes and disks, and deploys the same settings again. `BACKUP_URL` is inherited. */
async function withDisasters(): Promise<void> {
  const all = [0, 1, 2];
  const settings = { PEERS: all.map(machines.peer).join(","), FAILOVER: "true" };
  for (const at of all) await start(at, settings);
  await check("three replicas", 3);
  for (let round = 1; round <= Number(process.env.DISASTERS ?? 1); round++) {
    const last: { id: string; atMs: number }[] = [];
    for (const endMs = performance.now() + 3000 + randomInt(500); performance.now() < endMs; await sleep(20)) {
      const { id } = await eventually("a mail is accepted", () => call<{ id: string }>(`${urls()[0]}/mails`, "POST", {}));
      last.push({ id, atMs: performance.now() });
    }
    const destroyedMs = performance.now();
    await Promise.all(all.map((at) => stop(at, "SIGKILL")));
    for (const at of all) rmSync(dataOf(at), { recursive: true });
    const claimsOf = (at: number): number => readFileSync(join(directory, `${at}.log`), "utf8").split("won the next generation").length;
    const before = all.map(claimsOf);
    for (const at of all) await start(at, settings);
    const founder = await eventually("the restore has begun", () => all.find((at) => claimsOf(at) !== before[at]), PATIENCE_MS);
    await stop(founder, "SIGKILL");
    if (round % 2 === 0) rmSync(dataOf(founder), { recursive: true });
    await start(founder, settings);
    await check(`disaster ${round}`, 3);
    await until("no job is left", async () => {
      const { waiting, active } = (await call<{ value: Record<string, number> }[]>(`${urls()[0]}/reports`)).at(-1)?.value ?? {};
      return waiting === 0 && active === 0;
    });
    const sent = new Set((await call<Stored[]>(`${urls()[0]}/sent`)).map(({ key }) => key));
    const lost = last.filter(({ id }) => !sent.has(id));
    assert.deepEqual(lost, last.slice(last.length - lost.length), "only the last writes may be lost");
    accepted.push(...last.flatMap(({ id }) => (sent.has(id) ? id : [])));
    console.log(`lost the writes of ${Math.round(destroyedMs - (lost[0]?.atMs ?? destroyedMs))} ms`);
  }
}

async function withWorkers(): Promise<void> {
  const url = `http://127.0.0.1:${firstPort}`;
  const log = openSync(join(directory, "0.log"), "a");
  cluster.setupPrimary({ exec: service, args: [], stdio: ["ignore", log, log, "ipc"] });
  const fork = (): Promise<unknown> =>
    once(cluster.fork({ ...SETTINGS, HOST: "127.0.0.1", PORT: firstPort, DATA: dataOf(0) }), "listening");
  await Promise.all([fork(), fork(), fork(), fork()]);
  await check("four workers", 1, [url]);
  await checkRateLimit([url]);
  for (const signal of ["SIGKILL", "SIGTERM", "SIGKILL"] as const) {
    await addMails(url);
    const { pid } = JSON.parse(readFileSync(join(dataOf(0), "host/host.json"), "utf8"));
    const host = Object.values(cluster.workers ?? {}).find((worker) => worker?.process.pid === pid);
    assert(host !== undefined, "no worker is the host");
    host.process.kill(signal);
    await once(host, "exit");
    await check(`${signal} for the host`, 1, [url]);
  }
}

// The test ends this process when its time is up.
process.once("SIGTERM", () => process.exit(1));
process.once("exit", () => {
  for (const worker of Object.values(cluster.workers ?? {})) worker?.process.kill("SIGKILL");
});
const run = { peers: withPeers, dns: withDns, workers: withWorkers, disasters: withDisasters }[scenario];
assert(run !== undefined, `there is no scenario ${scenario}`);
await run();
await Promise.all([...replicas.keys()].map((at) => stop(at, "SIGTERM")));
process.exit(0);
