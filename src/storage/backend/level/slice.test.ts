import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Level } from "level";
import { expect, onTestFinished, test } from "vitest";
import { readSlice } from "./slice.ts";

test("an iterator that the garbage collector has not got to yet holds no copy of what it read", async () => {
  const directory = await mkdtemp(join(tmpdir(), "holdfast-slice-"));
  const db = new Level<Uint8Array, Uint8Array>(directory, { keyEncoding: "view", valueEncoding: "view", compression: false });
  onTestFinished(() => db.close().then(() => rm(directory, { recursive: true })));
  for (let n = 0; n < 4; n += 1) await db.put(Uint8Array.of(1, n), new Uint8Array(100_000).fill(7));
  const uncollected: unknown[] = [];
  const iterator = (options: object) => {
    uncollected.push(db.iterator(options));
    return uncollected.at(-1);
  };
  const before = process.memoryUsage.rss();
  let bytes = 0;
  for (let n = 0; n < 1500; n += 1) {
    for (const [, value] of await readSlice({ iterator } as typeof db, { gte: Uint8Array.of(1) }, 100)) bytes += value.length;
  }
  expect(bytes).toBe(600e6);
  expect(process.memoryUsage.rss() - before).toBeLessThan(bytes / 2);
});

test("a store can be closed at any moment of a read", async () => {
  const directory = await mkdtemp(join(tmpdir(), "holdfast-slice-"));
  onTestFinished(() => rm(directory, { recursive: true }));
  const db = new Level<Uint8Array, Uint8Array>(directory, { keyEncoding: "view", valueEncoding: "view" });
  await db.put(Uint8Array.of(1), new Uint8Array(100_000));
  let closed: Promise<void> | undefined;
  const iterator = (options: object) => {
    const made = db.iterator(options);
    const seek = made.seek.bind(made);
    // Right behind it the copy is dropped, by a read that the closing has to wait for.
    made.seek = (key: Uint8Array) => {
      seek(key);
      closed = Promise.resolve().then(() => db.close());
    };
    return made;
  };
  expect(await readSlice({ iterator } as typeof db, { gte: Uint8Array.of(1) }, 100)).toHaveLength(1);
  await closed;
  expect(db.status).toBe("closed");
});
