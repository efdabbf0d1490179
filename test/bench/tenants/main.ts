/**
 * `npm run bench -- tenants [--against ETCD] [--baseline DIR] [--only txns,large] [--places single]`:
 * a quiet tenant beside a neighbour with root's certificate, which runs at the lowest CPU priority.
 */
import { fork } from "node:child_process";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { grpc } from "../../../src/client/grpc/index.ts";
import { createClient } from "../../../src/client/index.ts";
import { freePorts } from "../../support/free-ports.ts";
import type { Member } from "../../support/process-cluster.ts";
import type { Credentials } from "../../support/requests.ts";
import type { ServerKind } from "../../support/server-process.ts";
import { sleep } from "../../support/waiting.ts";
import { chosenRows, chosenServers, orExit, positive, SHARED_OPTIONS } from "../large/arguments.ts";
import { Target } from "../run/targets.ts";
import { recordFigure } from "../series/figures.ts";
import { LOADS, type Load, type NeighbourOrder, type NeighbourResult } from "./loads.ts";
import { TENANT_PREFIX, Tenant } from "./tenant.ts";

/** The size of the cluster, and whether the tenant uses the leader. The neighbour always does. */
const PLACES = {
  single: { size: 1, sharesMember: true },
  same: { size: 3, sharesMember: true },
  apart: { size: 3, sharesMember: false },
} as const;
type Place = keyof typeof PLACES;

const OPTIONS = { ...SHARED_OPTIONS, places: { type: "string" }, seconds: { type: "string", default: "8" } } as const;
const { values } = parseArgs({ options: OPTIONS });
const { kinds, loads, places, seconds } = orExit(() => ({
  kinds: chosenServers(values),
  loads: chosenRows(values.only, Object.keys(LOADS)) as readonly Load[],
  places: chosenRows(values.places, Object.keys(PLACES)) as readonly Place[],
  seconds: positive(values, "seconds"),
}));

function runNeighbour(order: NeighbourOrder, onMeasuring: () => void): Promise<NeighbourResult> {
  const child = fork(fileURLToPath(new URL("neighbour.ts", import.meta.url)), [], { timeout: 1000 * order.seconds + 120_000 });
  child.send(order);
  return new Promise((resolve, reject) => {
    child.on("message", (message: NeighbourResult | "measuring") => (message === "measuring" ? onMeasuring() : resolve(message)));
    child.once("close", () => reject(new Error(`the neighbour that ${LOADS[order.load]} ended without a result`)));
  });
}

async function enableAuthentication(url: string, tls: Credentials): Promise<void> {
  await using client = createClient({ endpoints: [url], transport: grpc(), tls });
  for (const name of ["root", "tenant"]) {
    await client.auth.addRole(name);
    await client.auth.addUser(name, undefined);
    await client.auth.grantRole(name, name);
  }
  await client.auth.grantPermission("tenant", { type: "READWRITE", key: TENANT_PREFIX, prefix: true });
  await client.auth.enable();
}

async function measure(kind: ServerKind, place: Place): Promise<void> {
  const { size, sharesMember } = PLACES[place];
  await using cluster = new Target(kind, size, await freePorts(6), ["--quota-backend-bytes", String(64 * 2 ** 30)], true);
  await cluster.startAll();
  const leader = await cluster.leader();
  const credentialsOf = (commonName: string): Credentials => {
    const { authority } = cluster;
    if (authority === undefined) throw new Error("the cluster has no CA");
    const { cert, key } = authority.issue({ commonName });
    return { ca: authority.ca, cert, key };
  };
  const neighbour = { url: leader.spec.clientUrl, credentials: credentialsOf("root"), seconds };
  await enableAuthentication(neighbour.url, neighbour.credentials);
  const home = sharesMember ? leader : (cluster.list.find((member) => member !== leader) as Member);
  using tenant = new Tenant(home.spec.clientUrl, credentialsOf("tenant"));
  await tenant.warmUp();
  for (const load of loads) {
    let measuring: Promise<number[]> = Promise.resolve([]);
    const done = new AbortController();
    const { perSecond, failed } = await runNeighbour({ ...neighbour, load }, () => {
      measuring = tenant.latencies(done.signal);
    }).finally(() => done.abort());
    const ms = (await measuring).sort((a, b) => a - b);
    const figures = {
      "Median, ms": ms[ms.length >> 1] as number,
      "p99, ms": ms[Math.floor(0.99 * ms.length)] as number,
      "Slowest, ms": ms.at(-1) as number,
      "The neighbour's calls per second": perSecond,
      "The neighbour's failed calls": failed,
    };
    const row = `${place}: the neighbour ${LOADS[load]}`;
    console.log(`${kind.name}, ${row}: ${Object.values(figures).map((value) => value.toFixed(1))}`);
    for (const [table, value] of Object.entries(figures)) recordFigure({ table, row, column: kind.name, value });
    await sleep(500);
  }
}

for (const place of places) for (const kind of kinds) await measure(kind, place);
