/**
 * What lies in a member's directory may be the last that there is: it is read, whatever is wrong
 * with it, and never written.
 */
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { latin1Bytes, latin1Text } from "../../../base/bytes/bytes.ts";
import type { Backend } from "../backend.ts";
import { createBatch } from "../batch.ts";
import { BackendCorruptError } from "../errors.ts";
import { checkStore } from "./check.ts";
import { openLevelCopy, recoverLevelCopy } from "./copy.ts";
import { LevelBackend } from "./level.ts";
import { TableChecker } from "./table-check.ts";

/** Written once, as changes of keys are: "k" and a number. */
const CHANGES = 2000;
let directory: string;
let store: string;

beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), "holdfast-copy-"));
  store = join(directory, "db");
  const backend = await LevelBackend.open({ directory: store });
  for (let part = 0; part < 4; part += 1) {
    const batch = createBatch();
    for (let i = part; i < CHANGES; i += 4) batch.put(changeKey(i), latin1Bytes(`${i} `.repeat(20)));
    // Rows of the other kind are written again and again, or go.
    batch.put(latin1Bytes("l-changes"), latin1Bytes(String(part)));
    batch.put(latin1Bytes(`l-goes-${part}`), latin1Bytes("1"));
    if (part > 0) batch.delete(latin1Bytes(`l-goes-${part - 1}`));
    await backend.write(batch);
    // The last part is in the log, the others are in tables.
    if (part < 3) await backend.checkpoint();
  }
  await backend.close();
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

function changeKey(i: number): Uint8Array {
  return latin1Bytes(`k${String(i).padStart(6, "0")}`);
}

async function rowsOf(backend: Backend): Promise<Map<string, string>> {
  const rows = new Map<string, string>();
  const iterator = backend.iterate({ gte: Uint8Array.of(0) });
  for (let slice = await iterator.next(1000); slice.length > 0; slice = await iterator.next(1000)) {
    for (const [key, value] of slice) rows.set(latin1Text(key), latin1Text(value));
  }
  await iterator.close();
  await backend.close();
  return rows;
}

async function drain(steps: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of steps);
}

function bytesOfFiles(): Map<string, string> {
  return new Map(readdirSync(store).map((name) => [name, readFileSync(join(store, name), "latin1")]));
}

function change(ending: string, edit: (bytes: Buffer) => Uint8Array): void {
  const name = readdirSync(store)
    .filter((one) => one.endsWith(ending) || one.startsWith(ending))
    .sort()[0] as string;
  writeFileSync(join(store, name), edit(readFileSync(join(store, name))));
}

async function expectEverything(backend: Backend): Promise<void> {
  const rows = await rowsOf(backend);
  expect(rows.size).toBe(CHANGES + 2);
  for (let i = 0; i < CHANGES; i += 1) expect(rows.get(latin1Text(changeKey(i)))).toBe(`${i} `.repeat(20));
  expect([rows.get("l-changes"), rows.get("l-goes-3")]).toEqual(["3", "1"]);
}

test("a copy has every row, takes what is written, and leaves the store as it was", async () => {
  const before = bytesOfFiles();
  const copy = await openLevelCopy(store, join(directory, "copy"));
  const batch = createBatch();
  batch.put(changeKey(CHANGES), latin1Bytes("new"));
  await copy.write(batch);
  await copy.defragment();
  expect((await rowsOf(copy)).size).toBe(CHANGES + 3);
  await expectEverything(await recoverLevelCopy(store, join(directory, "recovered")));
  expect(bytesOfFiles()).toEqual(before);
});

test("a copy with a truncated manifest never writes to the original store's files", async () => {
  const whole = readFileSync(join(store, readdirSync(store).find((name) => name.startsWith("MANIFEST")) as string));
  for (let end = whole.byteLength - 1; end > 0; end -= 7) {
    change("MANIFEST", () => whole.subarray(0, end));
    const before = bytesOfFiles();
    const copy = join(directory, `copy-${end}`);
    const opened = await openLevelCopy(store, copy).then(
      (backend) => backend,
      (error: unknown) => error,
    );
    if (opened instanceof LevelBackend) {
      await opened.defragment();
      await opened.close();
    } else expect(opened).toBeInstanceOf(BackendCorruptError);
    expect(bytesOfFiles()).toEqual(before);
  }
  await expectEverything(await recoverLevelCopy(store, join(directory, "recovered")));
});

test("damage in a table is named without opening it, and costs the rows there", async () => {
  await checkStore(store);
  // LevelDB would end the process over such a block.
  change(".ldb", (bytes) => bytes.fill(0, 9000, 9512));
  const before = bytesOfFiles();
  await expect(checkStore(store)).rejects.toThrow(/the table \d+\.ldb has a damaged block at offset \d+/);
  await expect(openLevelCopy(store, join(directory, "copy"))).rejects.toThrow(BackendCorruptError);
  const rows = await rowsOf(await recoverLevelCopy(store, join(directory, "recovered")));
  expect(rows.size).toBeGreaterThan(CHANGES - 40);
  expect(rows.size).toBeLessThan(CHANGES);
  expect(bytesOfFiles()).toEqual(before);
});

test.each([
  ["CURRENT is missing", () => rmSync(join(store, "CURRENT"))],
  ["the manifest has lost its last record", () => change("MANIFEST", (bytes) => bytes.subarray(0, -1))],
])("a store is rejected before LevelDB deletes its tables when %s", async (_what, damage) => {
  damage();
  const before = bytesOfFiles();
  await expect(LevelBackend.open({ directory: store })).rejects.toThrow(BackendCorruptError);
  expect(bytesOfFiles()).toEqual(before);
});

test("an unfinished table and a torn manifest record, which a crash leaves, are no damage", async () => {
  writeFileSync(join(store, "000099.ldb"), "unfinished");
  change("MANIFEST", (bytes) => Buffer.concat([bytes, Uint8Array.of(1, 2, 3, 4, 200, 0, 1, 2)]));
  await expectEverything(await LevelBackend.open({ directory: store }));
});

test("a bit is found wherever it is in a table: rows, filter, index and footer", async () => {
  const name = readdirSync(store).find((one) => one.endsWith(".ldb")) as string;
  const bytes = readFileSync(join(store, name));
  const table = { path: join(directory, name), name, sizeBytes: bytes.length };
  const checker = new TableChecker();
  const footer = bytes.length - 48;
  const places = [footer, footer + 3, bytes.length - 8, bytes.length - 1];
  for (let at = footer - 1; at > 0; at -= Math.ceil((footer - at) / 10)) places.push(at);
  for (const at of places) {
    writeFileSync(table.path, bytes.with(at, (bytes[at] as number) ^ 1));
    await expect(drain(checker.check(table)), `byte ${at}`).rejects.toThrow(BackendCorruptError);
  }
});

test("a table that is truncated while the store is open is noticed by a check, before LevelDB reads it", async () => {
  const backend = await LevelBackend.open({ directory: store });
  expect(await backend.get(changeKey(0))).toBeDefined();
  const found = new Promise((resolve) => backend.onFailure(resolve));
  change(".ldb", (bytes) => bytes.subarray(0, 100));
  await expect(drain(backend.checkFiles())).rejects.toThrow(BackendCorruptError);
  expect(await found).toBeInstanceOf(BackendCorruptError);
  await expect(backend.get(changeKey(0))).rejects.toThrow(BackendCorruptError);
  await backend.close();
});

test("without the index of a table its rows are found all the same", async () => {
  change(".ldb", (bytes) => bytes.subarray(0, bytes.byteLength - 20));
  await expect(checkStore(store)).rejects.toThrow(/has \d+ bytes instead of/);
  await expectEverything(await recoverLevelCopy(store, join(directory, "recovered")));
});

test("damage in the log costs the batch that it hits", async () => {
  const rows = async (): Promise<number> =>
    (await rowsOf(await recoverLevelCopy(store, join(directory, `recovered-${Math.random()}`)))).size;
  expect(await rows()).toBe(CHANGES + 2);
  change(".log", (bytes) => {
    bytes[bytes.byteLength >> 1] = (bytes[bytes.byteLength >> 1] as number) ^ 1;
    return bytes;
  });
  // The rest of the state is that of the batch before: its row that goes has not gone yet.
  expect(await rows()).toBe((CHANGES * 3) / 4 + 2);
});
