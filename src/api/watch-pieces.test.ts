import { expect, test } from "vitest";
import { seededRandom } from "../base/random.ts";
import { Event, EventType, KeyValue, ResponseHeader, WatchResponse } from "./index.ts";
import { hasLargeEvents, watchPieces } from "./watch-pieces.ts";

function stored(main: number, valueBytes: number): KeyValue {
  const kv = KeyValue.create({ key: Buffer.from(`k${main}`), modRevision: main, value: Buffer.alloc(valueBytes, main) });
  return { ...kv, wire: KeyValue.encode(kv) };
}

test("the pieces of a watch response equal its encoding, and stay valid", () => {
  const random = seededRandom(1);
  const responses = Array.from({ length: 30 }, (_, n) => {
    const events = Array.from({ length: random.below(200) }, (_, main) =>
      Event.create({
        ...(random.below(4) === 0
          ? { type: EventType.DELETE, kv: KeyValue.create({ key: Buffer.from("k"), modRevision: main }) }
          : { kv: stored(main, random.below(20_000)) }),
        prevKv: random.below(2) === 0 ? undefined : stored(main, random.below(200)),
      }),
    );
    return WatchResponse.create({ header: ResponseHeader.create({ revision: n }), watchId: BigInt(n), fragment: n % 2 === 1, events });
  });
  const all = responses.map(watchPieces);
  for (const [n, response] of responses.entries()) expect(Buffer.concat(all[n] ?? []).equals(WatchResponse.encode(response))).toBe(true);
});

test.for([
  [100, 8000, true],
  [4, 8000, false],
  [2000, 200, false],
] as const)("%i events of %i bytes are sent in pieces: %s", ([length, bytes, expected]) => {
  const events = Array.from({ length }, (_, main) => Event.create({ kv: stored(main, bytes) }));
  expect(hasLargeEvents(WatchResponse.create({ events }))).toBe(expected);
});
