/**
 * An application's reads and transactions on an embedded member and on Deno KV, in interleaved runs.
 * Both sides build each key from parts, decode each value, and fsync before a commit returns.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { createRequire } from "node:module";
import { join, resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { inFlight } from "../in-flight.ts";
import { recordFigure } from "../series/figures.ts";

const KEYS = 50_000;
const FILL_BATCH = 100;
/** The most that Deno KV's `getMany` accepts. */
const MANY = 10;
const PAGE = 20;
const CALLERS = 64;

interface Item {
  readonly id: number;
  readonly version: number;
  readonly text: string;
}

interface Store {
  insert(items: readonly Item[]): Promise<unknown>;
  get(id: number): Promise<Item | undefined>;
  getMany(ids: readonly number[]): Promise<(Item | undefined)[]>;
  page(descending: boolean): Promise<Item[]>;
  /** Reads an item, and commits its next version with an audit entry unless it has changed. */
  update(id: number): Promise<unknown>;
  close(): Promise<void> | void;
}

/** The part of `@deno/kv` that is used. It is not a dependency, so it has no types here. */
interface DenoKv {
  get(key: DenoKey): Promise<DenoEntry>;
  getMany(keys: readonly DenoKey[]): Promise<DenoEntry[]>;
  list(selector: { prefix: DenoKey }, options: { limit: number; reverse: boolean }): AsyncIterable<DenoEntry>;
  atomic(): DenoAtomic;
  close(): void;
}
interface DenoAtomic {
  check(entry: DenoEntry): DenoAtomic;
  set(key: DenoKey, value: Item): DenoAtomic;
  commit(): Promise<{ readonly ok: boolean }>;
}
interface DenoEntry {
  readonly value: Item;
}
type DenoKey = readonly (string | number)[];

async function openHoldfast(dist: string, dataDir: string): Promise<Store> {
  const load = (path: string): Promise<unknown> => import(pathToFileURL(join(dist, path)).href);
  const { startEtcd, json, keyPath, op } = (await load("index.js")) as typeof import("../../../src/index.ts");
  const { stm } = (await load("client/concurrency/index.js")) as typeof import("../../../src/client/concurrency/index.ts");
  const server = await startEtcd({ dataDir, listenClientUrls: [], listenPeerUrls: [] });
  await server.ready;
  const client = server.client.withValues(json<Item>());
  return {
    insert: (items) =>
      client
        .txn()
        .do(...items.map((item) => op.put(keyPath("items", item.id), item)))
        .commit(),
    get: async (id) => (await client.get(keyPath("items", id)))?.value,
    getMany: async (ids) => (await client.getMany(ids.map((id) => keyPath("items", id)))).map((kv) => kv?.value),
    page: async (descending) => (await client.page(keyPath.prefix("items"), { limit: PAGE, descending })).kvs.map(({ value }) => value),
    update: (id) =>
      stm(client, async (tx) => {
        const item = nextVersion((await tx.get(keyPath("items", id))) as Item);
        tx.put(keyPath("items", id), item);
        tx.put(keyPath("audit", id, item.version), item);
      }),
    close: () => server.close(),
  };
}

async function openDenoKv(project: string, file: string): Promise<Store> {
  const { openKv } = createRequire(resolve(project, "package.json"))("@deno/kv") as { openKv(path: string): Promise<DenoKv> };
  const kv = await openKv(file);
  return {
    insert: (items) => items.reduce((atomic, item) => atomic.set(["items", item.id], item), kv.atomic()).commit(),
    get: async (id) => (await kv.get(["items", id])).value,
    getMany: async (ids) => (await kv.getMany(ids.map((id) => ["items", id]))).map(({ value }) => value),
    async page(reverse) {
      const items: Item[] = [];
      for await (const { value } of kv.list({ prefix: ["items"] }, { limit: PAGE, reverse })) items.push(value);
      return items;
    },
    async update(id) {
      for (;;) {
        const entry = await kv.get(["items", id]);
        const item = nextVersion(entry.value);
        const { ok } = await kv.atomic().check(entry).set(["items", id], item).set(["audit", id, item.version], item).commit();
        if (ok) return;
      }
    },
    close: () => kv.close(),
  };
}

const nextVersion = (item: Item): Item => ({ ...item, version: item.version + 1 });
const randomId = (): number => Math.floor(Math.random() * KEYS);
const idsFrom = (first: number, length: number, step = 1): number[] => Array.from({ length }, (_, n) => first + n * step);

async function expectIds(read: Promise<readonly (Item | undefined)[]>, ids: readonly number[]): Promise<void> {
  const found = (await read).map((item) => item?.id);
  if (found.join() !== ids.join()) throw new Error(`read the items ${found.join()} instead of ${ids.join()}`);
}

async function fillAndCheck(store: Store): Promise<void> {
  await inFlight(KEYS / FILL_BATCH, 8, async (n) => {
    await store.insert(idsFrom(n * FILL_BATCH, FILL_BATCH).map((id) => ({ id, version: 1, text: "v".repeat(200) })));
  });
  await expectIds(store.getMany(idsFrom(7, MANY)), idsFrom(7, MANY));
  await expectIds(store.page(false), idsFrom(0, PAGE));
  await expectIds(store.page(true), idsFrom(KEYS - 1, PAGE, -1));
  await Promise.all([store.update(0), store.update(0)]);
  if ((await store.get(0))?.version !== 3) throw new Error("one of two concurrent updates was lost");
}

const WORKLOADS: readonly (readonly [name: string, callers: number, call: (store: Store) => Promise<unknown>])[] = [
  ["get", 1, (store) => store.get(randomId())],
  [`getMany of ${MANY} keys`, 1, (store) => store.getMany(Array.from({ length: MANY }, randomId))],
  [`oldest page of ${PAGE}`, 1, (store) => store.page(false)],
  [`newest page of ${PAGE}`, 1, (store) => store.page(true)],
  ["transaction", 1, (store) => store.update(randomId())],
  [`transaction x${CALLERS}`, CALLERS, (store) => store.update(randomId())],
];

async function callsPerSecond(callers: number, durationMs: number, call: () => Promise<unknown>): Promise<number> {
  let calls = 0;
  const began = performance.now();
  await inFlight(callers, callers, async () => {
    for (; performance.now() < began + durationMs; calls += 1) await call();
  });
  return (calls * 1000) / (performance.now() - began);
}

export interface Comparison {
  /** holdfast's build. */
  readonly dist: string;
  /** A project with `@deno/kv` installed. */
  readonly project: string;
  readonly directory: string;
  readonly rounds: number;
  readonly durationMs: number;
}

export async function compareWithDenoKv({ dist, project, directory, rounds, durationMs }: Comparison): Promise<void> {
  const data = mkdtempSync(join(directory, "holdfast-bench-"));
  const stores: Store[] = [];
  try {
    stores.push(await openDenoKv(project, join(data, "deno.db")));
    stores.unshift(await openHoldfast(dist, join(data, "holdfast")));
    for (const store of stores) {
      await fillAndCheck(store);
      for (const [, callers, call] of WORKLOADS) await callsPerSecond(callers, durationMs / 2, () => call(store));
    }
    for (let round = 1; round <= rounds; round += 1) {
      console.log(`-- round ${round} of ${rounds}`);
      for (const [row, callers, call] of WORKLOADS) {
        const rates: number[] = [];
        for (const store of stores) rates.push(await callsPerSecond(callers, durationMs, () => call(store)));
        const [ours = 0, theirs = 0] = rates;
        for (const [column, value] of Object.entries({ holdfast: ours, "Deno KV": theirs, Ratio: ours / theirs }))
          recordFigure({ table: "Calls per second", row, column, value });
        console.log(`${row}: holdfast ${ours.toFixed(0)}/s, Deno KV ${theirs.toFixed(0)}/s, ratio ${(ours / theirs).toFixed(2)}`);
      }
    }
  } finally {
    for (const store of stores) await store.close();
    rmSync(data, { recursive: true, force: true });
  }
}
