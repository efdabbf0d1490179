import { expect, it } from "vitest";
import { ManualClock } from "../../../test/support/manual-clock.ts";
import { RangeTransfer } from "./range-transfer.ts";

type Arguments = ConstructorParameters<typeof RangeTransfer>;

it.each([
  ["fits into memory, but the pool is full", 100, false, 61],
  ["is too large, and the client keeps reading", 101, true, 61],
  ["is too large, and the client has stopped reading", 101, false, 5],
])("ends a transfer that delays a compaction, if its rest %s", async (_, unreadBytes, isReading, seconds) => {
  const clock = new ManualClock();
  const store = {};
  const pool = { listKind: () => "list", take: () => new Promise(() => undefined) };
  const core = { clock, pool, state: { store }, config: { limits: { responseBytesMax: 100 } } };
  const cursor = { unreadBytes, holdsUp: true, isClosed: false, close: () => (cursor.isClosed = true) };
  const hold = { bytes: 1, progressed: () => undefined, awaitClient: () => undefined };
  const transfer = new RangeTransfer(...([core, store, cursor, hold, {}] as unknown as Arguments));
  while (!cursor.isClosed && clock.monotonicMs() < 100_000) {
    if (isReading) transfer.progressed();
    clock.advance(1000);
    await new Promise(setImmediate);
  }
  expect(clock.monotonicMs()).toBe(1000 * seconds);
  await expect(transfer.next()).rejects.toMatchObject({ reason: "compacted" });
});
