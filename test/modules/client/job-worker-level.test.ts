/** A worker that is older than the previous release is reported. */
import { expect, it } from "vitest";
import { WorkQueue } from "../../../src/client/concurrency/index.ts";
import { startTestEtcd } from "../../../src/testing/index.ts";
import { eventually } from "../../support/waiting.ts";
import { warningsOf } from "./support.ts";

const USES: Record<string, (queue: WorkQueue) => Promise<unknown>> = {
  pause: (queue) => queue.pause(),
  abort: (queue) => queue.abort("a"),
  work: async (queue) => {
    await using worker = queue.work(() => undefined);
    await worker.ready;
  },
};

it.each(Object.entries(USES))("%s names a worker without a level or of level 1", async (name, use) => {
  await using etcd = await startTestEtcd();
  const warnings = warningsOf("HOLDFAST_OUTDATED_WORKER");
  const key = (level: number | undefined): string => `holdfast/queues/${name}-${level}/workers/1`;
  for (const level of [2, 3, undefined, 1]) {
    await etcd.client.put(key(level), JSON.stringify({ startedAt: 1, level }));
    await use(new WorkQueue(etcd.client, `${name}-${level}`));
  }
  await eventually("both are reported", () => warnings.length >= 2);
  expect(warnings).toEqual([undefined, 1].map((level) => expect.stringContaining(`${key(level)} is older than holdfast 0.8.0`)));
});

it("a running worker stores level 2, which the previous release checks, and reports an older worker that starts later", async () => {
  await using etcd = await startTestEtcd();
  const warnings = warningsOf("HOLDFAST_OUTDATED_WORKER");
  await using worker = new WorkQueue(etcd.client, "later").work(() => undefined);
  await worker.ready;
  const { kvs } = await etcd.client.range("holdfast/queues/later/workers/", { prefix: true });
  expect(kvs.map(({ value }) => JSON.parse(value).level)).toEqual([2]);
  await etcd.client.put("holdfast/queues/later/workers/1", '{"startedAt":1}');
  await eventually("it is reported", () => warnings.length > 0);
  expect(warnings).toEqual([expect.stringContaining("later/workers/1 is older")]);
});
