import { describe, expect, it } from "vitest";
import { crc32, EMPTY_BYTES, equalBytes, utf8Bytes } from "./bytes.ts";

describe("crc32", () => {
  it("returns the seed for empty input in any buffer", () => {
    // zlib answers 0 for a null pointer, which is what an empty ArrayBuffer has, and every empty
    // array once its buffer was asked for.
    const asked = new Uint8Array(0);
    expect(asked.buffer.byteLength).toBe(0);
    for (const empty of [EMPTY_BYTES, asked, new Uint8Array(new ArrayBuffer(0)), new Uint8Array(9).subarray(4, 4), Buffer.alloc(0)]) {
      expect(crc32(empty, 0x12345678)).toBe(0x12345678);
      expect(crc32(empty)).toBe(0);
    }
    expect(crc32(utf8Bytes("56789"), crc32(utf8Bytes("1234")))).toBe(0xcbf43926);
  });
});

describe("equalBytes", () => {
  it("sees a difference in any byte, at the lengths where the way of comparing changes, too", () => {
    for (let length = 0; length <= 70; length += 1) {
      const bytes = Uint8Array.from({ length }, (_, i) => i);
      expect(equalBytes(bytes, bytes.slice())).toBe(true);
      expect(equalBytes(bytes, new Uint8Array(length + 1))).toBe(false);
      for (let at = 0; at < length; at += 1) expect(equalBytes(bytes, bytes.with(at, 200))).toBe(false);
    }
  });
});
