/**
 * Invariant: a stream that is not read retains only the events in its queue. Its budget counts their
 * objects, except for the events that found the queue empty.
 */
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { expect, test } from "vitest";
import { KeyValue } from "../../../src/api/index.ts";
import { SMALL_BYTES } from "../../../src/base/async/byte-pool.contract.ts";
import { type KeyString, utf8Bytes } from "../../../src/base/bytes/bytes.ts";
import { EVENT_OBJECT_BYTES } from "../../../src/watch/backpressure.ts";
import { createRequest, HubHarness } from "../../support/watch-harness.ts";

setFlagsFromString("--expose-gc");
const collectGarbage = runInNewContext("gc") as () => void;

const NO_PUT = 0;
const NO_DELETE = 1;
const VALUE_BYTES = 1000;
const QUEUED_EVENTS_MAX = 30;

test("an unread response does not retain the later events of other streams", async () => {
  // The stalled stream's first response is not extended, while the other streams extend theirs.
  let decisions = 0;
  const harness = new HubHarness({
    streamBytesMax: QUEUED_EVENTS_MAX * VALUE_BYTES,
    catchUpRevisionsMax: 1,
    batching: { shouldBatch: () => ++decisions > 1 },
  });
  const [stalled, ...readers] = [1, 2, 2].map((watchers) => {
    const stream = harness.hub.openStream(() => undefined);
    for (let count = 0; count < watchers; count += 1) stream.create(createRequest({ key: "k" }));
    stream.take(Number.POSITIVE_INFINITY);
    return stream;
  });

  // The harness's own history would retain the values.
  const values = Array.from({ length: 500 }, (_, index) => {
    const revision = index + 2;
    const kv = KeyValue.create({ key: utf8Bytes("k"), value: new Uint8Array(VALUE_BYTES), modRevision: revision });
    harness.member.revision = revision;
    harness.hub.notify(revision, [{ type: "put", key: "k" as KeyString, kv, previous: undefined }]);
    // The two readers are out of phase, so one of them always has a response to extend.
    if (revision % 5 === 0) readers[revision % 2]?.take(Number.POSITIVE_INFINITY);
    return new WeakRef(kv.value);
  });
  for (const reader of readers) reader.close();

  // A WeakRef keeps its target until the end of the current task.
  await new Promise(setImmediate);
  collectGarbage();
  expect(stalled?.stalled.size).toBe(1);
  expect(values.filter((value) => value.deref() !== undefined).length).toBeLessThanOrEqual(QUEUED_EVENTS_MAX);
});

test.each([true, false])("small events fill the queue with their objects (batching: %s)", async (batches) => {
  const harness = new HubHarness({ streamBytesMax: QUEUED_EVENTS_MAX * EVENT_OBJECT_BYTES, batching: { shouldBatch: () => batches } });
  const client = harness.open();
  client.create({ key: "k" });
  client.drain();
  for (let count = 0; count < 10 * QUEUED_EVENTS_MAX; count += 1) harness.put("k", "v");
  expect(harness.hub.stats.pendingEvents).toBeLessThanOrEqual(QUEUED_EVENTS_MAX);

  while (client.drain().length > 0) await harness.settle();
  expect(harness.check(harness.history.revision)).toEqual([]);
  expect(client.stream.queuedBytes).toBe(0);
});

test("the watchers of a stream count a shared event once, whatever their options and order", () => {
  const watchers = 100;
  const revisions = 10;
  const harness = new HubHarness({ streamBytesMax: (watchers * revisions * EVENT_OBJECT_BYTES) / 4 });
  const clients = [harness.open(), harness.open()];
  for (let count = 0; count < watchers; count += 1) for (const client of clients) client.create({ key: "k", prevKv: count % 2 === 0 });
  for (const client of clients) client.drain();
  for (let count = 0; count < revisions; count += 1) harness.put("k", "v");
  expect(harness.hub.stats).toMatchObject({ slowWatchers: 0, pendingEvents: clients.length * watchers * revisions });
});

test.each([
  { filters: [NO_PUT], events: 1 },
  { filters: [NO_PUT, NO_DELETE], events: 11 },
])("a backlog counts only the events that pass the filters $filters", ({ filters, events }) => {
  const harness = new HubHarness();
  harness.put("k", "v");
  const client = harness.open();
  for (const filter of filters) client.create({ key: "k", end: "l", filters: [filter] });
  const before = client.stream.queuedBytes;
  harness.apply({ delete: "k" }, ...Array.from({ length: 10 }, (_, index) => ({ put: `k${index}` })));
  const encodedBytes = client.stream.queuedBytes - before - events * EVENT_OBJECT_BYTES;
  expect(encodedBytes).toBeGreaterThan(0);
  expect(encodedBytes).toBeLessThan(EVENT_OBJECT_BYTES * filters.length);
});

test("an empty queue does not count the objects of a large transaction", () => {
  const puts = Array.from({ length: 500 }, (_, index) => ({ put: `k${index}` }));
  const harness = new HubHarness();
  const client = harness.open();
  client.create({ key: "k", end: "l" });
  client.drain();
  harness.apply(...puts);
  expect(harness.hub.stats.pendingEvents).toBe(puts.length);
  expect(client.stream.queuedBytes).toBeLessThan(SMALL_BYTES);
});
