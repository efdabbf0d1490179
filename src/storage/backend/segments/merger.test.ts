/** What merges promise about the size of a store, about free disk space, and about deleted bytes. */
import { expect, it } from "vitest";
import { importFaulty } from "../../../../test/support/faulty-code.ts";
import { objectBursts, randomHex } from "../../../../test/support/object-bursts.ts";
import { contentsOf, DIRECTORY, Machine, noise, revision } from "../../../../test/support/segment-machine.ts";
import { searchableBytes } from "../../../../test/support/store-search.ts";
import { seededRandom } from "../../../base/random.ts";
import type { Backend, BackendBatch } from "../backend.ts";
import { createBatch } from "../batch.ts";
import { BackendSpaceError } from "../errors.ts";

const SECRET = "a secret 7f3c9e1d0b85a246";
const RESERVE_BYTES = 128 << 20;

function write(backend: Backend, change: (batch: BackendBatch) => void): Promise<void> {
  const batch = createBatch();
  change(batch);
  return backend.write(batch);
}

async function storeOf(format: 2 | 3, values: readonly Uint8Array[], machine = new Machine(), segmentBytes = 4 << 20) {
  const backend = await machine.open(segmentBytes);
  for (let from = 0; from < values.length; from += 50) {
    await write(backend, (batch) => {
      for (const [i, value] of values.slice(from, from + 50).entries()) batch.put(revision(from + i + 1), value);
    });
  }
  const plainBytes = values.reduce((sum, { length }) => sum + length, 0);
  return { machine, backend: format === 2 ? await machine.reopenAsFormat2(backend, segmentBytes) : backend, plainBytes };
}

function hasSecret({ disk }: Machine): boolean {
  return disk.filesBelow(DIRECTORY).some((path) => searchableBytes(path, disk.peek(path)).includes(SECRET));
}

it("a conversion splits more kinds than one dictionary holds", async () => {
  const { machine, backend, plainBytes } = await storeOf(2, objectBursts(seededRandom(1), 80, 120));
  const expected = await contentsOf(backend);
  await backend.reclaim?.();
  expect(backend.formatStatus?.().brotliBytes).toBe(0);
  expect(machine.disk.filesBelow(DIRECTORY).length).toBeGreaterThan(2);
  expect(machine.fileBytes).toBeLessThan(plainBytes / 3);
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

it("the segment in which the load changes gets a better dictionary, although it compresses like the one before", async () => {
  const random = seededRandom(1);
  const mostlyNoise = Array.from({ length: 2600 }, () => Buffer.concat([new Uint8Array(300), noise(random, 1700)]));
  const { machine, backend } = await storeOf(3, [...mostlyNoise, ...objectBursts(random, 3, 2600)]);
  for (let times = 0; times < 2; times += 1) await backend.reclaim?.();
  expect(machine.fileBytes).toBeLessThan(9 * 2 ** 20);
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
  await write(backend, (batch) => batch.put(Buffer.from("M"), Uint8Array.of(1)));
  const { faults } = machine.disk;
  const files = machine.disk.filesBelow(DIRECTORY);
  await backend.reclaim?.((_busyMs, { kind }) => {
    if (kind === "copy") faults.freeBytes = RESERVE_BYTES;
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

it.for([
  [2 ** 30, RESERVE_BYTES + 2 ** 30 / 10],
  [2 ** 40, RESERVE_BYTES + 10 * 2 ** 30],
] as const)("a conversion on a disk of %i bytes leaves %i bytes free", async ([totalBytes, reserveBytes]) => {
  const { machine, backend } = await storeOf(2, objectBursts(seededRandom(1), 2, 300));
  const { faults } = machine.disk;
  Object.assign(faults, { totalBytes, freeBytes: reserveBytes + 50_000 });
  await backend.reclaim?.();
  await backend.defragment();
  expect(backend.formatStatus?.().brotliBytes).toBeGreaterThan(0);
  expect(backend.formatStatus?.().awaitedFreeBytes).toBeGreaterThan(reserveBytes);
  faults.freeBytes = reserveBytes + (1 << 20);
  await backend.reclaim?.();
  expect(backend.formatStatus?.().brotliBytes).toBe(0);
});

/** Runs of values are alike, so Brotli's blocks take a fraction of what LZ4 does on single rows. */
function growingValues(): Uint8Array[] {
  const random = seededRandom(1);
  const runs = Array.from({ length: 120 }, () => Buffer.from(randomHex(random, 1000)));
  return runs.flatMap((value) => new Array<Uint8Array>(32).fill(value));
}

/** Removes three quarters of the rows. Returns the share of the files' size that is then left. */
async function shareLeftWithoutReserve(machine: Machine, free: "reclaim" | "defragment"): Promise<number> {
  const values = growingValues();
  const { backend } = await storeOf(2, values, machine, 100_000);
  const before = machine.fileBytes;
  machine.disk.faults.freeBytes = 8 << 20;
  await write(backend, (batch) => {
    for (let at = 0; at < values.length; at += 1) if (at % 128 >= 32) batch.delete(revision(at + 1));
  });
  const expected = await contentsOf(backend);
  await backend[free]?.();
  const share = machine.fileBytes / before;
  await backend.close();

  const reopened = await machine.open();
  expect(await contentsOf(reopened)).toEqual(expected);
  expect(reopened.formatStatus?.().brotliBytes).toBeGreaterThan((values.length / 4) * 1000);
  machine.disk.faults.freeBytes = undefined;
  for (const _ of machine.disk.filesBelow(DIRECTORY)) await reopened.reclaim?.();
  expect(reopened.formatStatus?.().brotliBytes).toBe(0);
  expect(await contentsOf(reopened)).toEqual(expected);
  return share;
}

it.for(["reclaim", "defragment"] as const)("%s frees space while a conversion waits, which finishes later", async (free) => {
  expect(await shareLeftWithoutReserve(new Machine(), free)).toBeLessThan(0.5);
  const faulty = await importFaulty<{ Machine: typeof Machine }>(["freeing-waits-for-conversion"], "test/support/segment-machine.ts");
  expect(await shareLeftWithoutReserve(new faulty.Machine(), free).catch((error: { reason: string }) => error.reason)).toEqual(
    free === "reclaim" ? expect.toSatisfy((share: number) => share > 0.9) : "no-disk-space",
  );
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

it.for([
  { isThrottled: true, leastBytes: 32 << 10 },
  { isThrottled: false, leastBytes: 512 << 10 },
])("the steps of a merge are small only while it is throttled: $isThrottled", async ({ isThrottled, leastBytes }) => {
  const { backend } = await storeOf(2, objectBursts(seededRandom(1), 2, 1000));
  const largest = { plan: 0, copy: 0 };
  await backend.reclaim?.((_busyMs, { kind, bytes }) => {
    largest[kind] = Math.max(largest[kind], bytes);
    return isThrottled ? Promise.resolve() : undefined;
  });
  expect(largest.copy).toBeGreaterThanOrEqual(leastBytes);
  expect(Math.max(largest.plan, largest.copy)).toBeLessThan(2 * leastBytes);
});
