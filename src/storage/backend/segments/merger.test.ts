/** What merges promise about the size of a store, about free disk space, and about deleted bytes. */
import { expect, it } from "vitest";
import { importFaulty } from "../../../../test/support/faulty-code.ts";
import { objectBursts } from "../../../../test/support/object-bursts.ts";
import { contentsOf, DIRECTORY, Machine, noise, revision } from "../../../../test/support/segment-machine.ts";
import { searchableBytes } from "../../../../test/support/store-search.ts";
import { seededRandom } from "../../../base/random.ts";
import type { Backend, BackendBatch } from "../backend.ts";
import { createBatch } from "../batch.ts";
import { BackendSpaceError } from "../errors.ts";
import { FORMAT_3_KEY } from "../row-spaces.ts";

const SECRET = "a secret 7f3c9e1d0b85a246";
const RESERVE_BYTES = 128 << 20;

function write(backend: Backend, change: (batch: BackendBatch) => void): Promise<void> {
  const batch = createBatch();
  change(batch);
  return backend.write(batch);
}

const upgrade = (backend: Backend): Promise<void> => write(backend, (batch) => batch.put(FORMAT_3_KEY, Uint8Array.of(1)));

async function storeOf(format: 2 | 3, values: readonly Uint8Array[], machine = new Machine()) {
  const backend = await machine.open(4 << 20);
  if (format === 3) await upgrade(backend);
  for (let from = 0; from < values.length; from += 50) {
    await write(backend, (batch) => {
      for (const [i, value] of values.slice(from, from + 50).entries()) batch.put(revision(from + i + 1), value);
    });
  }
  return { machine, backend, plainBytes: values.reduce((sum, { length }) => sum + length, 0) };
}

function hasSecret({ disk }: Machine): boolean {
  return disk.filesBelow(DIRECTORY).some((path) => searchableBytes(path, disk.peek(path)).includes(SECRET));
}

it("a conversion splits more kinds than one dictionary holds, and meets its estimate", async () => {
  const { machine, backend, plainBytes } = await storeOf(2, objectBursts(seededRandom(1), 80, 120));
  const expected = await contentsOf(backend);
  await backend.reclaim?.();
  const estimate = backend.formatStatus?.().convertedFileBytes ?? 0;
  await upgrade(backend);
  await backend.reclaim?.();
  expect(backend.formatStatus?.().brotliBytes).toBe(0);
  expect(machine.disk.filesBelow(DIRECTORY).length).toBeGreaterThan(2);
  expect(machine.fileBytes).toBeLessThan(plainBytes / 3);
  expect(Math.abs(estimate / machine.fileBytes - 1)).toBeLessThan(0.2);
  await backend.close();
  const converted = await contentsOf(await machine.open());
  expect([...expected].filter(([key, checksum]) => converted.get(key) !== checksum)).toEqual([]);
});

it("a sealed segment whose first rows differ from its later ones gets a better dictionary, once", async () => {
  const { machine, backend, plainBytes } = await storeOf(3, objectBursts(seededRandom(1), 6, 1000));
  expect(backend.isReclaimDue?.()).toBe(true);
  const [before, expected] = [machine.fileBytes, await contentsOf(backend)];
  expect(before).toBeGreaterThan(plainBytes / 2);
  await backend.reclaim?.();
  expect(backend.isReclaimDue?.()).toBe(false);
  expect(before - machine.fileBytes).toBeGreaterThan(2.5 * 2 ** 20);
  await backend.close();
  const files = machine.disk.filesBelow(DIRECTORY);
  const reopened = await machine.open();
  await reopened.reclaim?.();
  expect(machine.disk.filesBelow(DIRECTORY)).toEqual(files);
  await reopened.defragment();
  expect(machine.fileBytes).toBeLessThan(plainBytes / 3);
  expect(await contentsOf(reopened)).toEqual(expected);
});

it("a segment that no dictionary would improve is not rewritten", async () => {
  const value = noise(seededRandom(1), 50_000);
  const { machine, backend } = await storeOf(3, new Array<Uint8Array>(150).fill(value));
  const files = machine.disk.filesBelow(DIRECTORY);
  expect(files.length).toBeGreaterThan(1);
  await backend.reclaim?.();
  expect(machine.disk.filesBelow(DIRECTORY)).toEqual(files);
});

it("a conversion stops when the space for writes runs low, says what it needs, and resumes with that", async () => {
  const { machine, backend } = await storeOf(2, objectBursts(seededRandom(1), 2, 1000));
  await upgrade(backend);
  const { faults } = machine.disk;
  const files = machine.disk.filesBelow(DIRECTORY);
  await backend.reclaim?.((_busyMs, bytes) => {
    if (bytes > 0) faults.freeBytes = RESERVE_BYTES;
    return undefined;
  });
  expect(machine.disk.filesBelow(DIRECTORY)).toEqual(files);
  faults.freeBytes = backend.formatStatus?.().awaitedFreeBytes;
  expect(faults.freeBytes).toBeGreaterThan(RESERVE_BYTES);
  expect(faults.freeBytes).toBeLessThan(RESERVE_BYTES + (1 << 20));
  faults.freeBytes = (faults.freeBytes ?? 0) + (64 << 10);
  await backend.reclaim?.();
  expect(backend.formatStatus?.()).toEqual({ format: 3, brotliBytes: 0 });
});

it.for([2, 3] as const)("a defragmentation of format %i fails without disk space, and erases with it", async (format) => {
  const { machine, backend } = await storeOf(format, [Buffer.from(SECRET), noise(seededRandom(1), 500_000)]);
  await write(backend, (batch) => batch.delete(revision(1)));
  machine.disk.faults.freeBytes = (4 << 20) + 100_000;
  await expect(backend.defragment()).rejects.toThrow(BackendSpaceError);
  machine.disk.faults.freeBytes = undefined;
  await backend.defragment();
  machine.crash("power-loss", seededRandom(1));
  expect(hasSecret(machine)).toBe(false);
});

it.for([2, 3] as const)("a defragmentation of format %i erases a replaced row from a segment without deletions, once", async (format) => {
  const { machine, backend } = await storeOf(format, objectBursts(seededRandom(1), 2, 300));
  for (const password of [SECRET, "another"]) await write(backend, (batch) => batch.put(Buffer.from("Uu"), Buffer.from(password)));
  expect(hasSecret(machine)).toBe(true);
  await backend.defragment();
  expect(hasSecret(machine)).toBe(false);
  const files = machine.disk.filesBelow(DIRECTORY);
  await backend.defragment();
  expect(machine.disk.filesBelow(DIRECTORY)).toEqual(files);
});

/** Half of the rows have the secret. They are deleted after the conversion has sampled them. */
async function keepsSampledSecret(machine: Machine): Promise<boolean> {
  const values = objectBursts(seededRandom(1), 2, 1000).map((value, i) => (i < 1000 ? Buffer.concat([Buffer.from(SECRET), value]) : value));
  const { backend } = await storeOf(2, values, machine);
  await upgrade(backend);
  let pauses = 0;
  await backend.reclaim?.(async () => {
    pauses += 1;
    if (pauses !== 8) return;
    await write(backend, (batch) => {
      for (let main = 1; main <= 1000; main += 1) batch.delete(revision(main));
    });
  });
  expect(backend.valueBytes(revision(1))).toBeUndefined();
  await backend.defragment();
  return hasSecret(machine);
}

it("a row that is deleted after it was sampled does not outlive a defragmentation in a dictionary", async () => {
  expect(await keepsSampledSecret(new Machine())).toBe(false);
  const faulty = await importFaulty<{ Machine: typeof Machine }>(["merge-skips-sampled-rows"], "test/support/segment-machine.ts");
  expect(await keepsSampledSecret(new faulty.Machine())).toBe(true);
});
