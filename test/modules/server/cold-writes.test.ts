/** Writes that read rows, on members whose rows are only in their files. */
import { afterEach, expect, onTestFinished, test } from "vitest";
import * as api from "../../../src/api/index.ts";
import type { EtcdServer } from "../../../src/embed/start-etcd.ts";
import { get, put, startCluster, type TestCluster } from "../../support/cluster.ts";
import { compareOf, deleteOp, name, putOf, putOp, rangeOp } from "../../support/mvcc-harness.ts";

const CONFIG = { valueCacheBytes: 1, rangeCacheBytes: 1, electionTimeout: 2000 };

let cluster: TestCluster;
afterEach(() => cluster.close());

/** Counts each member's reads of rows from now on. None of them is served from the page cache. */
async function cold(): Promise<Map<EtcdServer, Record<"blocking" | "waiting" | "urgent", number>>> {
  const reads = new Map<EtcdServer, Record<"blocking" | "waiting" | "urgent", number>>();
  for (const member of cluster.members.values()) {
    await get(member, "any");
    const { backend, writer } = member.server.state;
    await writer.idle();
    const counts = { blocking: 0, waiting: 0, urgent: 0 };
    const { getSync, getQuickly, getMany } = backend;
    onTestFinished(() => void Object.assign(backend, { getSync, getQuickly, getMany }));
    backend.getQuickly = () => undefined;
    backend.getSync = (key) => {
      counts.blocking += 1;
      return getSync.call(backend, key);
    };
    backend.getMany = async (keys, isUrgent) => {
      counts.waiting += keys.length;
      if (isUrgent === true) counts.urgent += keys.length;
      await new Promise((resolve) => setImmediate(resolve));
      return getMany.call(backend, keys);
    };
    reads.set(member, counts);
  }
  return reads;
}

function txn(member: EtcdServer, request: Partial<api.TxnRequest>): Promise<api.TxnResponse> {
  return member.services.kv.txn(api.TxnRequest.create(request), {});
}

test("only the member that responds reads the rows of a response", async () => {
  cluster = await startCluster(["a", "b", "c"], CONFIG);
  const a = cluster.member("a");
  for (const key of ["x", "y", "z"]) await put(a, key, `old ${key}`);
  const reads = await cold();
  const { responses } = await txn(a, { success: [putOp("x", "new", { prevKv: true }), deleteOp("y", "", { prevKv: true }), rangeOp("z")] });
  const kvs = responses.map((one) => one.responsePut?.prevKv ?? one.responseDeleteRange?.prevKvs[0] ?? one.responseRange?.kvs[0]);
  expect(kvs.map((kv) => kv && name(kv.value))).toEqual(["old x", "old y", "old z"]);
  for (const member of reads.keys()) await get(member, "any");
  expect([...reads].map(([member, counts]) => [member === a, counts])).toEqual(
    [...reads.keys()].map((member) => [member === a, { blocking: 0, waiting: member === a ? 3 : 0, urgent: member === a ? 3 : 0 }]),
  );
});

test("a request reads no row on the event loop if an earlier one in its batch changes its branch", async () => {
  cluster = await startCluster(["a"], CONFIG);
  const a = cluster.member("a");
  for (const key of ["x", "y", "z"]) await put(a, key, `old ${key}`);
  const reads = await cold();
  const [, response] = await Promise.all([
    put(a, "flag", "set"),
    txn(a, {
      compare: [compareOf("flag", { target: api.CompareTarget.VERSION, version: 0 })],
      success: [putOp("w")],
      failure: [rangeOp("x")],
    }),
    a.services.kv.put(putOf("y", "new", { ignoreLease: true }), {}),
  ]);
  expect(response.responses[0]?.responseRange?.kvs.map(({ value }) => name(value))).toEqual(["old x"]);
  expect(reads.get(a)).toEqual({ blocking: 0, waiting: 2, urgent: 2 });
});

test("a compare of more values than a prefetch holds executes in slices, and so do its operations", async () => {
  cluster = await startCluster(["a"], CONFIG);
  const a = cluster.member("a");
  const large = "v".repeat(1 << 20);
  for (let n = 0; n < 12; n += 1) await put(a, `large/${n}`, large);
  for (const key of ["x", "y", "z"]) await put(a, key, `old ${key}`);
  const reads = await cold();
  const compare = compareOf("large/", { rangeEnd: Buffer.from("large0"), target: api.CompareTarget.VALUE, value: Buffer.from(large) });
  const { succeeded, responses } = await txn(a, {
    compare: [compare],
    success: [putOp("x", "", { ignoreValue: true }), deleteOp("y", "", { prevKv: true }), rangeOp("z")],
  });
  expect([succeeded, responses[1]?.responseDeleteRange?.prevKvs.length, responses[2]?.responseRange?.count]).toEqual([true, 1, 1]);
  expect(reads.get(a)).toEqual({ blocking: 0, waiting: 15, urgent: 2 });
  expect(await get(a, "x")).toBe("old x");
});

test("a row that was not prefetched is still served, and counted", async () => {
  cluster = await startCluster(["a"], CONFIG);
  const a = cluster.member("a");
  await put(a, "x", "old");
  await cold();
  a.server.store.prefetcher.holdNow = () => true;
  const { prevKv } = await a.services.kv.put(putOf("x", "new", { prevKv: true }), {});
  expect(prevKv && name(prevKv.value)).toBe("old");
  expect(await a.metrics.text()).toContain("\nholdfast_store_blocking_reads_total 1\n");
});

test("the metrics count cache hits and misses, and each chunk of a RangeStream", async () => {
  cluster = await startCluster(["a"], { electionTimeout: 2000, valueCacheBytes: 1 << 20 });
  const a = cluster.member("a");
  const metric = async (series: string): Promise<number> =>
    Number(
      (await a.metrics.text())
        .split("\n")
        .find((line) => line.startsWith(`${series} `))
        ?.split(" ")[1],
    );
  await put(a, "large", "v".repeat(100_000));
  for (let n = 0; n < 300; n += 1) await put(a, `small/${n % 15}`, "v");
  await cold();
  for (let n = 0; n < 3; n += 1) await get(a, "large");
  expect([await metric('holdfast_cache_misses_total{cache="value"}'), await metric('holdfast_cache_hits_total{cache="value"}')]).toEqual([
    1, 2,
  ]);
  expect(await metric('holdfast_cache_bytes{cache="value"}')).toBeGreaterThan(100_000);

  const ranges = (): Promise<number[]> =>
    Promise.all(["etcd_mvcc_range_total", 'etcd_server_range_duration_seconds_count{success="true"}'].map(metric));
  const before = await ranges();
  let chunks = 0;
  const request = api.RangeRequest.create({ key: Buffer.from("small/"), rangeEnd: Buffer.from("small0") });
  for await (const _ of a.services.kv.rangeStream(request, {})) chunks += 1;
  expect(chunks).toBe(2);
  expect(await ranges()).toEqual(before.map((count) => count + 2));
});
