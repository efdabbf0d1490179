/** Watchers with `prev_kv`, while the previous values wait for the disk. */
import { expect, test } from "vitest";
import type { WatchHubOptions } from "../../../src/watch/hub.contract.ts";
import { eventually } from "../../support/waiting.ts";
import { HubHarness, type RecordedStream } from "../../support/watch-harness.ts";

const WAIT = { timeout: 60_000 };

/** A watcher of `k` with `prev_kv`, whose store reads nothing until `resume`. */
function hung(options: Partial<WatchHubOptions> = {}): { t: HubHarness; stream: RecordedStream; resume: () => void } {
  const t = new HubHarness(options);
  const { promise, resolve } = Promise.withResolvers<void>();
  t.put("k", "old");
  t.member.isCold = () => true;
  t.member.gate = () => promise;
  const stream = t.open();
  stream.create({ key: "k", prevKv: true });
  stream.drain();
  return { t, stream, resume: resolve };
}

function previousValues(stream: RecordedStream): (string | undefined)[] {
  stream.drain();
  return stream.taken.flatMap(({ events }) => events).map(({ prevKv }) => prevKv && Buffer.from(prevKv.value).toString());
}

test("only the stream that needs the value waits, and its progress does not pass the event", async () => {
  const { t, stream, resume } = hung();
  const other = t.open();
  other.create({ key: "k" });
  t.put("k", "new");
  stream.stream.requestProgress();
  expect(t.hub.settled).toBeUndefined();
  expect(previousValues(other)).toEqual([undefined]);
  expect(stream.drain()).toEqual([]);
  resume();
  await expect.poll(() => previousValues(stream), WAIT).toEqual(["old"]);
  expect(stream.taken.map(({ events }) => events.length)).toEqual([0, 1, 0]);
  expect(t.check(t.history.revision)).toEqual([]);
});

test("a compaction during the wait neither cancels the watcher nor removes the value", async () => {
  const { t, stream, resume } = hung();
  t.put("k", "new");
  t.put("other");
  t.member.compact(t.history.revision);
  resume();
  await expect.poll(() => previousValues(stream), WAIT).toEqual(["old"]);
  expect(stream.taken.some(({ canceled }) => canceled)).toBe(false);
  expect(t.member.pins.size).toBe(0);
});

test.for([
  { compacted: -1, previous: "old" },
  { compacted: 4, previous: undefined },
])("a snapshot that is compacted at $compacted supplies the value that the closed store could not", async ({ compacted, previous }) => {
  const failures: unknown[] = [];
  const { t, stream } = hung({ onFailure: (error) => failures.push(error) });
  t.member.gate = () => Promise.reject(new Error("closed"));
  t.put("k", "new");
  t.put("other");
  await expect.poll(() => failures, WAIT).toHaveLength(1);
  expect(stream.drain()).toEqual([]);
  t.installSnapshot(compacted);
  await expect.poll(() => previousValues(stream), WAIT).toEqual([previous]);
});

test("the events that wait for a hung disk are bounded, although clients keep opening streams", async () => {
  const { t, stream, resume } = hung({ streamBytesMax: 10_000 });
  for (let n = 0; n < 500; n += 1) {
    const brief = t.open();
    brief.create({ key: "k", prevKv: true });
    t.put("k", `${n}`);
    brief.stream.close();
  }
  expect(t.member.pins.size).toBeLessThan(30);
  // Watchers that need no slow row continue, whether they are synced or catch up.
  t.member.isCold = () => false;
  t.put("warm", "old");
  const other = t.open();
  other.create({ key: "warm", prevKv: true });
  t.put("warm", "new");
  other.create({ key: "warm", from: t.history.revision });
  await t.settle();
  expect(previousValues(other)).toEqual(["old", undefined]);
  t.member.isCold = () => true;
  resume();
  await eventually(async () => {
    await t.settle();
    return previousValues(stream).length === 500;
  });
  expect(previousValues(stream)).toEqual(["old", ...Array.from({ length: 499 }, (_, n) => `${n}`)]);
});
