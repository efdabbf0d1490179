import { createHash, randomBytes } from "node:crypto";
import { expect, test } from "vitest";
import { sha256Stream } from "./sha256-stream.ts";

const LONG = 2 ** 40;

test.for([
  [0, [0, 5]],
  [LONG, []],
  [LONG, [2 << 20]],
  [LONG, [1, 5 << 20, 0, 32_768, (1 << 20) - 32_769, 7]],
] as const)("a stream that is announced with %i bytes has the digest of its pieces: %j", async ([expectedBytes, lengths]) => {
  const pieces = lengths.map((length) => randomBytes(length));
  const stream = await sha256Stream(expectedBytes);
  try {
    for (const piece of pieces) await stream.update(piece);
    expect(Buffer.from(await stream.digest())).toEqual(createHash("sha256").update(Buffer.concat(pieces)).digest());
  } finally {
    stream.close();
  }
});

test("it fails when its worker has ended", async () => {
  const stream = await sha256Stream(LONG);
  stream.close();
  const finish = async (): Promise<Uint8Array> => {
    await stream.update(new Uint8Array(16 << 20));
    return stream.digest();
  };
  await expect(finish()).rejects.toThrow("aborted");
});
