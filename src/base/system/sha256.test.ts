import { createHash, randomBytes } from "node:crypto";
import { expect, it, onTestFinished } from "vitest";
import { sha256Of } from "./sha256.ts";

it.for([1000, 1 << 30])("hashes a stream that is announced with %i bytes, in pieces of any size", async (streamBytes) => {
  const pieces = [0, 1, 512 << 10, 3 << 20, 32_768, (512 << 10) - 32_769].map((length) => randomBytes(length));
  const hash = await sha256Of(streamBytes);
  onTestFinished(() => hash.close());
  for (const piece of pieces) await hash.update(piece);
  expect(Buffer.from(await hash.digest())).toEqual(createHash("sha256").update(Buffer.concat(pieces)).digest());
});

it("rejects an update once its thread has ended", async () => {
  const hash = await sha256Of(1 << 30);
  hash.close();
  await expect(hash.update(new Uint8Array(256 << 20))).rejects.toThrow("has ended");
});
