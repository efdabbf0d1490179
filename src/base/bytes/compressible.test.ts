import { randomBytes } from "node:crypto";
import { expect, it } from "vitest";
import { looksCompressible } from "./compressible.ts";

it("distinguishes text and zeros from random bytes", () => {
  const text = Buffer.from(
    JSON.stringify(Array.from({ length: 200 }, (_, i) => ({ name: `pod-${i}`, uid: randomBytes(8).toString("hex") }))),
  );
  expect([text, new Uint8Array(5000)].map(looksCompressible)).toEqual([true, true]);
  const mistaken = Array.from({ length: 200 }, (_, i) => randomBytes(256 + 40 * i)).filter(looksCompressible);
  expect(mistaken.length).toBeLessThan(3);
});
