import { describe, expect, it } from "vitest";
import { TxnRequest } from "../../../src/api/index.ts";
import type { KeyString } from "../../../src/base/bytes/bytes.ts";
import { seededRandom } from "../../../src/base/random.ts";
import { type MvccEvent, MvccStore, type SavedIndex } from "../../../src/mvcc/index.ts";
import { rowKeyFrom } from "../../../src/mvcc/rows/revision.ts";
import { type Backend, type BackendBatch, createBatch, MemoryStorage } from "../../../src/storage/backend/index.ts";
import { ModelDisk } from "../../support/model-disk.ts";
import { openModelStore } from "../../support/model-store.ts";
import { deleteOf, deleteOp, MvccHarness, putOf, putOp } from "../../support/mvcc-harness.ts";
import { checkIndex } from "../../support/tree-check.ts";

const UNANSWERED = { isAnswered: false };
const NO_LEASES = { exists: () => false, leaseOf: () => 0n as never };

function keyOf(n: number): string {
  return `k${String(n).padStart(6, "0")}`;
}

describe("the memory of a deletion", () => {
  const KEYS = 20_000;

  function open(backend: Backend, saved?: SavedIndex): Promise<MvccStore> {
    return MvccStore.open({ backend, saved, cacheBytesMax: 0, yieldNow: () => Promise.resolve(), nowMs: () => 0 });
  }

  async function savedIndexOf(store: MvccStore): Promise<SavedIndex> {
    const { revision, bytesInUse } = store;
    const blocks: Uint8Array[] = [];
    for await (const block of store.saveIndex(revision, NO_LEASES)) blocks.push(block);
    async function* each(): AsyncGenerator<Uint8Array> {
      yield* blocks;
    }
    return { revision, bytesInUse, rowsFrom: rowKeyFrom(revision + 1), blocks: each() };
  }

  it.each([1, 2, 3])("is below 10 bytes for a key with %i versions, also after a restart", async (versions) => {
    const disk = new ModelDisk();
    await disk.makeDirectory("/db");
    const backend = await openModelStore(disk, "/db", new MemoryStorage(), 100_000);
    const store = await open(backend);
    const write = async (batch: BackendBatch): Promise<void> => {
      await backend.write(batch);
      store.written(batch);
    };
    const puts = createBatch();
    for (let n = 0; n < versions * KEYS; n += 1) store.put(putOf(keyOf(n % KEYS)), NO_LEASES, puts);
    await write(puts);
    const measure = async (): Promise<number[]> =>
      [store, await open(backend), await open(backend, await savedIndexOf(store))].map(({ tableBytes }) => tableBytes / KEYS);
    const live = await measure();
    const prepared = await store.prepareDeleteRange(deleteOf("\0", "\0"), UNANSWERED);
    prepared.commit();
    await write(prepared.batch);
    checkIndex(store);
    expect([store.keyCount, store.rowCount]).toEqual([0, (versions + 1) * KEYS]);
    for (const [i, deleted] of (await measure()).entries()) {
      expect(live[i]).toBeGreaterThan(90);
      expect(deleted - (live[i] as number)).toBeLessThan(10);
    }
  });
});

describe("a long deletion, which finds its keys in the index", () => {
  const KEYS = 3000;
  /** Deletes keys that it has put, and puts keys that it has deleted. */
  const REQUEST = TxnRequest.create({
    success: [putOp(keyOf(2500)), deleteOp(keyOf(1000), "\0"), putOp(keyOf(1500)), putOp("z"), deleteOp(keyOf(100), keyOf(900))],
  });
  const textOf = ({ type, key, previous }: MvccEvent): string => `${type} ${key} ${previous?.main}/${previous?.sub}`;

  /** The same store twice: with the request as an unwritten long one, and as a short one. */
  async function twins() {
    const [long, short] = [await MvccHarness.open(), await MvccHarness.open()];
    for (const h of [long, short]) {
      for (let n = 0; n < KEYS + 500; n += 1) h.put(keyOf((n * 7) % KEYS));
      h.delete(keyOf(1100), keyOf(1400));
      await h.flush();
    }
    const expected = short.store.txn(REQUEST, short.leases, short.batch).events.map(textOf);
    const prepared = await long.store.prepareTxn(REQUEST, long.leases, UNANSWERED);
    const { events, revision } = prepared.commit();
    const write = async (): Promise<void> => {
      await long.backend.write(prepared.batch);
      long.store.written(prepared.batch);
      await long.flush();
    };
    return { long, short, events, expected, revision, write };
  }

  it("has the same events and rows after later writes have split the leaves", async () => {
    const { long, short, events, expected, write } = await twins();
    for (const h of [long, short]) {
      for (let n = 0; n < KEYS; n += 1) h.put(n % 3 === 0 ? keyOf(n) : `${keyOf(n)}+`);
      h.delete(keyOf(2000), "\0");
    }
    const random = seededRandom(1);
    const readers = [events[Symbol.iterator](), events[Symbol.iterator]()].map((iterator) => ({ iterator, seen: [] as string[] }));
    for (const [i, { iterator, seen }] of readers.entries()) for (let n = 0; n < 700 * i; n += 1) seen.push(textOf(iterator.next().value));
    while (readers.some(({ seen }) => seen.length < expected.length)) {
      const { iterator, seen } = readers[random.below(2)] as (typeof readers)[number];
      if (seen.length < expected.length) seen.push(textOf(iterator.next().value));
    }
    for (const { seen } of readers) expect(seen).toEqual(expected);
    await write();
    await long.crash();
    expect(await long.store.hashByRevision(0)).toEqual(await short.store.hashByRevision(0));
  });

  it("lists keys that are far apart", async () => {
    const h = await MvccHarness.open();
    for (let n = 0; n < KEYS; n += 1) h.put(keyOf(n));
    const keys = [0, 1, 700, KEYS - 1].map(keyOf) as KeyString[];
    const prepared = await h.store.prepareDeleteKeys(keys, UNANSWERED);
    expect([...prepared.commit().events.deletedKeys]).toEqual(keys);
  });

  it("is read from the backend once it is written, so that a compaction may remove it from the index", async () => {
    const { long, short, revision, write } = await twins();
    await write();
    for (const h of [long, short]) await h.compactAll(revision);
    expect(await long.events(revision)).toEqual(await short.events(revision));
  });

  it.each(["hash", "history"])("holds up its own compaction while a %s that began before its write reads it", async (kind) => {
    const { long, short, revision, write } = await twins();
    const read = async ({ store }: MvccHarness): Promise<unknown> =>
      kind === "hash"
        ? await store.hashByRevision(revision + 1)
        : (await store.history(revision, revision, { revisionsMax: 1, bytesMax: 1 })).events.map(({ key }) => key);
    for (const h of [long, short]) {
      h.put("later");
      h.compact(revision);
    }
    const reading = read(long);
    expect(long.store.removalHeldUp).toBeDefined();
    await write();
    await long.finishCompaction(10_000);
    expect(await reading).toEqual(await read(short));
  });
});
