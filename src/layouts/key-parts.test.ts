import { expect, it } from "vitest";
import { encodePart, encodeTime } from "./key-parts.ts";

it("encodes each form of a time as its Date", () => {
  const [first, last] = [Date.parse("0000-01-01T00:00:00Z"), Date.parse("9999-12-31T23:59:59.999Z")];
  const times = [first, last, -1, 0];
  for (let ms = first; ms < last; ms += 31_234_567_891) times.push(ms);
  for (const day of ["1900-03-01", "2000-03-01", "2024-03-01", "2025-01-01"]) times.push(Date.parse(day) - 1, Date.parse(day));
  for (const ms of times) expect([ms, new Date(ms).toISOString()].map(encodeTime)).toEqual(Array(2).fill(encodePart(new Date(ms))));
  for (const text of ["2030-01-01", "2030-01-01T00:30+05:45", "2029-12-31T23:00:00.5-03:30"])
    expect(encodeTime(text)).toBe(encodePart(new Date(text)));
  for (const ms of [first - 1, last + 1, Number.MAX_SAFE_INTEGER]) expect(() => encodeTime(ms)).toThrow("years 0 to 9999");
});

it("keeps the digits after the millisecond", () => {
  expect(encodeTime("2030-01-01T00:00:00.000010200Z")).toBe("#2030-01-01T00:00:00.000Z0102");
});

it.each(["2030-02-29", "2030-13-01", "2030-01-00", "2030-01-01T24:00Z", "2030-01-01T00:00:00", 1.5])("takes %s for no time", (value) => {
  expect(encodeTime(value)).toBeUndefined();
});
