/**
 * `npm run bench -- calls --only 'Queue|view' --transport http`: the median time of each call of the
 * client and the recipes, in a small and a large store. A call that does not concern the other keys
 * should have a ratio near 1.
 *
 * Both members run in this process and in memory, so a time has the work of both sides and no fsync.
 * The steps alternate between the stores, so that a busy machine affects both alike.
 */
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { parseArgs } from "node:util";
import type * as Grpc from "../../../src/client/grpc/index.ts";
import type { EtcdClient } from "../../../src/client/index.ts";
import type * as Testing from "../../../src/testing/index.ts";
import { recordFigure } from "../series/figures.ts";
import { CALLS, type Call, NOT_OVER_HTTP } from "./calls.ts";
import { fill, type Library, numbered } from "./store.ts";

const { values: options } = parseArgs({
  options: {
    module: { type: "string", default: "" },
    only: { type: "string", default: "" },
    transport: { type: "string", default: "in-process,grpc,http" },
    keys: { type: "string", default: "5000,50000" },
    ms: { type: "string", default: "300" },
  },
});
const STEPS = { warmUp: 3, min: 7, max: 300 } as const;
const WORST_SHOWN = 10;

const load = <Module>(path: string): Promise<Module> => import(pathToFileURL(join(options.module, path, "index.js")).href);
const library = { ...(await load<object>("client")), ...(await load<object>("client/concurrency")) } as Library;
const [{ grpc }, { startTestEtcd }] = [await load<typeof Grpc>("client/grpc"), await load<typeof Testing>("testing")];

const TRANSPORTS: Readonly<Record<string, (etcd: Testing.TestEtcd) => EtcdClient>> = {
  "in-process": ({ server }) => library.localClient({ members: [{ name: "member", services: () => server.services }] }),
  grpc: ({ endpoints }) => library.createClient({ endpoints, transport: grpc() }),
  http: ({ endpoints }) => library.createClient({ endpoints }),
};

interface Store {
  readonly etcd: Testing.TestEtcd;
  readonly keys: number;
}

/** Returns a function that makes the call once, and returns its microseconds. */
async function prepare(call: Call, client: EtcdClient, keys: number): Promise<() => Promise<number>> {
  let us: number | undefined;
  const time = async <T>(part: () => T | Promise<T>): Promise<T> => {
    const beganMs = performance.now();
    const result = await part();
    us ??= (performance.now() - beganMs) * 1000;
    return result;
  };
  const step = await call({ library, client, time, anyKey: () => numbered("data/", Math.floor(Math.random() * keys)) });
  return async () => {
    us = undefined;
    await time(step);
    return us ?? Number.NaN;
  };
}

/** The median microseconds in each store. */
async function measure(call: Call, connect: (etcd: Testing.TestEtcd) => EtcdClient, stores: readonly Store[]): Promise<number[]> {
  const runs = [];
  for (const { etcd, keys } of stores) {
    const client = connect(etcd);
    runs.push({ client, step: await prepare(call, client, keys), times: [] as number[] });
  }
  const endMs = performance.now() + Number(options.ms);
  for (let steps = -STEPS.warmUp; steps < STEPS.min || (steps < STEPS.max && performance.now() < endMs); steps += 1)
    for (const { step, times } of runs) times.push(await step());
  for (const { client } of runs) client.close();
  // A closed client leaves its workers and locks until their leases end.
  for (const { etcd } of stores) {
    const { client } = etcd;
    for (const lease of await client.leases.list())
      if (((await client.leases.timeToLive(lease))?.grantedTtlSeconds ?? 0) <= 60) await client.leases.revoke(lease).catch(() => undefined);
  }
  return runs.map(({ times }) => times.slice(STEPS.warmUp).sort((a, b) => a - b)[(times.length - STEPS.warmUp) >> 1] as number);
}

const transports = options.transport.split(",");
const calls = Object.entries(CALLS).filter(([name]) => new RegExp(options.only).test(name));
const sizes = options.keys.split(",").map(Number);
if (calls.length === 0) throw new Error(`--only matches no call; there are: ${Object.keys(CALLS).join("; ")}`);
if (transports.some((name) => !(name in TRANSPORTS))) throw new Error(`--transport takes some of ${Object.keys(TRANSPORTS)}`);
if (sizes.length !== 2 || !sizes.every((keys) => keys > 0)) throw new Error("--keys takes two numbers, such as 5000,50000");

const stores: Store[] = [];
for (const keys of sizes) {
  const etcd = await startTestEtcd({ listen: true });
  await fill(library, etcd.client, keys);
  stores.push({ etcd, keys });
}
console.log(`Microseconds at ${sizes.join(" and ")} keys, and their ratio.\n`);
console.log(`| Call | ${transports.join(" | ")} |\n|${" --- |".repeat(transports.length + 1)}`);
const ratios: { readonly name: string; readonly ratio: number }[] = [];
for (const [name, call] of calls) {
  const cells: string[] = [];
  for (const transport of transports) {
    if (transport === "http" && NOT_OVER_HTTP.has(name)) {
      cells.push("not supported");
      continue;
    }
    const [small = 0, large = 0] = await measure(call, TRANSPORTS[transport] as (typeof TRANSPORTS)[string], stores);
    cells.push(`${Math.round(small)}, ${Math.round(large)} (${(large / small).toFixed(1)})`);
    ratios.push({ name: `${name} (${transport})`, ratio: large / small });
    for (const [at, value] of [small, large].entries())
      recordFigure({ table: "Microseconds per call", row: name, column: `${transport}, ${sizes[at]} keys`, value });
  }
  console.log(`| ${name} | ${cells.join(" | ")} |`);
}
console.log("\nThe worst ratios:");
for (const { name, ratio } of ratios.sort((a, b) => b.ratio - a.ratio).slice(0, WORST_SHOWN)) console.log(`  ${ratio.toFixed(1)}  ${name}`);
for (const { etcd } of stores) await etcd.close();
