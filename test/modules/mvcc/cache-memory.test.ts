/** The caches' memory follows what is read. */
import { expect, it } from "vitest";
import { type HarnessOptions, MvccHarness } from "../../support/mvcc-harness.ts";

const MIB = 1 << 20;
const KEYS = 1000;
const VALUE = "v".repeat(30_000);

async function filled(
  options: HarnessOptions = {},
): Promise<{ h: MvccHarness; read(keys?: number): Promise<void>; wait(seconds: number): void }> {
  let nowMs = 0;
  const h = await MvccHarness.open({ cacheBytesMax: 8 * MIB, rangeCacheBytesMax: 64 * MIB, nowMs: () => nowMs, ...options });
  for (let n = 0; n < KEYS; n += 1) h.put(`k${n}`, VALUE);
  await h.flush();
  return {
    h,
    async read(keys = KEYS) {
      for (let n = 0; n < keys; n += 1) expect((await h.range(`k${n}`)).kvs[0]?.value.length).toBe(VALUE.length);
    },
    wait(seconds) {
      for (const endMs = nowMs + 1000 * seconds; nowMs < endMs; nowMs += 500) h.store.caches.age();
    },
  };
}

it("releases written values after a few seconds, unless they are read", async () => {
  const [unread, used] = [await filled(), await filled()];
  await used.read();
  for (const { wait } of [unread, used]) wait(11);
  expect(unread.h.store.caches.bytes).toBe(16 * MIB);
  expect(used.h.store.caches.bytes).toBeGreaterThan(26 * MIB);
});

it("caches a value from the backend on its second read, and releases it when it is no longer read", async () => {
  const { h, read, wait } = await filled();
  await h.restart();
  await read();
  expect(h.store.caches.bytes).toBe(0);
  await read();
  expect(h.store.caches.bytes).toBeGreaterThan(26 * MIB);
  for (let round = 0; round < 3; round += 1) {
    wait(20);
    expect(h.store.caches.bytes).toBeGreaterThan(26 * MIB);
    await read();
  }
  wait(35);
  expect(h.store.caches.bytes).toBe(16 * MIB);
  await read();
});

it("lets writes grow the cache only to 128 MiB", async () => {
  const h = await MvccHarness.open({ rangeCacheBytesMax: 256 * MIB });
  for (let n = 0; n < 5000; n += 1) h.put(`k${n}`, VALUE);
  expect(h.store.caches.bytes).toBe(128 * MIB);
});

it("releases a large value that is no longer read", async () => {
  const { h, wait } = await filled();
  h.put("large", "v".repeat(MIB));
  await h.restart();
  await h.range("large");
  expect(h.store.caches.bytes).toBeGreaterThan(MIB);
  wait(61);
  expect(h.store.caches.bytes).toBe(0);
});
