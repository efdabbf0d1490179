/** `cancelKey` and `list({ key })` read only what concerns their key, and miss no job. */
import { describe, expect, it } from "vitest";
import { NonRetryableError, WorkQueue } from "../../../src/client/concurrency/index.ts";
import { createClient, type EtcdClient } from "../../../src/client/index.ts";
import { startTestEtcd } from "../../../src/testing/index.ts";
import { listed, quiet, simulated } from "./job-support.ts";
import { faultyMembers } from "./support.ts";

const DAY_MS = 86_400_000;

const remind = (queue: WorkQueue, count: number): Promise<unknown> =>
  Promise.all(Array.from({ length: count }, (_, n) => queue.add("", { id: `job ${n}`, key: `user ${n}`, delayMs: DAY_MS })));

const idsOf = async (queue: WorkQueue, key: string): Promise<string[]> => (await listed(queue, { key })).map(({ id }) => id);

/** Counts the key-values that the client's range requests return. */
function countReads(client: EtcdClient): { keys: number } {
  const read = { keys: 0 };
  const unary = client.caller.unary.bind(client.caller);
  client.caller.unary = async (...call) => {
    const response = await unary(...call);
    read.keys += (response as { kvs?: unknown[] }).kvs?.length ?? 0;
    return response;
  };
  return read;
}

describe("the jobs of one key", { timeout: 60_000 }, () => {
  it.each(["delayed", "dead", "unsorted"])("are found without reading the %s jobs of other keys again", (state) =>
    simulated(async (run) => {
      const producer = new WorkQueue(run.client(), "q", quiet);
      const options = { delayMs: state === "delayed" ? DAY_MS : 0, ordered: state === "unsorted" };
      await Promise.all(Array.from({ length: 1000 }, (_, n) => producer.add("", { key: `user ${n}`, ...options })));
      if (state === "dead") producer.work(() => Promise.reject(new NonRetryableError("down")), { concurrency: 100 });
      await run.sleep(2000);
      const client = run.client();
      const queue = new WorkQueue(client, "q");
      expect(await queue.cancelKey("user 0")).toBe(1);
      const read = countReads(client);
      await producer.add("", { key: "user 1", delayMs: DAY_MS });
      const [jobs, ...cancelled] = await Promise.all([idsOf(queue, "user 1"), queue.cancelKey("user 2"), queue.cancelKey("user 3")]);
      expect([jobs.length, cancelled]).toEqual([2, [1, 1]]);
      expect(read.keys).toBeLessThan(200);
    }),
  );

  it("are those of the whole list, while another object adds, moves and deletes jobs", () =>
    simulated(async (run) => {
      const { random } = run;
      const client = run.client();
      const [queue, other] = [new WorkQueue(client, "q"), new WorkQueue(run.client(), "q", { ...quiet, attempts: 2, backoffMs: 300 })];
      other.work(() => Promise.reject(new Error("down")), { concurrency: 50 });
      const keyOf = (): string => `k${random.below(40)}`;
      const ids: string[] = [];
      for (let step = 0; step < 25; step += 1) {
        await other.resume();
        const add = () => other.add("", { key: keyOf(), ...(random.below(9) === 0 ? { ordered: true } : { delayMs: random.below(8000) }) });
        ids.push(...(await Promise.all(Array.from({ length: random.below(60) }, add))));
        for (const id of ids.filter(() => random.below(50) === 0)) await other.reschedule(id, { delayMs: random.below(8000) });
        await other.cancelKey(keyOf());
        await run.sleep(100);
        await other.pause();
        await run.sleep(50);
        if (step % 10 === 9) await client.compact(await client.revision());
        const all = await listed(other);
        for (const key of Array.from({ length: 8 }, keyOf))
          expect((await idsOf(queue, key)).sort()).toEqual(all.flatMap((job) => (job.key === key ? job.id : [])).sort());
      }
    }));

  it("are found among more new jobs than one read returns", () =>
    simulated(async (run) => {
      const queue = new WorkQueue(run.client(), "q");
      await queue.add("", { key: "first", delayMs: DAY_MS });
      expect(await idsOf(queue, "user 2099")).toEqual([]);
      await remind(queue, 2100);
      expect(await idsOf(queue, "user 2099")).toEqual(["job 2099"]);
    }));

  it.each(["a lower revision", "a revision bump"])("are found in a store that is restored with %s", async (kind) => {
    await using before = await startTestEtcd();
    await using restored = await startTestEtcd();
    await remind(new WorkQueue(restored.client, "q"), 2);
    await remind(new WorkQueue(before.client, "q"), 1);
    for (const value of "abc") await before.client.put("other", value);
    let serving = before;
    const transport = faultyMembers([{ name: "m", services: () => serving.server.services }], {});
    await using client = createClient({ endpoints: ["m"], transport });
    const queue = new WorkQueue(client, "q");
    expect(await idsOf(queue, "user 1")).toEqual([]);
    if (kind === "a revision bump") {
      for (const value of "abcdef") await restored.client.put("other", value);
      await restored.client.compact(await restored.client.revision());
    }
    serving = restored;
    expect(await idsOf(queue, "user 1")).toEqual(["job 1"]);
  });
});
