import { expect, it } from "vitest";
import * as api from "../../../src/api/index.ts";
import { bytesOfKey, type KeyString } from "../../../src/base/bytes/bytes.ts";
import { CompareAndSwap, swappedKey } from "../../../src/server/services/compare-and-swap.ts";
import { SimClock } from "../../../src/testing/simulation/sim-clock.ts";

const KEY = bytesOfKey("counter" as KeyString);
const COMMIT_MS = 2;

/** A register behind a log: what is proposed takes effect a moment later, in order. */
function stage() {
  const clock = new SimClock();
  const seen = { entries: 0, revision: 1 };
  const holds = ({ compare }: api.TxnRequest): boolean => compare[0]?.modRevision === seen.revision;
  const answer = (succeeded: boolean): api.TxnResponse =>
    api.TxnResponse.create({ succeeded, header: api.ResponseHeader.create({ revision: seen.revision }) });
  const swaps = new CompareAndSwap({
    clock,
    linearizable: () => undefined,
    replicate: (request) =>
      new Promise((resolve) => {
        seen.entries += 1;
        clock.timer(COMMIT_MS, () => {
          const succeeded = holds(request);
          if (succeeded) seen.revision += 1;
          resolve(answer(succeeded));
        });
      }),
    holdsNow: holds,
    failure: async (request) => (holds(request) ? undefined : answer(false)),
  });
  const swap = (modRevision: number, context: Parameters<CompareAndSwap["run"]>[2] = {}): Promise<api.TxnResponse> =>
    swaps.run(KEY, swapRequest({ modRevision }), context);
  /** Lets time go on until the promise is settled. */
  const ended = async <T>(promise: Promise<T>): Promise<T> => {
    let over = false;
    const end = (): void => {
      over = true;
    };
    promise.then(end, end);
    for (;;) {
      for (let i = 0; i < 20; i++) await Promise.resolve();
      if (over) return promise;
      if (!clock.fireNext()) throw new Error("nothing will happen any more");
    }
  };
  return { clock, seen, swap, ended };
}

function swapRequest(compare: Partial<api.Compare>, failure: api.RequestOp[] = []): api.TxnRequest {
  const requestPut = api.PutRequest.create({ key: KEY });
  return api.TxnRequest.create({
    compare: [api.Compare.create({ key: KEY, target: api.CompareTarget.MOD, ...compare })],
    success: [api.RequestOp.create({ requestPut })],
    failure,
  });
}

it("contending compare-and-swap clients all succeed, with few failed proposals", async () => {
  const { seen, swap, ended } = stage();
  const callers = 100;
  const each = 5;
  const count = async (): Promise<void> => {
    let known = seen.revision;
    for (let done = 0; done < each;) {
      const { succeeded, header } = await swap(known);
      known = header?.revision ?? 0;
      if (succeeded) done += 1;
    }
  };
  await ended(Promise.all(Array.from({ length: callers }, count)));
  expect(seen.revision).toBe(1 + callers * each);
  // All try once before anybody knows of the others.
  expect(seen.entries).toBeLessThan(callers * each + 2 * callers);
});

it("an occasional failed compare gets its response immediately", async () => {
  const { clock, swap, ended } = stage();
  const [first, second] = await ended(Promise.all([swap(1), swap(1)]));
  expect([first?.succeeded, second?.succeeded]).toEqual([true, false]);
  expect(clock.monotonicMs()).toBe(COMMIT_MS);
});

it("callers who do not try again hold up the others for a moment only", async () => {
  const { clock, swap, ended } = stage();
  const answers = await ended(Promise.all(Array.from({ length: 200 }, () => swap(1))));
  expect(answers.filter(({ succeeded }) => succeeded)).toHaveLength(1);
  expect(clock.monotonicMs()).toBeLessThan(100);
});

it("a queued compare-and-swap responds before its deadline, and leaves the queue on abort", async () => {
  const { clock, swap, ended } = stage();
  const controller = new AbortController();
  const losers = Promise.all(Array.from({ length: 10 }, () => swap(1)));
  const patient = swap(1, { deadlineMs: 10 });
  const cancelled = swap(1, { signal: controller.signal });
  const outcome = expect(cancelled).rejects.toMatchObject({ reason: "canceled" });
  expect((await ended(patient)).succeeded).toBe(false);
  expect(clock.monotonicMs()).toBeLessThan(10);
  controller.abort();
  await outcome;
  await ended(losers);
});

it("only a transaction that writes its compared key, and otherwise reads, counts as a swap", () => {
  const range = api.RequestOp.create({ requestRange: api.RangeRequest.create({ key: KEY }) });
  const put = api.RequestOp.create({ requestPut: api.PutRequest.create({ key: KEY }) });
  const value = new Uint8Array([1]);
  expect(swappedKey(swapRequest({ modRevision: 5 }))).toEqual(KEY);
  expect(swappedKey(swapRequest({ modRevision: 5 }, [range]))).toEqual(KEY);
  expect(swappedKey(swapRequest({ target: api.CompareTarget.VERSION, version: 2 }))).toEqual(KEY);
  expect(swappedKey(swapRequest({ target: api.CompareTarget.VALUE, value }))).toEqual(KEY);
  // A failure that writes has to be in the log; who finds a lock taken wants to know at once.
  expect(swappedKey(swapRequest({ modRevision: 5 }, [put]))).toBeUndefined();
  expect(swappedKey(swapRequest({ modRevision: 0 }))).toBeUndefined();
  expect(swappedKey(swapRequest({ modRevision: 5, result: api.CompareResult.GREATER }))).toBeUndefined();
  expect(swappedKey({ ...swapRequest({ modRevision: 5 }), success: [] })).toBeUndefined();
});
