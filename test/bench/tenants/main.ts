/**
 * `npm run bench -- tenants [--against ETCD] [--baseline DIR] [--only txns,large] [--places single]`:
 * a quiet tenant beside a neighbour with root's certificate, which runs at the lowest CPU priority.
 *
 * `--fsync-ms 1,15,1` gives the fsyncs each of these times while a load lasts, and measures each
 * phase. With `--alone` the tenant makes no calls, which shows the neighbour's full rate.
 */
import { fork } from "node:child_process";
import { on } from "node:events";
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
import { ModelledDisk } from "./modelled-disk.ts";
import { TENANT_PREFIX, Tenant } from "./tenant.ts";

/** The size of the cluster, and whether the tenant uses the leader. The neighbour always does. */
const PLACES = {
  single: { size: 1, sharesMember: true },
  same: { size: 3, sharesMember: true },
  apart: { size: 3, sharesMember: false },
} as const;
type Place = keyof typeof PLACES;

const OPTIONS = {
  ...SHARED_OPTIONS,
  places: { type: "string" },
  seconds: { type: "string", default: "8" },
  "fsync-ms": { type: "string" },
  alone: { type: "boolean" },
} as const;
const { values } = parseArgs({ options: OPTIONS });
const { kinds, loads, places, seconds, fsyncTimes } = orExit(() => ({
  kinds: chosenServers(values),
  loads: chosenRows(values.only, Object.keys(LOADS)) as readonly Load[],
  places: chosenRows(values.places, Object.keys(PLACES)) as readonly Place[],
  seconds: positive(values, "seconds"),
  fsyncTimes: chosenFsyncTimes(),
}));

function chosenFsyncTimes(): number[] | undefined {
  const times = values["fsync-ms"]?.split(",").map((ms) => positive({ "fsync-ms": ms }, "fsync-ms"));
  if (times !== undefined && values.against !== undefined) throw new Error("--fsync-ms has no effect on etcd; leave out --against");
  return times;
}

/** Yields the neighbour's result for each phase, and the tenant's sorted latencies meanwhile. */
async function* runNeighbour(order: NeighbourOrder, tenant: Tenant): AsyncGenerator<NeighbourResult & { ms: number[] }> {
  const timeout = order.phases * (1000 * order.seconds + 120_000);
  using child = fork(fileURLToPath(new URL("neighbour.ts", import.meta.url)), [], { timeout });
  child.send(order);
  let measuring: Promise<number[]> = Promise.resolve([]);
  let done = new AbortController();
  let results = 0;
  for await (const [message] of on(child, "message", { close: ["close"] }) as AsyncIterable<[NeighbourResult | "measuring"]>) {
    done.abort();
    done = new AbortController();
    if (message !== "measuring") {
      results += 1;
      yield { ...message, ms: (await measuring).sort((a, b) => a - b) };
    } else if (values.alone !== true) measuring = tenant.latencies(done.signal);
  }
  done.abort();
  if (results < order.phases) throw new Error(`the neighbour that ${LOADS[order.load]} ended without a result`);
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

function report(kind: ServerKind, row: string, { ms, perSecond, failed }: NeighbourResult & { ms: number[] }): void {
  const latencies = {
    "Median, ms": ms[ms.length >> 1] as number,
    "p99, ms": ms[Math.floor(0.99 * ms.length)] as number,
    "Slowest, ms": ms.at(-1) as number,
  };
  const figures = {
    ...(ms.length > 0 && latencies),
    "The neighbour's calls per second": perSecond,
    "The neighbour's failed calls": failed,
  };
  console.log(`${kind.name}, ${row}: ${Object.values(figures).map((value) => value.toFixed(1))}`);
  for (const [table, value] of Object.entries(figures)) recordFigure({ table, row, column: kind.name, value });
}

async function measure(kind: ServerKind, place: Place): Promise<void> {
  const { size, sharesMember } = PLACES[place];
  using disk = fsyncTimes === undefined ? undefined : new ModelledDisk();
  const enterPhase = (phase: number): void => disk?.setFsyncMs(fsyncTimes?.[phase % fsyncTimes.length] as number);
  enterPhase(0);
  await using cluster = new Target(
    disk?.usedBy(kind) ?? kind,
    size,
    await freePorts(6),
    ["--quota-backend-bytes", String(64 * 2 ** 30)],
    true,
  );
  await cluster.startAll();
  const leader = await cluster.leader();
  const credentialsOf = (commonName: string): Credentials => {
    const { authority } = cluster;
    if (authority === undefined) throw new Error("the cluster has no CA");
    const { cert, key } = authority.issue({ commonName });
    return { ca: authority.ca, cert, key };
  };
  const neighbour = { url: leader.spec.clientUrl, credentials: credentialsOf("root"), seconds, phases: fsyncTimes?.length ?? 1 };
  await enableAuthentication(neighbour.url, neighbour.credentials);
  const home = sharesMember ? leader : (cluster.list.find((member) => member !== leader) as Member);
  using tenant = new Tenant(home.spec.clientUrl, credentialsOf("tenant"));
  await tenant.warmUp();
  for (const load of loads) {
    let phase = 0;
    for await (const result of runNeighbour({ ...neighbour, load }, tenant)) {
      const fsyncs = fsyncTimes === undefined ? "" : `, phase ${phase + 1} with fsyncs of ${fsyncTimes[phase]} ms`;
      report(kind, `${place}: the neighbour ${LOADS[load]}${fsyncs}`, result);
      enterPhase(++phase);
    }
    await sleep(500);
  }
}

for (const place of places) for (const kind of kinds) await measure(kind, place);
