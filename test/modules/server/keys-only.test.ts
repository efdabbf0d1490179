/** Keys-only reads return leases, on a member with its real lessor and saved index. */
import { expect, onTestFinished, test } from "vitest";
import * as api from "../../../src/api/index.ts";
import { plain, startCluster, text } from "../../support/cluster.ts";
import { deleteOp, putOf, putOp, rangeOf, rangeOp } from "../../support/mvcc-harness.ts";

const leasesOf = (response: api.RangeResponse | undefined): string[] => (response?.kvs ?? []).map((kv) => `${plain(kv.key)} ${kv.lease}`);

test("a keys-only read returns the lease that each key had at its revision", async () => {
  const cluster = await startCluster(["a"]);
  onTestFinished(() => cluster.close());
  const services = () => cluster.member("a").services;
  for (const id of [7n, -8n]) await services().lease.leaseGrant(api.LeaseGrantRequest.create({ id, ttl: 1000 }), {});
  await services().kv.put(putOf("k1", "v", { lease: 7n }), {});
  await services().kv.put(putOf("k2", "v", { lease: 7n }), {});
  await services().kv.put(putOf("k3", "v", { lease: -8n }), {});
  const revision = (await services().kv.put(putOf("k4", "v"), {})).header?.revision ?? 0;
  const before = ["k1 7", "k2 7", "k3 -8", "k4 0"];
  const after = ["k1 0", "k3 -8", "k4 7"];

  const success = [
    ...[putOp("k1"), deleteOp("k2"), putOp("k4", "", { lease: 7n })],
    ...[rangeOp("k", "l", { keysOnly: true }), rangeOp("k", "l", { keysOnly: true, revision })],
  ];
  const { responses } = await services().kv.txn(api.TxnRequest.create({ success }), {});
  expect(responses.slice(3).map(({ responseRange }) => leasesOf(responseRange))).toEqual([after, before]);

  const expectLeases = async (): Promise<void> => {
    for (const [at, expected] of [[0, after] as const, [revision, before] as const]) {
      const request = rangeOf("k", "l", { keysOnly: true, revision: at });
      expect(leasesOf(await services().kv.range(request, {}))).toEqual(expected);
      expect(leasesOf(await services().kv.range({ ...request, key: text("k1"), rangeEnd: text("") }, {}))).toEqual(expected.slice(0, 1));
      const streamed: string[] = [];
      for await (const { rangeResponse } of services().kv.rangeStream(request, {})) streamed.push(...leasesOf(rangeResponse));
      expect(streamed).toEqual(expected);
    }
  };
  await expectLeases();
  await cluster.stop("a");
  await (await cluster.start("a")).ready;
  await expectLeases();
});
