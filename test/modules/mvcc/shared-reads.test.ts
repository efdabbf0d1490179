/** Requests that once read the same rows again and again. */
import { expect, test, vi } from "vitest";
import { Compare, CompareResult, CompareTarget, PutRequest, RangeRequest, RequestOp, TxnRequest } from "../../../src/api/index.ts";
import { NO_LEASE } from "../../../src/base/ids.ts";
import { seededRandom } from "../../../src/base/random.ts";
import { MvccStore } from "../../../src/mvcc/index.ts";
import { createBatch, MemoryBackend } from "../../../src/storage/backend/index.ts";
import { wholeRange } from "../../support/encoded-range.ts";

const LEASES = { exists: () => true, leaseOf: () => NO_LEASE };
const KEYS = 1500;
const keyOf = (n: number): Uint8Array => Buffer.from(String(n).padStart(5, "0"));
const valueAt = (n: number): Uint8Array => Buffer.from(String(1 + 2 * ((n * 7) % KEYS)).padStart(5, "0"));

/** Each key is put `versions` times. No row is cached when it returns. */
async function filled(cacheBytesMax = 0, versions = 1, padding = 0) {
  const backend = new MemoryBackend();
  const store = await MvccStore.open({ backend, cacheBytesMax, yieldNow: async () => undefined, nowMs: () => 0 });
  for (let n = 0; n < versions * KEYS; n++) {
    const batch = createBatch();
    const value = Buffer.concat([valueAt(n), Buffer.alloc(padding)]);
    store.put(PutRequest.create({ key: keyOf(n % KEYS), value, lease: BigInt(n + 1) }), LEASES, batch);
    await backend.write(batch);
    store.written(batch);
  }
  const getMany = vi.spyOn(backend, "getMany");
  return { store, rowsRead: () => getMany.mock.calls.flatMap(([keys]) => keys).length };
}

function differsFrom(n: number): Compare {
  return Compare.create({
    key: keyOf(n),
    rangeEnd: keyOf(KEYS),
    target: CompareTarget.VALUE,
    result: CompareResult.NOT_EQUAL,
    value: keyOf(2 * n),
  });
}

test("value compares over different ranges read each row once, also in nested transactions", async () => {
  const { store, rowsRead } = await filled();
  const compare = Array.from({ length: 64 }, (_, n) => differsFrom(n));
  const success = compare.map((one) => RequestOp.create({ requestTxn: TxnRequest.create({ compare: [one] }) }));
  const { response } = (await store.prepareTxn(TxnRequest.create({ compare, success }), LEASES, { isAnswered: true })).commit();
  expect(response.responses.map(({ responseTxn }) => responseTxn?.succeeded)).toEqual(compare.map(() => true));
  expect(rowsRead()).toBe(2 * KEYS);
  expect(store.reads.readOnlyTxnNow(TxnRequest.create({ compare }))).toBeUndefined();
});

test("compares that share a scan have the results that each has by itself", async () => {
  const { store } = await filled();
  const random = seededRandom(1);
  const cases = Array.from({ length: 600 }, () => {
    const from = random.below(KEYS + 20);
    const to = from + random.below([3, 40, 2 * KEYS][random.below(3)] as number);
    const result = random.below(4);
    const value = keyOf([0, 2 * KEYS, random.below(2 * KEYS)][random.below(3)] as number);
    const orders = Array.from({ length: Math.min(to, KEYS) - from }, (_, n) => Buffer.compare(valueAt(from + n), value));
    const holds = orders.length > 0 && orders.every((order) => [order === 0, order > 0, order < 0, order !== 0][result]);
    return { holds, compare: Compare.create({ key: keyOf(from), rangeEnd: keyOf(to), target: CompareTarget.VALUE, result, value }) };
  });
  const success = cases.map(({ compare }) => RequestOp.create({ requestTxn: TxnRequest.create({ compare: [compare] }) }));
  const { response } = (await store.prepareTxn(TxnRequest.create({ success }), LEASES, { isAnswered: true })).commit();
  expect(response.responses.map(({ responseTxn }) => responseTxn?.succeeded)).toEqual(cases.map(({ holds }) => holds));
});

test("keys-only lists at a past revision read each leased row once", async () => {
  const { store, rowsRead } = await filled(1 << 20, 2, 2000);
  const request = RangeRequest.create({ key: keyOf(0), rangeEnd: keyOf(KEYS), keysOnly: true, revision: KEYS + 1 });
  for (let round = 0; round < 2; round++) {
    const { kvs } = await wholeRange(store, request, true);
    expect(kvs.map(({ lease }) => Number(lease))).toEqual(Array.from({ length: KEYS }, (_, n) => n + 1));
    expect(rowsRead()).toBe(KEYS);
  }
});
