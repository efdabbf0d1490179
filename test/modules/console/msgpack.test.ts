/** How the Jobs page shows payloads of the client's MessagePack codec. */
import { expect, it } from "vitest";
import { msgpack } from "../../../src/client/msgpack.ts";
import { fromArray, toText } from "../../../src/console/ui/bytes/byte-text.ts";
import { msgpackAsJson } from "../../../src/console/ui/jobs/msgpack.ts";

const shown = (value: unknown): string => toText(msgpackAsJson(fromArray(msgpack().encode(value))) ?? "") ?? "";

it("shows the types that JSON lacks", () => {
  const value = { at: new Date(0), id: 2n ** 60n, tags: new Set(["é"]), map: new Map([[1, Number.NaN]]), bytes: Uint8Array.of(1, 2) };
  expect(shown(value)).toBe('{"at":"1970-01-01T00:00:00.000Z","id":1152921504606846976,"tags":["é"],"map":{"1":"NaN"},"bytes":[1,2]}');
});

it("cuts cycles, and values that shared references make huge", () => {
  const cycle: unknown[] = [1];
  cycle.push(cycle);
  expect(shown(cycle)).toBe('[1,"…"]');
  let huge: object = { leaf: "x".repeat(1000) };
  for (let level = 0; level < 35; level++) huge = { a: huge, b: huge };
  expect(JSON.stringify(JSON.parse(shown(huge))).length).toBeLessThan(64 * 1024);
});

it("leaves text and other binary values alone", () => {
  for (const bytes of ["77", "{}", "\x89PNG\r\n", "\xdd\xff\xff\xff\xff", "\xa1ab"]) expect(msgpackAsJson(bytes)).toBeUndefined();
});
