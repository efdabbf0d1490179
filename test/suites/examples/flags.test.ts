/** Three replicas of examples/flags as real processes. Consecutive requests go to different ones. */

import { type ChildProcess, spawn } from "node:child_process";
import { randomBytes, randomUUID } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { afterAll, beforeAll, expect, it } from "vitest";
import { Collection, type RecordChange } from "../../../src/client/concurrency/index.ts";
import { attach, json } from "../../../src/index.ts";
import { prepareBuild, ROOT } from "../../support/built.ts";
import { freePorts } from "../../support/free-ports.ts";
import { holdfastutl } from "../../support/operator.ts";
import { eventually } from "../../support/waiting.ts";

interface Flag {
  readonly name: string;
  readonly team: string;
  readonly version: number;
}
interface List<Item> {
  readonly items: Item[];
  readonly next?: string;
  readonly previous?: string;
  readonly revision: number;
}

const WAIT_MS = 120_000;
const REPLICAS = [0, 1, 2];

const root = mkdtempSync(join(tmpdir(), "holdfast-flags-"));
const secret = randomBytes(32).toString("base64");
const replicas: ChildProcess[] = [];
const announced = new Set<string>();
let serving = REPLICAS;
let firstPort: number;
let requests = 0;
let cookie = "";

const urlOf = (replica: number): string => `http://127.0.0.1:${firstPort + 3 + replica}`;
const namesOf = ({ items }: List<Flag>): string[] => items.map(({ name }) => name);

async function start(replica: number): Promise<void> {
  const peers = REPLICAS.map((one) => `127.0.0.1:${firstPort + one}`);
  const cluster = { PEERS: peers.join(), ADDRESS: peers[replica], CLUSTER_SECRET: secret, DATA: join(root, `${replica}`) };
  const env = { ...cluster, HOST: "127.0.0.1", PORT: new URL(urlOf(replica)).port };
  const child = spawn(process.execPath, ["examples/flags/flags.js"], { cwd: ROOT, env, stdio: ["ignore", "pipe", "ignore"] });
  replicas[replica] = child;
  createInterface(child.stdout).on("line", (line) => announced.add(line));
  await eventually(`replica ${replica} serves`, async () => (await fetch(`${urlOf(replica)}/flags`)).status === 401, WAIT_MS);
}

/** Retries after 503, as a load balancer would. */
async function call(method: string, path: string, body?: unknown, session = cookie): Promise<Response> {
  const headers = { "content-type": "application/json", cookie: session };
  const request = { method, headers, body: typeof body === "string" ? body : (JSON.stringify(body) ?? null) };
  for (;;) {
    const response = await fetch(urlOf(serving[requests++ % serving.length] as number) + path, request);
    if (response.status !== 503) return response;
  }
}

async function save(name: string, team: string, enabled = true): Promise<void> {
  expect((await call("PUT", `/flags/${name}`, { team, enabled })).status).toBe(200);
}

async function list<Item = Flag>(path: string): Promise<List<Item>> {
  return (await (await call("GET", path)).json()) as List<Item>;
}

/** Collects the events of a stream in the background. `ended` rejects if the connection breaks. */
async function listen(replica: number, after: number, lastEventId?: string) {
  const headers = { cookie, ...(lastEventId === undefined ? {} : { "last-event-id": lastEventId }) };
  const { body } = await fetch(`${urlOf(replica)}/events?after=${after}`, { headers });
  let text = "";
  const read = async (): Promise<void> => {
    for await (const chunk of body?.pipeThrough(new TextDecoderStream()) ?? []) text += chunk;
  };
  const events = (): RegExpMatchArray[] => [...text.matchAll(/^id: (\d+)\ndata: (.*)\n\n/gm)];
  return {
    ended: read(),
    lastId: () => events().at(-1)?.[1],
    changes: () => events().flatMap(([, , data = ""]) => (JSON.parse(data) as RecordChange<Flag>[]).map(({ type, id }) => `${type} ${id}`)),
  };
}

async function stop(replica: number): Promise<void> {
  serving = serving.filter((one) => one !== replica);
  const child = replicas[replica] as ChildProcess;
  child.kill("SIGTERM");
  expect(await once(child, "close")).toEqual([0, null]);
}

beforeAll(async () => {
  prepareBuild();
  firstPort = await freePorts(6);
  await holdfastutl(["init", "--data-dir", join(root, "0")]);
  await Promise.all(REPLICAS.map(start));
  cookie = (await call("POST", "/sessions", { user: "ada" })).headers.get("set-cookie")?.split(";")[0] ?? "";
}, 300_000);

afterAll(async () => {
  await Promise.all(replicas.filter((child) => child.kill("SIGKILL")).map((child) => once(child, "close")));
  rmSync(root, { recursive: true, force: true });
});

it("commits a flag with its index, its audit entry and its job, despite concurrent changes", { timeout: WAIT_MS }, async () => {
  const teams = Array.from({ length: 12 }, (_, n) => `team${n}`);
  await Promise.all(teams.map((team) => save("contested", team)));
  const { items } = await list<{ user: string; flag: Flag }>("/flags/contested/audit");
  expect(items.map(({ user, flag }) => [user, flag.version])).toEqual(teams.map((_, n) => ["ada", 12 - n]));
  const indexed = await Promise.all(teams.map((team) => list(`/teams/${team}/flags`)));
  expect(indexed.flatMap((page) => page.items)).toEqual([items[0]?.flag]);
  const isAnnounced = (): boolean => items.every(({ flag }) => announced.has(`ada saved version ${flag.version} of contested`));
  await eventually("every change is announced", isAnnounced, WAIT_MS);
});

it("continues a list on another replica, in both directions", { timeout: WAIT_MS }, async () => {
  await Promise.all([...["a", "b", "c", "d", "e"].map((name) => save(name, "web")), save("f", "web2")]);
  const read = (cursor = ""): Promise<List<Flag>> => list(`/teams/web/flags?limit=2&cursor=${cursor}`);
  const first = await read();
  const second = await read(first.next);
  const third = await read(second.next);
  expect([first, second, third, await read(third.previous)].map(namesOf)).toEqual([["a", "b"], ["c", "d"], ["e"], ["c", "d"]]);
  expect([first.previous, third.next]).toEqual([undefined, undefined]);
});

it.each<[string, string, unknown?]>([
  ["GET", "/flags?cursor=nonsense"],
  ["GET", "/flags?cursor=a&cursor=b"],
  ["GET", "/flags?limit=0"],
  ["GET", "/flags?limit=101"],
  ["GET", "/flags/%ff/audit"],
  ["GET", "/events?after=-1"],
  ["PUT", "/flags/a"],
  ["PUT", "/flags/a", "{"],
  ["PUT", "/flags/a", { team: "web", enabled: "yes" }],
  ["POST", "/sessions", { user: 7 }],
])("responds to %s %s %j with 400", async (method, path, body) => {
  expect((await call(method, path, body)).status).toBe(400);
});

it("rejects an unknown session", async () => {
  expect((await call("PUT", "/flags/a", { team: "web", enabled: false }, `session=${randomUUID()}`)).status).toBe(401);
});

it("ends a stream on SIGTERM, and resumes it on another replica without a gap", { timeout: WAIT_MS }, async () => {
  const { revision } = await list("/flags");
  await save("before", "live");
  const first = await listen(0, revision);
  await save("during", "live");
  await eventually("the stream has both changes", () => first.changes().length === 2, WAIT_MS);
  await Promise.all([stop(0), first.ended]);
  await save("missed", "live");
  const second = await listen(1, revision, first.lastId());
  const dataDir = join(root, "1");
  await using script = await attach({ dataDir });
  await new Collection(script, "flags", { codec: json<Flag>(), id: ({ name }) => name }).delete("before");
  await eventually("the stream has the last change", () => second.changes().length === 2, WAIT_MS);
  expect([...first.changes(), ...second.changes()]).toEqual(["enter before", "enter during", "enter missed", "leave before"]);
  await Promise.all([stop(1), second.ended]);
});
