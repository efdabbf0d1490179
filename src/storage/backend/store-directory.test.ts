import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, watch, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Level } from "level";
import { afterEach, beforeEach, expect, it } from "vitest";
import { describeBackend } from "../../../test/support/backend.contract.ts";
import { programOf } from "../../../test/support/built.ts";
import { SmallFileSystem } from "../../../test/support/small-file-system.ts";
import { crc32 } from "../../base/bytes/bytes.ts";
import { type Logger, silentLogger } from "../../base/logger.ts";
import type { Backend } from "./backend.ts";
import { createBatch } from "./batch.ts";
import { BackendCorruptError, DataDirectoryLockedError } from "./errors.ts";
import { LevelBackend } from "./level/level.ts";
import { linkKey } from "./row-spaces.ts";
import { slicesOf } from "./slices.ts";
import { openCopy, openStoreDirectory, recoverCopy } from "./store-directory.ts";

let root: string;
let store: string;
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "holdfast-store-"));
  store = join(root, "db");
});
afterEach(() => rmSync(root, { recursive: true, force: true }));

describeBackend("a store's directory", () => openStoreDirectory(store, { segmentBytes: 200_000 }));

/** Closes the backend. */
async function digestOf(backend: Backend): Promise<number> {
  let digest = 0;
  try {
    for await (const rows of slicesOf(backend, { gte: new Uint8Array(0) }))
      for (const [key, value] of rows) digest = crc32(value, crc32(key, digest));
  } finally {
    await backend.close();
  }
  return digest;
}

async function fill(backend: Backend, batches = 10): Promise<number> {
  for (let n = 0; n < batches; n += 1) {
    const batch = createBatch();
    for (let i = 0; i < 50; i += 1) batch.put(linkKey(n + 1, i), i < 25 ? randomBytes(3000) : Buffer.alloc(3000, i));
    batch.put(Buffer.from(`l${n % 3}`), randomBytes(20));
    batch.delete(linkKey(n, 7));
    await backend.write(batch);
  }
  return digestOf(backend);
}

function filesOf(directory: string): Map<string, number> {
  const files = readdirSync(directory, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  return new Map(files.map(({ parentPath, name }) => [join(parentPath, name), crc32(readFileSync(join(parentPath, name)))]));
}

it("a member converts a store of format 1, and a tool leaves it", async () => {
  const digest = await fill(await LevelBackend.open({ directory: store }));
  expect(await digestOf(await openStoreDirectory(store))).toBe(digest);
  expect(readdirSync(store)).not.toContain("format-2");
  expect(await digestOf(await openStoreDirectory(store, { upgrade: silentLogger }))).toBe(digest);
  expect(readdirSync(store).sort()).toEqual(["CURRENT", "format-2"]);
});

it("a store of format 1 is not opened for a member, and stays whole, while its copy does not fit", async (context) => {
  const disk = SmallFileSystem.mount(join(root, "small"), 32) ?? context.skip("nothing can be mounted here");
  try {
    const directory = join(disk.path, "db");
    const digest = await fill(await LevelBackend.open({ directory }));
    const filling: Logger = { ...silentLogger, info: () => disk.leave(200_000) };
    await expect(openStoreDirectory(directory, { upgrade: filling })).rejects.toThrow(/ENOSPC/);
    expect(readdirSync(directory)).not.toContain("format-2");
    await expect(openStoreDirectory(directory, { upgrade: silentLogger })).rejects.toThrow(/needs [\d.]+ MB of free disk space/);
    disk.free();
    expect(await digestOf(await openStoreDirectory(directory, { upgrade: silentLogger }))).toBe(digest);
  } finally {
    disk.unmount();
  }
});

it("LevelDB fails on a store of segments with an I/O error, and changes nothing", async () => {
  const digest = await fill(await openStoreDirectory(store));
  const cause = { code: "LEVEL_IO_ERROR", message: expect.stringMatching(/format-2: Is a directory/) };
  await expect(new Level(store).open()).rejects.toMatchObject({ cause });
  expect(await digestOf(await openStoreDirectory(store))).toBe(digest);
});

it("a kill after any change of the directory in a conversion from format 1 leaves a whole store", { timeout: 600_000 }, async () => {
  const digest = await fill(await LevelBackend.open({ directory: store }), 40);
  const program = await programOf("test/support/convert-store-child.ts");
  const formats = new Set<string>();
  for (let events = 1, isKilled = true; isKilled; events += 1) {
    const copy = join(root, "copy");
    rmSync(copy, { recursive: true, force: true });
    cpSync(store, copy, { recursive: true });
    let seen = 0;
    const watcher = watch(copy, (event) => {
      if (event === "rename") seen += 1;
      if (seen === events) child.kill("SIGKILL");
    });
    const child = spawn(process.execPath, [program.path, copy], { stdio: "inherit" });
    const [status] = await once(child, "exit");
    watcher.close();
    isKilled = status === null;
    expect(status ?? 0).toBe(0);
    formats.add(readFileSync(join(copy, "CURRENT"), "utf8").slice(0, 6));
    expect(await digestOf(await openStoreDirectory(copy, { upgrade: silentLogger }))).toBe(digest);
    expect(readdirSync(copy).sort()).toEqual(["CURRENT", "format-2"]);
  }
  expect([...formats].sort()).toEqual(["MANIFE", "format"]);
});

it("has one opener at a time, and survives the loss of CURRENT but not that of its data", async () => {
  const first = await openStoreDirectory(store);
  await expect(openStoreDirectory(store)).rejects.toThrow(DataDirectoryLockedError);
  const digest = await fill(first);
  writeFileSync(join(store, "CURRENT"), "gormat-2\n");
  expect(await digestOf(await openStoreDirectory(store))).toBe(digest);
  rmSync(join(store, "format-2"), { recursive: true });
  await expect(openStoreDirectory(store)).rejects.toThrow(BackendCorruptError);
});

it("a copy takes writes and a recovery survives a lost catalog, and neither changes the store", async () => {
  const digest = await fill(await openStoreDirectory(store, { segmentBytes: 200_000 }));
  const before = filesOf(store);
  const copy = await openCopy(store, join(root, "copy"));
  const batch = createBatch();
  batch.put(linkKey(1000, 1), randomBytes(10));
  await copy.write(batch);
  await copy.defragment();
  expect(await digestOf(copy)).not.toBe(digest);
  expect(filesOf(store)).toEqual(before);
  rmSync(join(store, "format-2/catalog"), { recursive: true });
  await expect(openCopy(store, join(root, "second"))).rejects.toThrow(BackendCorruptError);
  expect(await digestOf(await recoverCopy(store, join(root, "recovered")))).toBe(digest);
});

it("the catalog's own logs stay small, and readers do not notice their rotation", async () => {
  const backend = await openStoreDirectory(store, { segmentBytes: 1000 });
  let isWriting = true;
  const read = async (): Promise<void> => {
    while (isWriting) {
      await backend.sizeBytes();
      for await (const _ of backend.checkFiles?.() ?? []) if (!isWriting) break;
    }
  };
  const write = async (): Promise<void> => {
    for (let n = 1; n <= 400; n += 1) {
      const batch = createBatch();
      batch.put(linkKey(n, 0), randomBytes(2000));
      await backend.write(batch);
    }
    isWriting = false;
  };
  await Promise.all([read(), write()]);
  const catalog = join(store, "format-2/catalog");
  const logs = readdirSync(catalog).filter((name) => /^(LOG|MANIFEST)/.test(name));
  const bytes = logs.reduce((sum, name) => sum + statSync(join(catalog, name)).size, 0);
  const digest = await digestOf(backend);
  expect(bytes).toBeLessThan(150_000);
  expect(await digestOf(await openStoreDirectory(store))).toBe(digest);
});

it("a rotation of the catalog's logs reports a damaged MANIFEST instead of dropping its later records", async () => {
  const backend = await openStoreDirectory(store, { segmentBytes: 1000 });
  const write = async (from: number, to: number): Promise<void> => {
    for (let n = from; n < to; n += 1) {
      const batch = createBatch();
      batch.put(linkKey(n, 0), randomBytes(2000));
      await backend.write(batch);
    }
  };
  await write(1, 50);
  const catalog = join(store, "format-2/catalog");
  const path = join(catalog, readFileSync(join(catalog, "CURRENT"), "utf8").trim());
  const manifest = readFileSync(path);
  const after = (record: number): number => record + 7 + manifest.readUInt16LE(record + 4);
  // LevelDB takes a record that ends past the file for a torn write.
  manifest.writeUInt16LE(0x7000, after(after(0)) + 4);
  writeFileSync(path, manifest);
  await expect(write(50, 80).finally(() => backend.close())).rejects.toThrow(BackendCorruptError);
  await expect(openStoreDirectory(store)).rejects.toThrow(BackendCorruptError);
});
