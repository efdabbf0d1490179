import { describe, expect, it } from "vitest";
import { type ScheduleOptions, schedule } from "../../../src/client/concurrency/index.ts";
import type { EtcdClient } from "../../../src/client/index.ts";
import { standardCron, Timetable } from "../../../src/client/schedules/timetable.ts";
import { type FaultRun, faultRun, startTestEtcd } from "../../../src/testing/index.ts";
import { skewed } from "../../support/skewed-client.ts";

function times(cron: string, timeZone: string, from: string, count: number): string[] {
  const timetable = new Timetable(cron, timeZone);
  let ms = Date.parse(from);
  return Array.from({ length: count }, () => {
    ms = timetable.after(ms) as number;
    return new Date(ms).toISOString().slice(5, 16);
  });
}

describe("a timetable", () => {
  it("runs a fixed time once on the days when the clocks change", () => {
    expect(times("30 2 * * *", "Europe/Berlin", "2026-03-28T00:00Z", 3)).toEqual(["03-28T01:30", "03-29T01:00", "03-30T00:30"]);
    expect(times("30 2,14 * * *", "Europe/Berlin", "2026-10-24T23:00Z", 3)).toEqual(["10-25T00:30", "10-25T13:30", "10-26T01:30"]);
  });

  it("keeps an interval through the repeated hour", () => {
    expect(times("30 * * * *", "America/New_York", "2026-11-01T05:00Z", 3)).toEqual(["11-01T05:30", "11-01T06:30", "11-01T07:30"]);
  });

  it.each([
    ["0/5 * * * *", "*/5 * * * *"],
    ["7/20,1 2/6 1/10 * *", "7-59/20,1 2-23/6 1-31/10 * *"],
    ["3/10 0/5 * * 2/3 1/2", "3-59/10 */5 * * 2-12/3 1-6/2"],
    ["10-40/5  * * * *", "10-40/5  * * * *"],
  ])("reads %s as %s", (typed, standard) => {
    expect(new Timetable(standardCron(typed), "UTC").cron).toBe(standard);
  });

  it("finds the last time of a gap", () => {
    for (const cron of ["* * * * * *", "*/7 * * * *", "30 2 * * *", "0 0 29 2 *"]) {
      const timetable = new Timetable(cron, "Europe/Berlin");
      const first = timetable.after(Date.parse("2020-01-01T00:00Z")) as number;
      for (const nowMs of [first, first + 999, Date.parse("2026-10-25T01:10:00.500Z")]) {
        const latest = timetable.latest(first, nowMs);
        expect([latest <= nowMs, timetable.after(latest - 1), (timetable.after(latest) as number) > nowMs]).toEqual([true, latest, true]);
      }
    }
  });
});

/** Runs `body` in simulated time, starting 100 ms after a multiple of ten seconds. */
async function simulated<T>(body: (run: FaultRun, second: (date: Date) => number) => Promise<T>): Promise<T> {
  const result = await faultRun({
    seed: 1,
    members: 1,
    faults: [],
    settleMs: 600_000,
    body: async (run) => {
      await run.sleep(10_100 - (run.clock.wallMs() % 10_000));
      const startMs = run.clock.wallMs();
      return body(run, (date) => Math.round((date.getTime() - startMs) / 1000));
    },
  });
  return result.value;
}

const MONTH_MS = 30 * 86_400_000;

const EVERY_10_S = "*/10 * * * * *";

describe("a schedule", { timeout: 90_000 }, () => {
  it("runs each time once, in one of the processes, and continues when that process dies", async () => {
    const seen = await simulated(async (run, second) => {
      const seen: string[] = [];
      for (const client of [run.client(), run.client(), run.client()])
        schedule(client, "s", EVERY_10_S, ({ scheduledAt, attempt }) => {
          seen.push(`${second(scheduledAt)} #${attempt}${attempt === 1 ? ` at ${second(new Date(Date.now()))}` : ""}`);
          if (second(scheduledAt) === 20 && attempt === 1) client.close();
        });
      await run.sleep(45_000);
      return seen;
    });
    expect(seen.sort()).toEqual(["10 #1 at 10", "20 #1 at 20", "20 #2", "30 #1 at 30", "40 #1 at 40"]);
  });

  it.each<[ScheduleOptions, number[]]>([
    [{ missed: "all" }, [10, 20, 30, 40, 50]],
    [{ missed: "all", overlap: "skip" }, [10, 20, 30, 40, 50]],
    [{}, [10, 40, 50]],
    [{ missed: "skip" }, [10, 40, 50]],
    [{ missed: "skip", graceMs: 2000 }, [10, 50]],
  ])("after downtime with %o runs %o", async (options, expected) => {
    const seen = await simulated(async (run, second) => {
      const seen: number[] = [];
      const start = () => schedule(run.client(), "s", EVERY_10_S, ({ scheduledAt }) => seen.push(second(scheduledAt)), options);
      const before = start();
      await run.sleep(15_000);
      await before.close();
      await run.sleep(30_000);
      start();
      await run.sleep(10_000);
      return seen;
    });
    expect(seen).toEqual(expected);
  });

  it.each<[ScheduleOptions, string[]]>([
    [{}, ["10 at 10", "20 at 20", "30 at 30", "40 at 40"]],
    [{ overlap: "skip" }, ["10 at 10", "40 at 40"]],
    [{ overlap: "wait" }, ["10 at 10", "30 at 35", "40 at 40"]],
    [{ overlap: "wait", missed: "all" }, ["10 at 10", "20 at 35", "30 at 35", "40 at 40"]],
  ])("during a long run with %o runs %o", async (options, expected) => {
    const seen = await simulated(async (run, second) => {
      const seen: string[] = [];
      const handler = async ({ scheduledAt }: { scheduledAt: Date }): Promise<void> => {
        seen.push(`${second(scheduledAt)} at ${second(new Date(Date.now()))}`);
        if (second(scheduledAt) === 10) await run.sleep(25_000);
      };
      for (const client of [run.client(), run.client()]) schedule(client, "s", EVERY_10_S, handler, options);
      await run.sleep(45_000);
      return seen;
    });
    expect(seen).toEqual(expected);
  });

  it("follows the definition of the process that started last, without catching up on it", async () => {
    const seen = await simulated(async (run, second) => {
      const seen: number[] = [];
      const start = (cron: string) => schedule(run.client(), "s", cron, (one) => seen.push(second(one.scheduledAt)), { missed: "all" });
      start(EVERY_10_S);
      await run.sleep(17_000);
      start("5-55/10 * * * * *");
      await run.sleep(20_000);
      return seen;
    });
    expect(seen).toEqual([10, 25, 35]);
  });

  it("keeps a new definition when old code restarts, and drops it when the new code is gone", async () => {
    const seen = await simulated(async (run, second) => {
      const seen: number[] = [];
      const start = (cron: string) => schedule(run.client(), "s", cron, (one) => seen.push(second(one.scheduledAt)));
      const old = start(EVERY_10_S);
      await run.sleep(12_000);
      const canary = start("5/10 * * * * *");
      await run.sleep(5000);
      await old.close();
      start(EVERY_10_S);
      await run.sleep(10_000);
      await canary.close();
      await run.sleep(15_000);
      return seen;
    });
    expect(seen).toEqual([10, 15, 25, 30, 40]);
  });

  it.each([
    [25_000, [10, 40, 50, 60, 70, 80]],
    [500_000, [10, 80]],
  ])("starts no run beside a handler that ignores its timeout for %i ms, until it counts as hung", async (ms, expected) => {
    await simulated(async (run, second) => {
      const [seen, errors] = [[] as number[], [] as string[]];
      const onError = (error: unknown) => errors.push(`${(error as Error).name} at ${second(new Date())}`);
      const handler = () => seen.push(second(new Date())) === 1 && run.sleep(ms);
      for (const _ of "ab") schedule(run.client(), "s", EVERY_10_S, handler, { overlap: "skip", timeoutMs: 1000, attempts: 1, onError });
      await run.sleep(85_000);
      expect([seen, errors]).toEqual([expected, ["TimeoutError at 11"]]);
    });
  });

  it.each<[string, ScheduleOptions, number, (ms: number) => number]>([
    ["a second process is a month ahead", { missed: "all" }, 1, () => MONTH_MS],
    ["a second process is a month behind", {}, 1, () => -MONTH_MS],
    ["the only clock is a month ahead for a moment", { missed: "all" }, 0, (ms) => (ms > 19_000 && ms < 22_000 ? MONTH_MS : 0)],
  ])("runs each time once if %s", async (_, options, others, offsetAt) => {
    await simulated(async (run, second) => {
      const [seen, startedMs] = [[] as number[], Date.now()];
      const start = (client: EtcdClient) =>
        schedule(client, "s", EVERY_10_S, (one) => seen.push(second(one.scheduledAt)), { ...options, onError: () => undefined });
      if (others > 0) await start(run.client()).ready;
      start(skewed(run.client(), () => offsetAt(Date.now() - startedMs)));
      await run.sleep(55_000);
      expect(seen).toEqual([10, 20, 30, 40, 50]);
    });
  });

  it("starts no further runs because the oldest process's clock is behind", async () => {
    await simulated(async (run, second) => {
      const seen: number[] = [];
      const start = (client: EtcdClient) =>
        schedule(client, "s", EVERY_10_S, (one) => seen.push(second(one.scheduledAt)), { onError: () => undefined });
      const first = start(run.client());
      await first.ready;
      for (const offsetMs of [-MONTH_MS, 0]) await start(skewed(run.client(), () => offsetMs)).ready;
      await first.close();
      await run.sleep(45_000);
      expect(seen).toEqual([10, 20, 30, 40]);
    });
  });

  it("continues after a wrong clock has moved it ahead, reports that, and repeats no run", async () => {
    await simulated(async (run, second) => {
      const [seen, errors] = [[] as number[], [] as string[]];
      const options = { overlap: "skip", onError: (error: unknown) => errors.push((error as Error).name) } as const;
      for (const [offsetMs, forMs] of [
        [0, 15_000],
        [80_000, 2000],
        [0, 88_000],
        [-80_000, 20_000],
      ] as const) {
        const task = schedule(
          skewed(run.client(), () => offsetMs),
          "s",
          EVERY_10_S,
          (one) => seen.push(second(one.scheduledAt)),
          options,
        );
        await run.sleep(forMs);
        await task.close();
      }
      expect(seen).toEqual([10, 90, 20, 30, 40, 50, 60, 70, 80, 100]);
      expect(errors).toEqual(["ScheduleClockError", "ScheduleClockError"]);
    });
  });

  it("retries a failed run, reports its last outcomes and keeps nothing else", async () => {
    await simulated(async (run, second) => {
      const client = run.client();
      const handler = ({ scheduledAt }: { scheduledAt: Date }): void => {
        if (second(scheduledAt) === 10) throw new Error("no disk");
      };
      const task = schedule(client, "s", EVERY_10_S, handler, { attempts: 2, onError: () => undefined });
      await run.sleep(25_000);
      await task.close();
      const { next, runs, lastSuccess, lastFailure } = await task.status();
      expect([second(next!), runs, second(lastSuccess!.scheduledAt), second(lastFailure!.finishedAt)]).toEqual([30, 2, 20, 11]);
      expect(lastFailure).toMatchObject({ attempts: 2, error: "Error: no disk" });
      const { keys } = await client.namespace("holdfast/schedules/s/").keys("", { prefix: true });
      expect(keys.map(({ key }) => key)).toEqual(["failures", "last-failure", "last-success", "state"]);
    });
  });

  it("rejects invalid arguments before it sends anything", async () => {
    await using etcd = await startTestEtcd();
    const start = (cron: string, options?: object) => () => schedule(etcd.client, "s", cron, () => undefined, options);
    expect(start("61 * * * *")).toThrow('the cron expression "61 * * * *" is invalid');
    expect(start("0 0 31 2 *")).toThrow("never matches");
    expect(start("* * * * *", { timeZone: "Mars/Olympus" })).toThrow("use an IANA name");
    expect(start("* * * * *", { timezone: "UTC" })).toThrow("did you mean timeZone?");
    expect(start("* * * * *", { missed: true })).toThrow('missed must be one of "latest", "all", "skip"');
    for (const cron of ["0 12 * * ? *", "0 12 ? * MON *", "0/5 * ? * * *", "0 12 1 * ? 2030"]) expect(start(cron)).toThrow("drop the year");
    for (const cron of ["0 0 12 ? * 2", "0 0 12 ? * 2-6 *", "0 0 12 ? * 6#3", "0 0 12 ? * 6L"]) expect(start(cron)).toThrow("such as MON");
    expect(await etcd.client.leases.list()).toEqual([]);
  });

  it("accepts a question mark that has one meaning", async () => {
    await using etcd = await startTestEtcd();
    for (const cron of ["0 0 12 * * ?", "0 0 12 ? * MON-FRI", "0 0 12 ? * FRI#3", "0 0 12 ? * 0-4", "0 0 12 * * ? *", "0 12 ? * 2"])
      await schedule(etcd.client, "s", cron, () => undefined).close();
  });
});
