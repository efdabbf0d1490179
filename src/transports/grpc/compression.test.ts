import { readFile } from "node:fs/promises";
import { gunzipSync, gzipSync } from "node:zlib";
import { describe, expect, it } from "vitest";
import { compress, decompress } from "./compression.ts";

const LIMIT = 2_000_000;

describe("gzip", () => {
  it("gives back what went in, small and large, and stops at the limit", async () => {
    for (const bytes of [Buffer.alloc(0), Buffer.from("small"), Buffer.alloc(60_000, "a"), Buffer.alloc(1_900_000, "ab")]) {
      const packed = await compress(bytes);
      expect(gunzipSync(packed).equals(bytes)).toBe(true);
      expect(Buffer.from(await decompress(packed, LIMIT)).equals(bytes)).toBe(true);
    }
    // Small when it comes, and more than allowed when it is unpacked.
    const bomb = gzipSync(Buffer.alloc(LIMIT + 1));
    expect(bomb.byteLength).toBeLessThan(4096);
    await expect(decompress(bomb, LIMIT)).rejects.toMatchObject({ grpcCode: 8 });
    await expect(decompress(bomb.subarray(0, 50), LIMIT)).rejects.toMatchObject({ message: expect.stringContaining("unexpected EOF") });
    const altered = Buffer.from(gzipSync("message"));
    altered[altered.byteLength - 5] = (altered.at(-5) as number) ^ 1;
    await expect(decompress(altered, LIMIT)).rejects.toMatchObject({ message: expect.stringContaining("invalid checksum") });
  });

  it("processing many messages starves neither the thread pool nor the event loop", async () => {
    const done: string[] = [];
    const large = gzipSync(Buffer.alloc(1_900_000));
    const messages = Array.from({ length: 200 }, async () => {
      await decompress(large, LIMIT);
      done.push("large");
    });
    const file = readFile(import.meta.filename).then(() => done.push("file"));
    const small = Array.from({ length: 500 }, async () => {
      await compress(Buffer.from("m"));
      done.push("small");
    });
    const turn = new Promise((resolve) => setImmediate(resolve)).then(() => done.push("turn"));
    await Promise.all([...messages, file, ...small, turn]);
    // With all threads taken the file would be read behind all messages.
    expect(done.slice(0, done.indexOf("file")).filter((what) => what === "large").length).toBeLessThan(100);
    expect(done.slice(0, done.indexOf("turn")).filter((what) => what === "small").length).toBeLessThan(200);
  });
});
