import { expect, it, onTestFinished } from "vitest";
import { seededRandom } from "../../../src/base/random.ts";
import { systemClock } from "../../../src/base/system/clock.ts";
import { createClient, type EtcdClient, type WatchEvent } from "../../../src/client/index.ts";
import { COLLECTION_MUTANTS } from "../../mutants/collections.ts";
import { seeds } from "../../support/amounts.ts";
import { importFaulty } from "../../support/faulty-code.ts";
import { freePorts } from "../../support/free-ports.ts";
import { ORACLE_ETCD, ORACLE_MISSING, OracleEtcd } from "../../support/oracle-etcd.ts";
import { sleep } from "../../support/waiting.ts";
import { collections, runCollections } from "./collections.ts";
import { TRANSPORTS } from "./transports.ts";

const timeout = 300_000;

it.for(seeds(10).flatMap((seed) => TRANSPORTS.map((transport) => ({ seed, transport }))))(
  "collections equal their model under faults: seed $seed, $transport",
  { timeout },
  async ({ seed, transport }) => {
    expect(await runCollections({ seed, transport, followers: seed % 2 === 1, busyMs: 8000 })).toBeGreaterThan(20);
  },
);

it.for(COLLECTION_MUTANTS.map(({ name }) => name))("the model finds %s", { timeout }, async (name) => {
  const faulty = await importFaulty<{ runCollections: typeof runCollections }>([name], "test/suites/recipes/collections.ts");
  const search = async (): Promise<void> => {
    for (let seed = 1; seed <= 10; seed += 1)
      await faulty.runCollections({ seed, transport: "in-process", followers: false, busyMs: 4000, faults: [] });
  };
  await expect(search()).rejects.toThrow(/a page has|has duplicates|the index has the keys/);
});

it("collections equal their model on etcd", { timeout }, async ({ skip }) => {
  skip(ORACLE_ETCD === undefined, ORACLE_MISSING);
  const port = await freePorts(2);
  const etcd = await OracleEtcd.start(port);
  onTestFinished(() => etcd.stop());
  const client = (): EtcdClient => {
    const one = createClient({ endpoints: [`http://127.0.0.1:${port}`] });
    onTestFinished(() => one.close());
    return one;
  };
  const [recorder, stop] = [client(), new AbortController()];
  const history: WatchEvent[][] = [];
  const record = async (): Promise<void> => {
    for await (const { events } of recorder.watch("", { prefix: true, fromRevision: 1 }))
      for (const event of events) {
        const isNew = history.at(-1)?.[0]?.revision !== event.revision;
        if (isNew) history.push([]);
        history.at(-1)?.push(event);
        if (isNew && event.revision % 100 === 0) await recorder.compact(event.revision - 1);
        if (event.revision === 600) stop.abort();
      }
  };
  const run = { seed: 1, random: seededRandom(1), clock: systemClock(), signal: stop.signal, client, sleep, history };
  expect(await Promise.race([collections(run), record()])).toBeGreaterThan(20);
});
