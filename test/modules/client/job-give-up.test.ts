/** `onGiveUp` is called at least once, and its `finish` commits at most once. */
import { describe, expect, it, vi } from "vitest";
import {
  type GiveUpContext,
  NonRetryableError,
  schedule,
  WorkQueue,
  type WorkQueueOptions,
} from "../../../src/client/concurrency/index.ts";
import { type EtcdClient, json, op } from "../../../src/client/index.ts";
import { ownedAs } from "../../../src/layouts/undo-rule.ts";
import { startTestEtcd } from "../../../src/testing/index.ts";
import { eventually } from "../../support/waiting.ts";
import { hang, obey, quiet, simulated } from "./job-support.ts";
import { faultyClient } from "./support.ts";

const OPTIONS = { ...quiet, ttlSeconds: 2 };
const NOTICES = "holdfast/queues/q/given-up/";
const decline = (): Promise<never> => Promise.reject(new NonRetryableError("declined"));
const release = ({ id, finish }: GiveUpContext): Promise<void> => finish(op.put(`released/${id}`, ""));
const work = (client: EtcdClient, onGiveUp: ((job: GiveUpContext) => unknown) | undefined) =>
  new WorkQueue(client, "q", { ...OPTIONS, onGiveUp }).work(decline);
const crashIn = (client: EtcdClient) => new Promise((resolve) => work(client, () => resolve(client.close())));
const stateOf = async (client: EtcdClient) => ({
  releases: (await client.get("released/a"))?.version ?? 0,
  notices: await client.count(NOTICES, { prefix: true }),
});

describe.each([{}, { key: "k" }, { key: "k", ordered: true }])("after a crash in onGiveUp of a job with %o", (kind) => {
  it.each(["runs", "starts later"])("a worker that %s receives the job", (when) =>
    simulated(async (run) => {
      const client = run.client();
      await new WorkQueue(client, "q").add("", { id: "a", ...kind });
      await crashIn(run.client());
      if (when !== "runs") await run.sleep(4000);
      const onGiveUp = vi.fn(release);
      for (const one of [client, run.client()]) work(one, onGiveUp);
      await run.sleep(4000);
      const job = { id: "a", key: kind.key, reason: "non-retryable", attempts: 1, error: "NonRetryableError: declined" };
      expect([onGiveUp.mock.calls, await stateOf(client)]).toEqual([[[job]], { releases: 1, notices: 0 }]);
    }),
  );
});

it("a call that always ends its process does not use up the calls of other jobs", () =>
  simulated(async (run) => {
    const client = run.client();
    for (const id of ["a", "b", "c"]) await new WorkQueue(client, "q").add("", { id });
    for (let crashes = 0; crashes < 13; crashes += 1) {
      const doomed = run.client();
      const onGiveUp = (job: GiveUpContext) => (job.id === "b" ? doomed.close() : run.sleep(100).then(() => release(job)));
      new WorkQueue(doomed, "q", { ...OPTIONS, onGiveUp }).work(decline, { concurrency: 3 });
      await run.sleep(4000);
    }
    const { keys } = await client.keys("released/", { prefix: true });
    expect([keys.map(({ key }) => key), await client.count(NOTICES, { prefix: true })]).toEqual([["released/a", "released/c"], 0]);
  }));

it("repeats onGiveUp of a scheduled run after a crash", () =>
  simulated(async (run) => {
    const doomed = run.client();
    const first = await new Promise((resolve) =>
      schedule(doomed, "s", "* * * * * *", decline, { ...OPTIONS, onGiveUp: ({ id }) => resolve([doomed.close(), id][1]) }),
    );
    const client = run.client();
    schedule(client, "s", "* * * * * *", () => undefined, { ...OPTIONS, onGiveUp: release });
    await run.sleep(4000);
    expect((await client.get(`released/${first}`))?.version).toBe(1);
  }));

it("keeps the call for a worker with onGiveUp, even if the dead job is discarded", () =>
  simulated(async (run) => {
    const client = run.client();
    const queue = new WorkQueue(client, "q");
    await queue.add("", { id: "a" });
    await crashIn(run.client());
    work(client, undefined);
    await queue.discard("a");
    await run.sleep(4000);
    expect(await stateOf(client)).toEqual({ releases: 0, notices: 1 });
    work(client, release);
    await run.sleep(500);
    expect(await stateOf(client)).toEqual({ releases: 1, notices: 0 });
  }));

it("aborts the signal of a call that outlasts close, and rejects its finish", () =>
  simulated(async (run) => {
    const client = run.client();
    await new WorkQueue(client, "q").add("", { id: "a" });
    let late: unknown;
    const worker = work(client, async (job) => {
      await obey(job).catch(() => run.sleep(1000));
      late = await release(job).catch((error: unknown) => error);
    });
    await run.sleep(500);
    work(run.client(), release);
    await worker.close({ graceMs: 100 });
    await run.sleep(2000);
    expect([late, await stateOf(client)]).toMatchObject([{ name: "JobLostError" }, { releases: 1, notices: 0 }]);
  }));

it("lets a call commit during close, and does not hold up other jobs", () =>
  simulated(async (run) => {
    const client = run.client();
    const queue = new WorkQueue(client, "q");
    for (const id of "ab") await queue.add("", { id });
    const worker = work(client, async ({ id, finishWith }) => {
      await run.sleep(1000);
      await finishWith((tx) => tx.put(`released/${id}`, ""));
    });
    await run.sleep(500);
    await worker.close();
    expect([await stateOf(client), (await queue.counts()).dead]).toEqual([{ releases: 1, notices: 0 }, 2]);
  }));

it.each([
  [2, { releases: 1, notices: 0 }, 1],
  [10, { releases: 0, notices: 0 }, 2],
])("retries an onGiveUp that throws %i times, up to its limit", (failures, expected, warnings) =>
  simulated(async (run) => {
    using warned = vi.spyOn(process, "emitWarning").mockReturnValue();
    const client = run.client();
    await new WorkQueue(client, "q").add("", { id: "a" });
    let calls = 0;
    const onGiveUp = (job: GiveUpContext) => (calls++ < failures ? decline() : release(job));
    new WorkQueue(client, "q", { ...quiet, backoffMs: 10, onGiveUp }).work(decline);
    await run.sleep(8000);
    expect([await stateOf(client), warned.mock.calls.length]).toEqual([expected, warnings]);
  }),
);

it("drops a call that has crashed eleven processes", () =>
  simulated(async (run) => {
    using warned = vi.spyOn(process, "emitWarning").mockReturnValue();
    const client = run.client();
    await new WorkQueue(client, "q").add("", { id: "a" });
    for (let crashes = 0; crashes < 11; crashes += 1) await crashIn(run.client());
    work(client, hang);
    await run.sleep(4000);
    expect(await stateOf(client)).toEqual({ releases: 0, notices: 0 });
    expect(warned.mock.calls.map(([text]) => text)).toEqual([expect.stringContaining("was interrupted 11 times")]);
  }));

it("lets onGiveUp read and discard the dead job, with the client's codec", () =>
  simulated(async (run) => {
    const client = run.client().withValues(json<{ seat: number }>());
    const untyped: WorkQueueOptions = OPTIONS;
    const queue = new WorkQueue(client, "q", untyped);
    await queue.add({ seat: 7 }, { id: "a" });
    new WorkQueue(client, "q", {
      ...OPTIONS,
      onGiveUp: ({ id, finishWith }) =>
        finishWith(async (tx) => {
          tx.put("free", (await queue.in(tx).get(id))?.value ?? { seat: 0 });
          await queue.in(tx).cancel(id);
        }),
    }).work(decline);
    await run.sleep(500);
    expect([(await client.get("free"))?.value, await queue.get("a")]).toEqual([{ seat: 7 }, undefined]);
  }));

it("leaves notices out of a restore, so that no finish commits twice", () => {
  expect(ownedAs(`app/${NOTICES}1f/7/a`, 0n)).toBe("ownership");
});

it("commits once if the responses to the give-up and to finish are lost", async () => {
  await using etcd = await startTestEtcd();
  let losses = 0;
  await using client = faultyClient(etcd, { loseAnswer: (path) => path.endsWith("/Txn") && losses-- > 0 });
  let isFinished = false;
  const onGiveUp = vi.fn(async (job: GiveUpContext) => {
    losses = 1;
    await release(job);
    isFinished = true;
  });
  const queue = new WorkQueue(client, "q", { ...quiet, onGiveUp });
  await queue.add("", { id: "a" });
  await using _worker = queue.work(() => {
    losses = 1;
    return decline();
  });
  await eventually("finish has resolved", () => isFinished);
  expect([onGiveUp.mock.calls.length, await stateOf(etcd.client)]).toEqual([1, { releases: 1, notices: 0 }]);
});
