/** Revisions that are too large to hold, from the real store to the streams. */
import { describe, expect, it } from "vitest";
import { bytesAfter, DeleteRangeRequest, PutRequest, WatchResponse } from "../../../src/api/index.ts";
import { utf8Bytes, utf8Text } from "../../../src/base/bytes/bytes.ts";
import { NO_LEASE, type Revision } from "../../../src/base/ids.ts";
import { MvccStore } from "../../../src/mvcc/index.ts";
import { createBatch, MemoryBackend } from "../../../src/storage/backend/index.ts";
import type { WatchSource, WatchStreamOptions } from "../../../src/watch/hub.contract.ts";
import { WatchHub } from "../../../src/watch/index.ts";
import { eventually } from "../../support/waiting.ts";
import { RecordedStream, short, type WatchAsk } from "../../support/watch-harness.ts";

const NO_LEASES = { exists: () => false, leaseOf: () => NO_LEASE };
const NO_DELETE = 1;
const KEYS = 3000;
const ALL = { key: "k", end: "l" };
const PARTS = { takesParts: true };
const yieldNow = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
const keyOf = (n: number): string => `k${String(n).padStart(4, "0")}`;
const keysIn = (responses: readonly WatchResponse[]): string[] =>
  responses.flatMap(({ events }) => events.map(({ kv }) => utf8Text(kv?.key as Uint8Array)));
const ALL_KEYS = Array.from({ length: KEYS }, (_, n) => keyOf(n));

class Member {
  readonly backend: MemoryBackend;
  readonly store: MvccStore;
  readonly hub: WatchHub;
  readonly failures: unknown[] = [];
  /** The events that were read from views of revisions. */
  eventsRead = 0;
  /** Replaces the size of each previous key-value. */
  previousBytes: number | undefined;
  #seconds: (() => void)[] = [];

  static async filled(keys = KEYS, valueBytes = 10): Promise<Member> {
    const backend = new MemoryBackend();
    const store = await MvccStore.open({ backend, cacheBytesMax: 0, yieldNow, nowMs: () => 0 });
    const batch = createBatch();
    const value = new Uint8Array(valueBytes).fill(118);
    for (let n = 0; n < keys; n += 1) store.put(PutRequest.create({ key: utf8Bytes(keyOf(n)), value }), NO_LEASES, batch);
    await backend.write(batch);
    store.written(batch);
    return new Member(backend, store);
  }

  constructor(backend: MemoryBackend, store: MvccStore) {
    this.backend = backend;
    this.store = store;
    this.hub = new WatchHub({
      ...{ streamBytesMax: 1e6, fragmentBytes: 1e6, catchUpRevisionsMax: 100, watchersPerStreamMax: KEYS, revisionBytesMax: 100_000 },
      source: this.#source(),
      yieldNow,
      second: () => new Promise((resolve) => void this.#seconds.push(resolve)),
      onFailure: (error) => void this.failures.push(error),
    });
  }

  #source(): WatchSource {
    const { store } = this;
    const viewRevision = store.viewRevision.bind(store);
    store.viewRevision = (revision) => {
      const view = viewRevision(revision);
      const [read, previousBytes] = [view.read.bind(view), view.previousBytes.bind(view)];
      view.previousBytes = (position) => this.previousBytes ?? previousBytes(position);
      view.read = async (from) => {
        const slice = await read(from);
        this.eventsRead += slice.events.length;
        return slice;
      };
      return view;
    };
    return store;
  }

  watch(ask: WatchAsk, options?: WatchStreamOptions): RecordedStream {
    const stream = new RecordedStream(this.hub, options);
    stream.create(ask);
    stream.drain();
    stream.taken.length = 0;
    return stream;
  }

  async deleteAll(isWritten = true): Promise<Revision> {
    const request = DeleteRangeRequest.create({ key: utf8Bytes(ALL.key), rangeEnd: utf8Bytes(ALL.end) });
    const prepared = await this.store.prepareDeleteRange(request, { isAnswered: false });
    const { revision, events } = prepared.commit();
    if (isWritten) await this.backend.write(prepared.batch).then(() => this.store.written(prepared.batch));
    await this.hub.notifyMany(revision, events);
    await this.hub.catchUp();
    return revision;
  }

  async put(key: string): Promise<Revision> {
    const batch = createBatch();
    const { revision, events } = this.store.put(PutRequest.create({ key: utf8Bytes(key) }), NO_LEASES, batch);
    await this.backend.write(batch);
    this.store.written(batch);
    this.hub.notify(revision, events);
    return revision;
  }

  /** Resolves when the rows are removed. */
  async compact(revision: Revision): Promise<void> {
    const batch = createBatch();
    this.store.compact({ revision }, batch);
    while (!(await this.store.compactSlice(() => batch, 1e6))) await yieldNow();
    await this.backend.write(batch);
    this.store.written(batch);
  }

  async pass(seconds: number): Promise<void> {
    for (let n = 0; n < seconds; n += 1) {
      await yieldNow();
      for (const resolve of this.#seconds.splice(0)) resolve();
    }
    await yieldNow();
  }

  async takeOne(stream: RecordedStream): Promise<void> {
    while (stream.take().length === 0) await yieldNow();
  }

  /** Reads until all watchers have caught up. */
  async readAll(...streams: RecordedStream[]): Promise<void> {
    do {
      await this.hub.catchUp();
      await yieldNow();
      for (const stream of streams) stream.drain();
      this.hub.check();
    } while (this.hub.stats.slowWatchers > 0);
    expect([this.store.readerCount, this.failures]).toEqual([0, []]);
  }
}

describe.each([false, true])("a large revision (written: %s)", (isWritten) => {
  it("reaches connected and resumed watchers whole, before later events", async () => {
    const member = await Member.filled();
    const live = member.watch({ ...ALL, prevKv: true });
    const filtered = member.watch({ ...ALL, filters: [NO_DELETE] });
    const from = await member.deleteAll(isWritten);
    const resumed = member.watch({ ...ALL, from });
    const fragmented = member.watch({ ...ALL, from, fragment: true });
    if (isWritten) await member.put("k!");
    await member.readAll(live, filtered, resumed, fragmented);
    const later = isWritten ? [["k!"]] : [];
    for (const { taken } of [live, resumed]) expect(taken.map((one) => keysIn([one]))).toEqual([ALL_KEYS, ...later]);
    expect(live.taken[0]?.events.every(({ prevKv }) => prevKv?.value.length === 10)).toBe(true);
    expect(keysIn(filtered.taken)).toEqual(later.flat());
    expect(keysIn(fragmented.taken)).toEqual([...ALL_KEYS, ...later.flat()]);
    expect(fragmented.taken.slice(0, 6).map(({ fragment }) => fragment)).toEqual([true, true, true, true, true, false]);
  });

  it("comes in parts that announce exactly the bytes after them", async () => {
    const member = await Member.filled();
    const stream = member.watch({ ...ALL, prevKv: true }, PARTS);
    await member.deleteAll(isWritten);
    await member.readAll(stream);
    const sizes = stream.taken.map(({ events }) => WatchResponse.encode(WatchResponse.create({ events })).length);
    expect(sizes.length).toBeGreaterThan(1);
    expect(stream.taken.map(bytesAfter)).toEqual(sizes.map((_, at) => sizes.slice(at + 1).reduce((sum, size) => sum + size, 0)));
    expect(keysIn(stream.taken)).toEqual(ALL_KEYS);
  });
});

it("large previous values are read one piece at a time, and only when the client takes it", async () => {
  const member = await Member.filled(8, 100_000);
  const stream = member.watch({ ...ALL, prevKv: true }, PARTS);
  await member.deleteAll();
  await member.takeOne(stream);
  await member.pass(3);
  expect(stream.take()).toEqual([]);
  expect(stream.stream.queuedBytes).toBeLessThan(1000);
  await member.readAll(stream);
  expect(stream.taken.map(({ events }) => events.map(({ prevKv }) => prevKv?.value.length))).toEqual(Array(8).fill([100_000]));
});

it("many watchers share the reads of a large revision", async () => {
  const member = await Member.filled();
  const single = member.watch({ key: keyOf(0) });
  for (let n = KEYS - 10; n > 0; n -= 10) single.create({ key: keyOf(n) });
  const whole = Array.from({ length: 20 }, () => member.watch(ALL, PARTS));
  await member.deleteAll();
  await member.readAll(single, ...whole);
  expect(keysIn(single.taken).sort()).toEqual(ALL_KEYS.filter((_, n) => n % 10 === 0));
  for (const { taken } of whole) expect(keysIn(taken)).toEqual(ALL_KEYS);
  expect(member.eventsRead).toBeLessThan(6 * KEYS);
});

it("no progress is reported before the last piece of a large revision", async () => {
  const member = await Member.filled();
  const stream = member.watch({ ...ALL, fragment: true, progress: true });
  const revision = await member.deleteAll();
  await member.takeOne(stream);
  stream.stream.requestProgress();
  for (let n = 0; n < 2; n += 1) stream.stream.notifyProgress();
  await member.readAll(stream);
  expect(stream.taken.every(({ events }) => events.length > 0)).toBe(true);
  stream.stream.requestProgress();
  expect(stream.read()).toEqual([`-1@${revision}`]);
});

it("a canceled watcher gets the rest of a response that has begun, and no other", async () => {
  const member = await Member.filled();
  const stream = member.watch(ALL, PARTS);
  stream.create(ALL);
  stream.drain();
  await member.deleteAll();
  await member.takeOne(stream);
  for (const id of [0n, 1n]) stream.cancel(id);
  await eventually("the cancellations", () => stream.drain().length > 0 && stream.taken.at(-1)?.canceled);
  expect(keysIn(stream.taken)).toEqual(ALL_KEYS);
  expect(member.store.readerCount).toBe(0);
});

describe("a compaction", () => {
  it("waits for a watcher that reads a large revision, which keeps its previous values", async () => {
    const member = await Member.filled();
    const stream = member.watch({ ...ALL, prevKv: true }, PARTS);
    const compacted = member.compact(await member.deleteAll());
    for (let n = 0; n < 4; n += 1) {
      await member.takeOne(stream);
      await member.pass(4);
    }
    await member.readAll(stream);
    await compacted;
    expect(stream.taken.flatMap(({ events }) => events.filter(({ prevKv }) => prevKv !== undefined)).length).toBe(KEYS);
  });

  it("does not wait for clients that have stopped reading, and cancels only what it compacted", async () => {
    const member = await Member.filled();
    const [begun, waiting, late] = [member.watch(ALL, PARTS), member.watch(ALL), member.watch(ALL)];
    const revision = await member.deleteAll();
    await member.takeOne(begun);
    await member.pass(100);
    expect(member.store.readerCount).toBe(1);
    await Promise.all([member.compact(revision), member.pass(7)]);
    expect(() => begun.take()).toThrow(/interrupted the events of revision/);
    begun.stream.close();
    while (waiting.take().length === 0) await member.hub.catchUp().then(yieldNow);
    expect(keysIn(waiting.taken)).toEqual(ALL_KEYS);
    await member.compact(await member.put("other"));
    await member.readAll(late);
    expect(late.taken.map(short)).toEqual([`0@0 canceled compacted=${revision + 1}`]);
  });

  it("waits a minute at most for a client that reads slowly", async () => {
    const member = await Member.filled(30, 100_000);
    const stream = member.watch({ ...ALL, prevKv: true }, PARTS);
    const compacted = member.compact(await member.deleteAll());
    for (let n = 0; n < 21; n += 1) {
      if (member.store.readerCount > 0) await member.takeOne(stream);
      await member.pass(3);
    }
    expect(member.store.readerCount).toBe(0);
    await compacted;
  });
});

it("after a snapshot, a watcher that has not begun a large revision reads it from the new store", async () => {
  const member = await Member.filled();
  const [begun, waiting] = [member.watch(ALL, PARTS), member.watch(ALL)];
  await member.deleteAll();
  await member.takeOne(begun);
  member.hub.restore(await MvccStore.open({ backend: member.backend, cacheBytesMax: 0, yieldNow, nowMs: () => 0 }));
  expect(member.store.readerCount).toBe(0);
  expect(() => begun.take()).toThrow(/interrupted/);
  begun.stream.close();
  await member.readAll(waiting);
  expect(keysIn(waiting.taken)).toEqual(ALL_KEYS);
});

it("events that differ from their measured size are not sent, and the failure is reported", async () => {
  const member = await Member.filled(400);
  member.previousBytes = 1;
  const stream = member.watch({ ...ALL, prevKv: true }, PARTS);
  await member.deleteAll();
  await eventually("the failure", () => stream.take().length === 0 && member.failures.length > 0);
  expect([stream.taken, String(member.failures[0])]).toEqual([[], expect.stringContaining("differ from those measured")]);
});

it("a message over 2 GiB ends the stream with gRPC's error", async () => {
  const member = await Member.filled();
  member.previousBytes = 1 << 20;
  const stream = member.watch({ ...ALL, prevKv: true }, PARTS);
  await member.deleteAll();
  expect(() => stream.take()).toThrow(/trying to send message larger than max/);
  stream.stream.close();
  expect(member.store.readerCount).toBe(0);
});

it("a watcher whose client could never hold its events is canceled as compacted, and others continue", async () => {
  const member = await Member.filled();
  const stream = member.watch({ ...ALL, fragment: true }, { objectBytesMax: 100_000 });
  stream.create({ key: keyOf(7) });
  await member.deleteAll();
  await member.readAll(stream);
  expect(stream.taken.filter(({ canceled }) => canceled)).toMatchObject([{ watchId: 0n, compactRevision: member.store.revision + 1 }]);
  expect(keysIn(stream.taken)).toEqual([keyOf(7)]);
});

it("the queue's limit counts the objects of small events from history", async () => {
  const member = await Member.filled();
  member.watch({ ...ALL, from: 2 });
  while (member.hub.lagging) await member.hub.catchUp();
  expect(member.hub.stats.pendingEvents).toBeLessThan(1e6 / 400);
});
