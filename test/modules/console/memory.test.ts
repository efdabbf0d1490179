/** What a member with a console remembers although nobody has looked. */
import { mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, test } from "vitest";
import { silentLogger } from "../../../src/base/logger.ts";
import { systemDisk } from "../../../src/base/system/disk.ts";
import { consoleServiceOf } from "../../../src/console/server/index.ts";
import { ConsoleRecorder, type RecorderOptions } from "../../../src/console/server/recorder/recorder.ts";
import { ServerMetrics } from "../../../src/observability/metrics/index.ts";
import type { Server } from "../../../src/server/index.ts";
import { startTestEtcd } from "../../../src/testing/index.ts";
import { SimClock } from "../../../src/testing/simulation/sim-clock.ts";
import { ManualClock } from "../../support/manual-clock.ts";
import { eventually } from "../../support/waiting.ts";
import { b64, consoleOf } from "./support.ts";

/** Its clock stands still, so it takes no periodic sample. */
function recorderOf(store: { revision: number }, more: Partial<RecorderOptions> = {}): Promise<ConsoleRecorder> {
  return ConsoleRecorder.open({
    clock: new SimClock(),
    startedMs: 0,
    logger: silentLogger,
    metrics: new ServerMetrics(),
    member: () => ({ store }) as Server,
    file: undefined,
    ...more,
  });
}

test("the revision at the start is noted immediately", async () => {
  const memory = await recorderOf({ revision: 7 });
  expect(memory.newest?.revision).toBe(7);
  await memory.close();
});

test("a revision has a time before the next sample, but not before it is written", async () => {
  const store = { revision: 7 };
  const memory = await recorderOf(store);
  store.revision = 9;
  const now = memory.newest?.time;
  expect([8, 9, 10].map((revision) => memory.timeOf(revision))).toEqual([now, now, undefined]);
  await memory.close();
});

test("revision times are saved within a minute, so they survive a crash", async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "holdfast-times-"));
  await using etcd = await startTestEtcd();
  const clock = new ManualClock();
  const options = { clock, member: () => etcd.server.server, file: { disk: systemDisk(), directory: directory.path } };
  const crashed = await recorderOf({ revision: 0 }, options);
  const { revision } = await etcd.client.put("a", "b");
  for (let second = 0; second < 60; second += 1) {
    await eventually("the next sample is scheduled", () => clock.pending > 0);
    clock.advance(1000);
  }
  const restarted = await eventually("the file has the revision", async () => {
    const loaded = await recorderOf({ revision: 0 }, { ...options, clock: new ManualClock(), member: () => undefined });
    return loaded.newest?.revision === revision && loaded;
  });
  expect(restarted.timeOf(revision)).toBeTypeOf("number");
  expect(restarted.timeOf(revision)).toBe(crashed.timeOf(revision));
  await crashed.close();
});

test("revision times survive a restart, and metric series are available", async () => {
  const etcd = await startTestEtcd({ onDisk: true, listen: true, config: { console: "on" } });
  try {
    const memory = async () => {
      await etcd.clock.advance(1000);
      return (await (await askOverHttp("times", {})).json()) as { newest?: { revision: string } };
    };
    const askOverHttp = (name: string, request: object): Promise<Response> =>
      fetch(`${etcd.endpoints[0]}/console/api/${name}`, {
        method: "POST",
        headers: { "Content-Type": "application/json", "X-Holdfast-Console": "1" },
        body: JSON.stringify(request),
      });
    await eventually(async () => (await memory()).newest !== undefined);
    const ask = consoleOf(etcd.server);
    // What comes while the machine stands still has no time: then the next one has.
    const timed = await eventually(async () => {
      const { revision } = await etcd.client.put("a", "b");
      await eventually(async () => (await memory()).newest?.revision === String(revision));
      const [change] = (await ask("history", { key: b64("a") })).changes;
      return change?.time !== undefined && change;
    });
    const series = await eventually(async () => {
      await etcd.clock.advance(5000);
      const answer = await ask("series", {});
      return answer.times.length > 1 && answer;
    });
    expect(series.everyMs).toBe(5000);
    expect(series.series.keys?.at(-1)).toBe(1);
    expect(series.series["memory-bytes"]?.at(-1)).toBeGreaterThan(1_000_000);
    expect(Object.keys(series.series).length).toBe(25);
    expect(Object.keys((await ask("series", { names: ["keys"] })).series)).toEqual(["keys"]);
    // A write changes no reading.
    const service = await consoleServiceOf(etcd.server.server);
    const shared = (seen: number): Promise<object> => service.call("series", {}, { caller: "", seen });
    await eventually(async () => (await shared(0)) === (await shared((await etcd.client.put("b", "")).revision)));

    await etcd.restart();
    const again = await eventually(async () => {
      const { changes } = (await (await askOverHttp("history", { key: b64("a") })).json()) as { changes: (typeof timed)[] };
      return changes.find(({ modRevision, time }) => modRevision === timed.modRevision && time !== undefined);
    });
    expect(again.time).toBe(timed.time);
  } finally {
    await etcd.close();
  }
});
