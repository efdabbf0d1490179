import { expect, it } from "vitest";
import { padded, stackOf, summaryOf } from "./error-text.ts";

it("keeps frames, causes and the members of an AggregateError, and no other property", () => {
  const secrets = { config: { token: "SECRET" }, errors: ["SECRET"] };
  const members = [Object.assign(new Error("over IPv6"), secrets), "over IPv4", { token: "SECRET" }, new URL("http://u:SECRET@localhost")];
  const stack = stackOf(Object.assign(new TypeError("fetch failed", { cause: new AggregateError(members) }), secrets));
  expect(stack).toMatch(/^TypeError: fetch failed\n +at .*error-text\.test.*by: AggregateError\n.*by: Error: over IPv6\n.*by: over IPv4/s);
  expect(stack).not.toContain("SECRET");
});

it("ends cyclic and endless chains of causes", () => {
  const cyclic = new Error("outer");
  cyclic.cause = new Error("inner", { cause: cyclic });
  expect(stackOf(cyclic)?.match(/Caused by/g)).toHaveLength(1);
  const endless = (): object => Object.defineProperty({ message: "again" }, "cause", { get: endless });
  expect(stackOf(endless())).toMatch(/more causes$/);
});

it.each(["x", "\0", "🐀"])("keeps the first frame and the cause of a huge message of %j", (character) => {
  const stack = stackOf(new Error(character.repeat(100_000), { cause: new Error("the reason") }));
  expect(stack).toMatch(/error-text\.test.*the reason/s);
  expect(Buffer.byteLength(JSON.stringify(stack))).toBeLessThanOrEqual(3000);
});

it("accepts any thrown value", () => {
  const { proxy, revoke } = Proxy.revocable({}, {});
  revoke();
  const thrown = ["text", undefined, null, Symbol("s"), { message: "quota", token: "SECRET" }, { token: "SECRET" }, proxy];
  const texts = ["text", "undefined", "null", "Symbol(s)", "quota", "an object without a message", expect.stringContaining("cannot")];
  expect(thrown.map(summaryOf)).toEqual(texts);
  expect(thrown.flatMap((one) => stackOf(one) ?? [])).toEqual([]);
});

it("pads stack traces to one stored size, also with escaped and multi-byte characters", () => {
  const stacks = ["at /app", "at C:\\Users\\José\n", stackOf(new Error("x".repeat(5000)))];
  expect(stacks.map((stack) => Buffer.byteLength(JSON.stringify(padded(stack))))).toEqual([3000, 3000, 3000]);
});
