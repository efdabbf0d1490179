import { expect, it, onTestFinished } from "vitest";
import { seededRandom } from "../../../src/base/random.ts";
import { systemClock } from "../../../src/base/system/clock.ts";
import type * as Concurrency from "../../../src/client/concurrency/index.ts";
import type * as Client from "../../../src/client/index.ts";
import { createClient, type EtcdClient, localClient, type WatchEvent } from "../../../src/client/index.ts";
import { startEtcd } from "../../../src/index.ts";
import { COLLECTION_MUTANTS } from "../../mutants/collections.ts";
import { RELEASED_CHECKOUT, RELEASED_MISSING, releasedEntry } from "../../released/checkout.ts";
import { IS_FULL, seeds } from "../../support/amounts.ts";
import { importFaulty } from "../../support/faulty-code.ts";
import { freePorts } from "../../support/free-ports.ts";
import { ORACLE_ETCD, ORACLE_MISSING, OracleEtcd } from "../../support/oracle-etcd.ts";
import { sleep } from "../../support/waiting.ts";
import { COLLECTIONS, collections, type OpenOld, runCollections } from "./collections.ts";
import type { Item } from "./collections-model.ts";
import { TRANSPORTS } from "./transports.ts";

const timeout = 300_000;

it.for(seeds(10).flatMap((seed) => TRANSPORTS.map((transport) => ({ seed, transport }))))(
  "collections equal their model under faults: seed $seed, $transport",
  { timeout },
  async ({ seed, transport }) => {
    expect(await runCollections({ seed, transport, followers: seed % 2 === 1, busyMs: 8000 })).toBeGreaterThan(20);
  },
);

/** A seed takes about 15 s, so only the release check hunts all mutants. */
const HUNTED = COLLECTION_MUTANTS.slice(0, IS_FULL ? undefined : 4).map(({ name }) => name);

it.for(HUNTED)("the model finds %s", { timeout }, async (name) => {
  const faulty = await importFaulty<{ runCollections: typeof runCollections }>([name], "test/suites/recipes/collections.ts");
  const search = async (): Promise<void> => {
    for (let seed = 1; seed <= 10; seed += 1)
      await faulty.runCollections({ seed, transport: "in-process", followers: false, busyMs: 4000, faults: [] });
  };
  await expect(search()).rejects.toThrow(
    /a page has|a live list|a count is wrong|an iteration has|has stored a duplicate|the index has the keys|IndexMismatchError|a wrong selection|UndecodableError|shares a lease|a read has written/,
  );
});

/** Runs the model in real time, until the store has reached a revision. */
async function runOn(connect: (name: string) => EtcdClient, openOld?: OpenOld): Promise<number> {
  const client = (name = "root"): EtcdClient => {
    const one = connect(name);
    onTestFinished(() => one.close());
    return one;
  };
  const [recorder, stop] = [client(), new AbortController()];
  const history: WatchEvent[][] = [];
  const record = async (): Promise<never> => {
    for await (const { events } of recorder.watch("", { prefix: true, fromRevision: 1 }))
      for (const event of events) {
        const isNew = history.at(-1)?.[0]?.revision !== event.revision;
        if (isNew) history.push([]);
        history.at(-1)?.push(event);
        if (isNew && event.revision % 100 === 0) await recorder.compact(event.revision - 1);
        if (event.revision === 1000) stop.abort();
      }
    throw new Error("the watch has ended");
  };
  const run = { seed: 1, random: seededRandom(1), clock: systemClock(), signal: stop.signal, client, sleep, history };
  return Promise.race([collections(run, openOld), record()]);
}

it("collections equal their model with a role for each", { timeout }, async () => {
  const server = await startEtcd({ inMemory: true, listenClientUrls: [], listenPeerUrls: [], bcryptCost: 4 });
  onTestFinished(() => server.close());
  await server.ready;
  const { auth } = server.client;
  for (const name of [...COLLECTIONS, "root"]) {
    await auth.addRole(name);
    await auth.grantPermission(name, { type: "READWRITE", key: `${name}/`, prefix: true });
    await auth.addUser(name, "secret");
    await auth.grantRole(name, name);
  }
  await auth.enable();
  const members = [{ name: "a", services: () => server.services }];
  const login = (name: string): EtcdClient =>
    localClient({ members, credentials: { username: name.split(" ")[0] as string, password: "secret" } });
  expect(await runOn(login)).toBeGreaterThan(20);
});

it("collections equal their model beside the client of the previous release", { timeout }, async ({ skip }) => {
  const checkout = RELEASED_CHECKOUT ?? skip(RELEASED_MISSING);
  const endpoints = [`http://127.0.0.1:${await freePorts(1)}`];
  await using server = await startEtcd({ inMemory: true, listenClientUrls: endpoints, listenPeerUrls: [] });
  await server.ready;
  const released = await releasedEntry<typeof Client>(checkout, "client/index.js");
  const { Collection } = await releasedEntry<typeof Concurrency>(checkout, "client/concurrency/index.js");
  await using old = released.createClient({ endpoints });
  const openOld: OpenOld = (name, isUnique) => {
    const indexes = isUnique ? { name: { unique: true, key: (item: Item) => item.name } } : {};
    const items = new Collection(old, name, { codec: released.json<Item>(), id: ({ id }) => id, indexes: indexes as never });
    return { put: (item) => items.put(item), update: async (id, change) => void (await items.update(id, change)) };
  };
  expect(await runOn(() => localClient({ members: [{ name: "a", services: () => server.services }] }), openOld)).toBeGreaterThan(20);
});

it("collections equal their model on etcd", { timeout }, async ({ skip }) => {
  skip(ORACLE_ETCD === undefined, ORACLE_MISSING);
  const port = await freePorts(2);
  const etcd = await OracleEtcd.start(port);
  onTestFinished(() => etcd.stop());
  expect(await runOn(() => createClient({ endpoints: [`http://127.0.0.1:${port}`] }))).toBeGreaterThan(20);
});
