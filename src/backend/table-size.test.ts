import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { SmallFileSystem } from "../../test/support/small-file-system.ts";
import { type BackendBatch, createBatch, LevelBackend, RowSpace } from "./index.ts";
import { tableBytesFor } from "./table-size.ts";

const MIB = 1 << 20;

test("tables are small on small disks only", () => {
  expect(tableBytesFor(0)).toBe(MIB);
  expect(tableBytesFor(100 * MIB)).toBe(MIB);
  expect(tableBytesFor(4000 * MIB)).toBe(4 * MIB);
  expect(tableBytesFor(100_000 * MIB)).toBe(8 * MIB);
  expect(tableBytesFor(Number.POSITIVE_INFINITY)).toBe(8 * MIB);
});

/** A new store on a file system of that size; undefined when none can be mounted here. */
async function storeOn(megabytes: number): Promise<{ place: SmallFileSystem; backend: LevelBackend } | undefined> {
  const directory = mkdtempSync(join(tmpdir(), "holdfast-tables-"));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  const place = SmallFileSystem.mount(directory, megabytes);
  if (place === undefined) return undefined;
  onTestFinished(() => place.unmount());
  const backend = await LevelBackend.open({ directory: join(place.path, "db") });
  onTestFinished(() => backend.close());
  return { place, backend };
}

const revision = (n: number): Uint8Array => Uint8Array.of(RowSpace.revision, n >> 8, n & 255);

test("a store that fills most of its disk can be merged", async (context) => {
  const store = await storeOn(56);
  if (store === undefined) {
    context.skip("no file system can be mounted here");
    return;
  }
  const { backend } = store;
  const value = Buffer.alloc(100_000, 7);
  let revisions = 0;
  const write = async (rarely: boolean, bytes: number): Promise<void> => {
    const batch = createBatch();
    if (rarely) batch.put(Uint8Array.of(RowSpace.member), value.subarray(0, 10));
    batch.put(revision(revisions++), value.subarray(0, bytes));
    await backend.write(batch);
  };
  while (revisions < 400) await write(false, value.length);
  // Each of these tables spans the whole store, and reads that pass through one have LevelDB merge
  // it with what lies below.
  for (let round = 0; round < 10; round++) {
    await write(true, 10);
    await backend.checkpoint();
    for (let n = 0; n < 200; n++) expect((await backend.get(revision(n)))?.length).toBe(value.length);
  }
  expect(await backend.get(revision(revisions - 1))).toHaveLength(10);
}, 60_000);

test("removing rows gives room back on a disk that has little", async (context) => {
  const store = await storeOn(48);
  if (store === undefined) {
    context.skip("no file system can be mounted here");
    return;
  }
  const { place, backend } = store;
  const rows = 4000;
  const value = Buffer.alloc(10_000, 7);
  const eachBatch = async (change: (batch: BackendBatch, n: number) => void): Promise<void> => {
    for (let n = 0; n < rows; ) {
      const batch = createBatch();
      for (const end = n + 200; n < end; n++) change(batch, n);
      await backend.write(batch);
    }
  };
  await eachBatch((batch, n) => batch.put(revision(n), value));
  expect(place.freeBytes).toBeLessThan(12_000_000);
  // One in ten stays.
  await eachBatch((batch, n) => n % 10 > 0 && batch.delete(revision(n)));
  await backend.defragment();
  expect(place.freeBytes).toBeGreaterThan(40_000_000);
  for (let n = 0; n < rows; n += 10) expect(await backend.get(revision(n))).toHaveLength(value.length);
}, 60_000);
