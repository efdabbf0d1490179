/** A full prefix in a store that uses between 80 % and 90 % of its quota. */
import { expect, it } from "vitest";
import { WorkQueue } from "../../../src/client/concurrency/index.ts";
import { op } from "../../../src/client/index.ts";
import { startTestEtcd } from "../../../src/testing/index.ts";
import { eventually } from "../../support/waiting.ts";

const PERCENT = 20_000;
const config = { autopilot: false, quotaBackendBytes: 100 * PERCENT };

it.each([
  ["before", 47],
  ["after", 10],
])("runs the jobs of a large queue that was limited %s it grew", { timeout: 60_000 }, async (when, limitPercent) => {
  await using etcd = await startTestEtcd({ config });
  const { client } = etcd;
  const setLimit = (): Promise<unknown> => client.maintenance.setLimit("tenant/", { bytes: limitPercent * PERCENT });
  await client.put("other", "x".repeat(34 * PERCENT));
  if (when === "before") await setLimit();
  const queue = new WorkQueue(client.namespace("tenant/"), "mails", { onError: () => undefined });
  for (let n = 0; n < 46; n += 1) await queue.add("x".repeat(PERCENT));
  if (when === "after") await setLimit();
  let finished = 0;
  await using _worker = queue.work(() => {
    finished += 1;
  });
  await eventually("all jobs have run", () => finished === 46, 10_000);
});

it("stops a runaway with a tenth of the quota at 80 %", async () => {
  await using etcd = await startTestEtcd({ config });
  const { client, server } = etcd;
  await client.put("other", "x".repeat(40 * PERCENT));
  await client.maintenance.setLimit("a/", { bytes: 10 * PERCENT });
  await expect(async () => {
    for (let n = 0; n < 100; n += 1)
      await client
        .txn()
        .do(op.delete(`a/${n - 1}`), op.put(`a/${n}`, "x".repeat(PERCENT)))
        .commit();
  }).rejects.toMatchObject({ reason: "prefix-limit" });
  // The rejected write would have added a little more than 1 %.
  expect(server.server.state.sizeInUse / PERCENT).toSatisfy((percent: number) => percent > 78.9 && percent < 80);
});
