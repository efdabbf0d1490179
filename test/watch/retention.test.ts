/** Invariant: a stream that is not read retains only the events in its queue. */
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { expect, test } from "vitest";
import { KeyValue } from "../../src/api/index.ts";
import { type KeyString, utf8Bytes } from "../../src/base/bytes/bytes.ts";
import { createRequest, HubHarness } from "../support/watch-harness.ts";

setFlagsFromString("--expose-gc");
const collectGarbage = runInNewContext("gc") as () => void;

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
