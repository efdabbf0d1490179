import { createHash, randomBytes } from "node:crypto";
import { once } from "node:events";
import type { Worker } from "node:worker_threads";
import { expect, onTestFinished, test } from "vitest";
import { sha256Stream } from "./sha256-stream.ts";

const LONG = 2 ** 40;
const NEVER = new AbortController().signal;

test.for([
  [0, [0, 5]],
  [LONG, []],
  [LONG, [2 << 20]],
  [LONG, [1, 5 << 20, 0, 32_768, (1 << 20) - 32_769, 7]],
] as const)("a stream that is announced with %i bytes has the digest of its pieces: %j", async ([expectedBytes, lengths]) => {
  const pieces = lengths.map((length) => randomBytes(length));
  const stream = await sha256Stream(expectedBytes, NEVER);
  try {
    for (const piece of pieces) await stream.update(piece);
    expect(Buffer.from(await stream.digest())).toEqual(createHash("sha256").update(Buffer.concat(pieces)).digest());
  } finally {
    stream.close();
  }
});

test("it fails when its worker has ended", async () => {
  const stream = await sha256Stream(LONG, NEVER);
  stream.close();
  const finish = async (): Promise<Uint8Array> => {
    await stream.update(new Uint8Array(16 << 20));
    return stream.digest();
  };
  await expect(finish()).rejects.toThrow("aborted");
});

function watchWorkers(): Worker[] {
  const workers: Worker[] = [];
  const add = (worker: Worker): void => void workers.push(worker);
  process.on("worker", add);
  onTestFinished(() => void process.off("worker", add));
  return workers;
}

test("the signal ends the worker of a stream that is never closed", async () => {
  const workers = watchWorkers();
  const abort = new AbortController();
  await sha256Stream(LONG, abort.signal);
  const exited = once(workers[0] as Worker, "exit");
  abort.abort();
  await exited;
  expect(workers.map(({ threadId }) => threadId)).toEqual([-1]);
});

test("concurrent streams start at most two workers, and later ones start new workers", async () => {
  const workers = watchWorkers();
  for (const started of [2, 4]) {
    const streams = await Promise.all(Array.from({ length: 5 }, () => sha256Stream(LONG, NEVER)));
    for (const stream of streams) stream.close();
    expect(workers.length).toBe(started);
  }
});
