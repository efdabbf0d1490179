/** Two short periods in which store format 3 could lose rows. Each test also runs its mutant. */
import { expect, it, vi } from "vitest";
import { importFaulty } from "../../../../test/support/faulty-code.ts";
import { contentsOf, DIRECTORY, Machine, prose, revision } from "../../../../test/support/segment-machine.ts";
import { seededRandom } from "../../../base/random.ts";
import type { Backend } from "../backend.ts";
import { createBatch } from "../batch.ts";
import { MemoryBackend } from "../memory.ts";
import { recoverSegments } from "./recover.ts";

const ROW_BYTES = 8000;
const MARK = "a mark 7f3c9e1d0b85a246";

async function machineWith(mutant: string): Promise<Machine> {
  const faulty = await importFaulty<{ Machine: typeof Machine }>([mutant], "test/support/segment-machine.ts");
  return new faulty.Machine();
}

function put(backend: Backend, key: Uint8Array, value: Uint8Array): Promise<void> {
  const batch = createBatch();
  batch.put(key, value);
  return backend.write(batch);
}

/** The first process dies after it has written format 3 to the catalog, but before the fsync. */
async function formatAfterPowerLoss(machine: Machine): Promise<number | undefined> {
  const random = seededRandom(1);
  const first = await machine.open(Number.POSITIVE_INFINITY);
  vi.spyOn(machine.catalog, "checkpointed").mockImplementationOnce(() => {
    throw new Error("killed");
  });
  await expect(put(first, Buffer.from("M"), Uint8Array.of(1))).rejects.toMatchObject({ cause: { message: "killed" } });
  machine.crash("kill", random);

  const second = await machine.open(Number.POSITIVE_INFINITY);
  expect(second.formatStatus?.().format).toBe(3);
  await put(second, revision(1), prose(random, ROW_BYTES));
  await second.checkpoint();
  // The power loss keeps nothing that was not fsynced.
  vi.spyOn(random, "below").mockReturnValue(0);
  machine.crash("power-loss", random);

  const third = await machine.open();
  expect(third.valueBytes(revision(1))).toBe(ROW_BYTES);
  return third.formatStatus?.().format;
}

it("a store with LZ4 rows still has format 3 after a kill during the upgrade and a power loss", async () => {
  expect(await formatAfterPowerLoss(new Machine())).toBe(3);
  expect(await formatAfterPowerLoss(await machineWith("lz4-before-durable-catalog"))).toBe(2);
});

/** The first row has the mark, so each further occurrence is in a copy of the dictionary. */
async function rowsLostWithOnlyCopy(machine: Machine): Promise<number> {
  const { disk, catalog } = machine;
  const random = seededRandom(1);
  const backend = await machine.open(Number.POSITIVE_INFINITY);
  await put(backend, revision(1), Buffer.concat([Buffer.from(MARK), prose(random, ROW_BYTES)]));
  const [path = ""] = disk.filesBelow(DIRECTORY);
  const copies = (): number[] =>
    [...Buffer.from(disk.peek(path)).toString("latin1").matchAll(new RegExp(MARK, "g"))].slice(1).map(({ index }) => index);
  for (let main = 2, rowsAfterCopy = 0; main < 100 && rowsAfterCopy < 5; main += 1) {
    await put(backend, revision(main), prose(random, ROW_BYTES));
    if (copies().length > 0) rowsAfterCopy += 1;
  }
  const expected = await contentsOf(backend);
  await backend.close();
  expect(copies()).toHaveLength(1);

  await (await disk.open(path)).write(copies()[0] as number, new Uint8Array(MARK.length));
  const target = new MemoryBackend();
  await recoverSegments({ disk, directory: DIRECTORY, catalog: new MemoryBackend(catalog), isCatalogWhole: true }, target);
  const found = await contentsOf(target);
  return [...expected].filter(([key, checksum]) => found.get(key) !== checksum).length;
}

it("damage to the only copy of a dictionary costs no row", async () => {
  expect(await rowsLostWithOnlyCopy(new Machine())).toBe(0);
  expect(await rowsLostWithOnlyCopy(await machineWith("rows-need-one-dictionary-copy"))).toBeGreaterThan(0);
});
