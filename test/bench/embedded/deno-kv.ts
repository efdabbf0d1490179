/**
 * An application's reads and transactions on an embedded member and on Deno KV, in interleaved runs.
 * Both sides build each key from parts, decode each value, and fsync before a commit returns.
 */
import { inFlight } from "../in-flight.ts";
import { type Comparison, compareStores, loadBuild, openKv, type Workload } from "./deno-kv-harness.ts";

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

async function openHoldfast(dist: string, dataDir: string): Promise<Store> {
  const { startEtcd, json, keyPath, op, stm } = await loadBuild(dist);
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
  const kv = await openKv<Item>(project, file);
  return {
    insert: (items) => items.reduce((atomic, item) => atomic.set(["items", item.id], item), kv.atomic()).commit(),
    get: async (id) => (await kv.get(["items", id])).value ?? undefined,
    getMany: async (ids) => (await kv.getMany(ids.map((id) => ["items", id]))).map(({ value }) => value ?? undefined),
    async page(reverse) {
      const items: Item[] = [];
      for await (const { value } of kv.list({ prefix: ["items"] }, { limit: PAGE, reverse })) items.push(value);
      return items;
    },
    async update(id) {
      for (;;) {
        const entry = await kv.get(["items", id]);
        const item = nextVersion(entry.value as Item);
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

const WORKLOADS: readonly Workload<Store>[] = [
  ["get", 1, (store) => store.get(randomId())],
  [`getMany of ${MANY} keys`, 1, (store) => store.getMany(Array.from({ length: MANY }, randomId))],
  [`oldest page of ${PAGE}`, 1, (store) => store.page(false)],
  [`newest page of ${PAGE}`, 1, (store) => store.page(true)],
  ["transaction", 1, (store) => store.update(randomId())],
  [`transaction x${CALLERS}`, CALLERS, (store) => store.update(randomId())],
];

export function compareWithDenoKv(comparison: Comparison): Promise<void> {
  return compareStores(comparison, {
    table: "Calls per second",
    rival: "Deno KV",
    openHoldfast,
    openDenoKv,
    fillAndCheck,
    workloads: WORKLOADS,
  });
}
