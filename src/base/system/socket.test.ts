import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { nextTurn } from "./next-turn.ts";
import { readChunks } from "./socket.ts";

async function connected(): Promise<[near: Socket, far: Socket]> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const far = connect((server.address() as AddressInfo).port, "127.0.0.1").setNoDelay();
  const [near] = (await once(server, "connection")) as [Socket];
  server.close();
  for (const socket of [near, far]) onTestFinished(() => void socket.on("error", () => undefined).destroy());
  return [near, far];
}

test("direct reads deliver chunks in order after unshifted bytes, and never overwrite them", async () => {
  const [near, far] = await connected();
  const sent = [randomBytes(5), randomBytes(7)];
  for (const head of [...sent].reverse()) near.unshift(head);
  const chunks: Uint8Array[] = [];
  let throughStream = 0;
  readChunks(near, (chunk) => chunks.push(chunk.bytes));
  near.on("data", (chunk: Buffer) => {
    throughStream += chunk.length;
  });
  for (const length of [1, 300, 8192, 8193, 40, 200_000, 3]) {
    sent.push(randomBytes(length));
    far.write(sent.at(-1) as Buffer);
    await nextTurn();
  }
  far.end();
  await once(near, "end");
  expect(Buffer.concat(chunks).equals(Buffer.concat(sent))).toBe(true);
  expect(throughStream).toBe(12);
});

test("a socket that is paused is not read on, and loses nothing", async () => {
  const [near, far] = await connected();
  const sent = randomBytes(2_000_000);
  const chunks: Uint8Array[] = [];
  readChunks(near, (chunk) => {
    if (chunks.push(chunk.bytes) === 3) near.pause();
  });
  far.end(sent);
  await once(near, "pause");
  for (let turn = 0; turn < 50; turn += 1) await nextTurn();
  expect(chunks.length).toBeLessThanOrEqual(4);
  await once(near.resume(), "end");
  expect(Buffer.concat(chunks).equals(sent)).toBe(true);
});
