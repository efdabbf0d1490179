/** Few keys with large values must not get past the limits that count keys. */
import { expect, test, vi } from "vitest";
import {
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
  RequestOp,
  SortOrder,
  SortTarget,
  TxnRequest,
  TxnResponse,
} from "../../../src/api/index.ts";
import { NO_LEASE } from "../../../src/base/ids.ts";
import { MvccStore } from "../../../src/mvcc/index.ts";
import { createBatch, MemoryBackend } from "../../../src/storage/backend/index.ts";
import { wholeRange } from "../../support/encoded-range.ts";
import { prefetch } from "../../support/mvcc-harness.ts";

const NO_LEASES = { exists: () => false, leaseOf: () => NO_LEASE };
const KEYS = 12;
const ALL = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) };

/** A store with values of 1 MiB, none of them cached. */
async function filled(): Promise<{ store: MvccStore; rowsRead(): number }> {
  const backend = new MemoryBackend();
  const store = await MvccStore.open({ backend, cacheBytesMax: 0, answerBytesMax: 4e6, yieldNow: async () => undefined, nowMs: () => 0 });
  const batch = createBatch();
  for (let n = 1; n <= KEYS; n++) store.put(PutRequest.create({ key: Uint8Array.of(n), value: new Uint8Array(2 ** 20) }), NO_LEASES, batch);
  await backend.write(batch);
  store.written(batch);
  const getMany = vi.spyOn(backend, "getMany");
  return { store, rowsRead: () => getMany.mock.calls.flatMap(([keys]) => keys).length };
}

test("a write is weighed by the values that it returns", async () => {
  const { store } = await filled();
  const isLong = (op: Partial<RequestOp>): boolean =>
    store.estimates.weight(TxnRequest.create({ success: [RequestOp.create(op)] }), 2000) > 2000;
  for (const hasValues of [false, true]) {
    expect(isLong({ requestDeleteRange: DeleteRangeRequest.create({ ...ALL, prevKv: hasValues }) })).toBe(hasValues);
    expect(isLong({ requestRange: RangeRequest.create({ ...ALL, keysOnly: !hasValues }) })).toBe(hasValues);
  }
});

test.for([false, true])("a range that is too large is rejected before its values are read (encoded: %s)", async (encoded) => {
  const { store, rowsRead } = await filled();
  await expect(wholeRange(store, RangeRequest.create(ALL), encoded)).rejects.toMatchObject({ reason: "answer-too-large" });
  const smallest = RangeRequest.create({ ...ALL, sortTarget: SortTarget.VALUE, sortOrder: SortOrder.ASCEND, limit: 1 });
  await expect(wholeRange(store, smallest, encoded)).rejects.toMatchObject({ reason: "answer-too-large" });
  expect(rowsRead()).toBe(0);
  expect((await wholeRange(store, RangeRequest.create({ ...ALL, limit: 3 }), encoded)).count).toBe(KEYS);
});

test.for<[string, (key: Uint8Array) => Partial<RequestOp>]>([
  ["gets", (key) => ({ requestRange: RangeRequest.create({ key }) })],
  ["puts", (key) => ({ requestPut: PutRequest.create({ key, prevKv: true }) })],
  ["deletes", (key) => ({ requestDeleteRange: DeleteRangeRequest.create({ key, prevKv: true }) })],
])("a transaction of single-key %s runs in slices, within the response limit", async ([name, op]) => {
  const { store } = await filled();
  const txn = TxnRequest.create({ success: Array.from({ length: KEYS }, (_, n) => RequestOp.create(op(Uint8Array.of(n + 1)))) });
  expect(store.estimates.weight(txn, 2000)).toBeGreaterThan(2000);
  const { refusal, response, events } = (await store.prepareTxn(txn, NO_LEASES, { isAnswered: true })).commit();
  expect([refusal?.reason, events.length]).toEqual(["answer-too-large", name === "gets" ? 0 : KEYS]);
  expect(TxnResponse.encode(response).length).toBeLessThan(5e6);
});

test("a prefetch holds a limited number of bytes", async () => {
  const { store, rowsRead } = await filled();
  const requests = Array.from({ length: KEYS }, (_, n) => DeleteRangeRequest.create({ key: Uint8Array.of(n + 1), prevKv: true }));
  expect(await prefetch(store, requests)).toBe(true);
  expect(rowsRead()).toBe(7);
});
