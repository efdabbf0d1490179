/** The guarantees that store format 3 must keep, although its rows depend on a dictionary. */
import { expect, it } from "vitest";
import { contentsOf, DIRECTORY, Machine, prose, revision } from "../../../../test/support/segment-machine.ts";
import { seededRandom } from "../../../base/random.ts";
import type { Backend } from "../backend.ts";
import { createBatch } from "../batch.ts";
import { MemoryBackend } from "../memory.ts";
import { recoverSegments } from "./recover.ts";

const ROWS = 400;
const ROW_BYTES = 8000;
const SECRET = "a secret 7f3c9e1d0b85a246";

async function write(backend: Backend, key: Uint8Array, value?: Uint8Array): Promise<void> {
  const batch = createBatch();
  if (value === undefined) batch.delete(key);
  else batch.put(key, value);
  await backend.write(batch);
}

/** All rows are in the active segment. The first has the secret. */
async function storeOf(format: 2 | 3): Promise<{ machine: Machine; backend: Backend }> {
  const machine = new Machine();
  const backend = await machine.open(Number.POSITIVE_INFINITY);
  const random = seededRandom(1);
  for (let main = 1; main <= ROWS; main += 1) {
    await write(backend, revision(main), Buffer.concat([Buffer.from(main === 1 ? SECRET : ""), prose(random, ROW_BYTES)]));
  }
  return { machine, backend: format === 2 ? await machine.reopenAsFormat2(backend, Number.POSITIVE_INFINITY) : backend };
}

function secretsIn({ disk }: Machine): number {
  return disk
    .filesBelow(DIRECTORY)
    .reduce((sum, path) => sum + Buffer.from(disk.peek(path)).toString("latin1").split(SECRET).length - 1, 0);
}

it("a defragmentation removes a deleted row from the dictionary too", async () => {
  const { machine, backend } = await storeOf(3);
  expect(secretsIn(machine)).toBe(4);
  await write(backend, revision(1));
  await backend.defragment();
  expect(secretsIn(machine)).toBe(0);
});

it.for(["active", "sealed"])("a damaged spot in the %s segment costs only the rows that are stored there", async (kind) => {
  const { machine, backend } = await storeOf(3);
  if (kind === "sealed") await backend.defragment();
  const expected = await contentsOf(backend);
  await backend.close();
  const path = machine.disk.filesBelow(DIRECTORY).find((file) => machine.disk.peek(file).length > 0) as string;
  const spot = new Uint8Array(16_384);
  let mostLost = 0;
  for (let at = 0; at < machine.fileBytes; at += spot.length) {
    const { disk, catalog } = machine.copy();
    await (await disk.open(path)).write(at, spot);
    const target = new MemoryBackend();
    await recoverSegments({ disk, directory: DIRECTORY, catalog: new MemoryBackend(catalog), isCatalogWhole: true }, target);
    const found = await contentsOf(target);
    mostLost = Math.max(mostLost, [...expected].filter(([key, checksum]) => found.get(key) !== checksum).length);
  }
  expect(mostLost).toBeGreaterThan(0);
  // A stored row has more than 1,500 bytes. The loss of the dictionary would cost over a hundred rows.
  expect(mostLost).toBeLessThanOrEqual(Math.ceil(spot.length / 1500) + 1);
});

it("a damaged start of the active segment does not cost its later rows", async () => {
  const { machine, backend } = await storeOf(3);
  const expected = await contentsOf(backend);
  await backend.close();
  const { disk, catalog } = machine;
  await (await disk.open(disk.filesBelow(DIRECTORY)[0] as string)).write(0, new Uint8Array(256 << 10));
  const target = new MemoryBackend();
  await recoverSegments({ disk, directory: DIRECTORY, catalog: new MemoryBackend(catalog), isCatalogWhole: true }, target);
  const found = await contentsOf(target);
  expect([...expected].filter(([key, checksum]) => found.get(key) !== checksum).length).toBeLessThan(ROWS / 4);
});

it("reclaims convert a store of format 2, and wait while disk space is short", async () => {
  const { machine, backend } = await storeOf(2);
  expect(backend.formatStatus?.().format).toBe(2);
  expect(backend.getQuickly?.(revision(1))).toBeUndefined();
  const expected = await contentsOf(backend);
  machine.disk.faults.freeBytes = 64 << 20;
  await backend.reclaim?.();
  expect(backend.formatStatus?.().brotliBytes).toBeGreaterThan(ROWS * ROW_BYTES);
  machine.disk.faults.freeBytes = undefined;
  await backend.reclaim?.();
  await backend.close();
  const converted = await machine.open();
  expect(converted.formatStatus?.()).toEqual({ format: 3, brotliBytes: 0 });
  expect(converted.getQuickly?.(revision(ROWS))).toHaveLength(ROW_BYTES);
  expect(await contentsOf(converted)).toEqual(expected);
});

it("the first write switches to format 3, and its rows never count as unconverted", async () => {
  const { machine, backend } = await storeOf(2);
  await backend.checkpoint();
  const before = backend.formatStatus?.();
  expect(before?.format).toBe(2);
  await write(backend, revision(ROWS + 1), prose(seededRandom(2), ROW_BYTES));
  await backend.close();
  const reopened = await machine.open();
  expect(reopened.formatStatus?.()).toEqual({ ...before, format: 3 });
  expect(reopened.getQuickly?.(revision(ROWS + 1))).toHaveLength(ROW_BYTES);
});

it("a new store needs no conversion", async () => {
  const backend = await new Machine().open();
  await write(backend, revision(1), prose(seededRandom(1), ROW_BYTES));
  expect(backend.formatStatus?.()).toEqual({ format: 3, brotliBytes: 0 });
});

it("does not rewrite a segment again because its dictionary is most of it", async () => {
  const machine = new Machine();
  const backend = await machine.open(Number.POSITIVE_INFINITY);
  for (let main = 1; main <= 50; main += 1) await write(backend, revision(main), Buffer.alloc(ROW_BYTES, main));
  await backend.defragment();
  const files = machine.disk.filesBelow(DIRECTORY);
  await backend.reclaim?.();
  expect(machine.disk.filesBelow(DIRECTORY)).toEqual(files);
});
