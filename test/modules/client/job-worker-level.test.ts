import { expect, it } from "vitest";
import { WorkQueue } from "../../../src/client/concurrency/index.ts";
import { startTestEtcd } from "../../../src/testing/index.ts";

it("a running worker stores level 2, which the previous release checks", async () => {
  await using etcd = await startTestEtcd();
  await using worker = new WorkQueue(etcd.client, "later").work(() => undefined);
  await worker.ready;
  const { kvs } = await etcd.client.range("holdfast/queues/later/workers/", { prefix: true });
  expect(kvs.map(({ value }) => JSON.parse(value).level)).toEqual([2]);
});
