import { describe, expect, it } from "vitest";
import { IS_FULL } from "../../../../test/support/amounts.ts";
import { describeBackend } from "../../../../test/support/backend.contract.ts";
import { DiskDeadError, DiskError, type DiskEvent, ModelDisk } from "../../../../test/support/model-disk.ts";
import {
  contentsOf,
  DIRECTORY,
  filled,
  Machine,
  noise,
  revision,
  SHAPES,
  segmentBytesOf,
} from "../../../../test/support/segment-machine.ts";
import { eventually } from "../../../../test/support/waiting.ts";
import { latin1Text } from "../../../base/bytes/bytes.ts";
import { seededRandom } from "../../../base/random.ts";
import type { Backend, BackendBatch } from "../backend.ts";
import { createBatch } from "../batch.ts";
import { BackendClosedError, BackendCorruptError, BackendFailedError, BackendReadError } from "../errors.ts";
import { MemoryBackend, MemoryStorage } from "../memory.ts";
import { inThreadCodec, threadedCodec } from "./codec.ts";
import { recoverSegments } from "./recover.ts";
import { SegmentBackend } from "./segment-backend.ts";

describeBackend("segments", () => new Machine().open());

describe("a store of segments", () => {
  it.for(SHAPES)(
    "holds a prefix of its batches, not before the last checkpoint, after any crash or failed fsync (%s)",
    async ([, shape]) => {
      let merges = 0;
      for (let seed = 0; seed < (IS_FULL ? 150 : 6); seed += 1) {
        const random = seededRandom(seed);
        const mergesBefore = merges;
        const machine = new Machine(
          new ModelDisk({
            onEvent: ({ kind }) => {
              if (kind === "remove") merges += 1;
            },
          }),
        );
        let durable = shape.format2Batches ?? 0;
        const { backend: first, history } = await filled(machine, seed, durable, shape);
        await first.close();
        merges = mergesBefore;
        for (let start = 0; start < 12; start += 1) {
          const backend = await machine.open(segmentBytesOf(shape));
          const written = Number(latin1Text(backend.getSync(Buffer.from("M")) ?? Buffer.from("0")));
          expect(written, `seed ${seed}`).toBeGreaterThanOrEqual(durable);
          expect(await contentsOf(backend), `seed ${seed}`).toEqual(history.states[written]);
          history.states.length = written + 1;
          machine.disk.dieAt(machine.disk.events + 1 + random.below(120));
          const background: Promise<unknown>[] = [];
          const failure = await (async () => {
            for (;;) {
              await backend.write(history.next());
              const dice = random.below(24);
              if (dice < 4) background.push(Promise.allSettled([dice === 0 ? backend.defragment() : backend.reclaim?.()]));
              else if (dice === 4) machine.disk.faults.syncError = "once";
              else if (dice < 8) {
                await backend.checkpoint();
                durable = history.states.length - 1;
              }
            }
          })().catch((error: Error) => error);
          expect(failure, `seed ${seed}`).toBeInstanceOf(BackendFailedError);
          expect(failure.cause instanceof DiskDeadError || String(failure.cause).includes("EIO")).toBe(true);
          await Promise.all(background);
          machine.disk.faults.syncError = undefined;
          machine.crash(random.below(2) === 0 ? "kill" : "power-loss", random);
        }
      }
      expect(merges).toBeGreaterThan(20);
    },
  );

  it.for(SHAPES)(
    "returns what was written or reports damage, whichever bit is flipped, and then changes nothing (%s)",
    async ([, shape]) => {
      const machine = new Machine();
      const { backend, history } = await filled(machine, 1, shape.isLarge === true ? 45 : 25 + (shape.format2Batches ?? 0), shape);
      const step = Math.ceil(machine.fileBytes / (IS_FULL ? 6000 : 150));
      await backend.checkpoint();
      // This frame proves that everything before it was durable.
      const last = createBatch();
      last.delete(Buffer.from("absent"));
      await backend.write(last);
      await backend.close();
      const outcomes = { damaged: 0, whole: 0 };
      for (const path of machine.disk.filesBelow(DIRECTORY)) {
        for (let at = 0; at < machine.disk.peek(path).length; at += step) {
          const copy = machine.copy();
          copy.disk.flipBit(path, at, at % 8);
          const before = copy.disk.peek(path);
          try {
            expect(await contentsOf(await copy.open()), `${path} at ${at}`).toEqual(history.states.at(-1));
            outcomes.whole += 1;
          } catch (error) {
            if (!(error instanceof BackendCorruptError)) throw error;
            expect(Buffer.compare(copy.disk.peek(path), before)).toBe(0);
            outcomes.damaged += 1;
          }
        }
      }
      expect(Math.min(outcomes.damaged, outcomes.whole)).toBeGreaterThan(10);
    },
  );

  it("reports a block that changes while it is open to each kind of reader, and then stops", async () => {
    const readers: ((backend: Backend) => Promise<unknown>)[] = [
      (backend) => backend.get(revision(1)),
      async (backend) => backend.getSync(revision(1)),
      async (backend) => backend.getQuickly?.(revision(1)),
      contentsOf,
      (backend) => backend.defragment(),
      async (backend) => {
        for await (const _ of backend.checkFiles?.() ?? []);
      },
    ];
    for (const read of readers) {
      const machine = new Machine();
      const backend = await machine.open();
      const batch = createBatch();
      batch.put(revision(1), Buffer.from("the value"));
      batch.put(revision(2), Buffer.from("another"));
      batch.delete(revision(2));
      await backend.write(batch);
      const found: Error[] = [];
      backend.onFailure?.((error) => found.push(error));
      const [path = ""] = machine.disk.filesBelow(DIRECTORY);
      machine.disk.flipBit(path, Buffer.from(machine.disk.peek(path)).indexOf("the value"), 0);
      await expect(read(backend)).rejects.toThrow(/00000001\.seg has a damaged block/);
      await expect(backend.get(Buffer.from("M"))).rejects.toThrow(BackendCorruptError);
      expect(found).toHaveLength(1);
    }
  });

  it("reports a missing or truncated segment, and a missing catalog", async () => {
    const machine = new Machine();
    const { backend } = await filled(machine, 2, 40);
    await backend.close();
    const [first = ""] = machine.disk.filesBelow(DIRECTORY);
    const [missing, truncated] = [machine.copy(), machine.copy()];
    await missing.disk.remove(first);
    truncated.disk.resize(first, 100);
    await expect(missing.open()).rejects.toThrow(/is missing/);
    await expect(truncated.open()).rejects.toThrow(/is truncated/);
    await expect(new Machine(machine.disk.clone()).open()).rejects.toThrow(/the catalog is missing/);
  });

  it("returns the disk space of deleted rows, while they are read and others are deleted", async () => {
    const machine = new Machine();
    const backend = await machine.open(20_000);
    const random = seededRandom(3);
    const values = Array.from({ length: 400 }, () => noise(random, 1000));
    const write = (change: (batch: BackendBatch) => void): Promise<void> => {
      const batch = createBatch();
      change(batch);
      return backend.write(batch);
    };
    for (const [i, value] of values.entries()) await write((batch) => batch.put(revision(i + 1), value));
    const before = machine.fileBytes;
    for (const i of values.keys()) if (i % 4 !== 0) await write((batch) => batch.delete(revision(i + 1)));
    const reclaiming = backend.reclaim?.();
    for (let i = 0; i < values.length; i += 8) {
      const reading = backend.getMany([revision(i + 5)]);
      await write((batch) => batch.delete(revision(i + 1)));
      expect(await reading).toEqual([values[i + 4]]);
    }
    await reclaiming;
    expect(machine.fileBytes).toBeLessThan(before * 0.35);
    await backend.close();
    const keys = [...(await contentsOf(await machine.open())).keys()];
    expect(keys).toEqual(Array.from({ length: 50 }, (_, i) => latin1Text(revision(8 * i + 5))));
  });

  it.for(["defragmented", "closed"])("keeps the writes made while a merge pauses, and can be %s meanwhile", async (action) => {
    const machine = new Machine();
    const { backend, history } = await filled(machine, 1, 80);
    let resume: (() => void) | undefined;
    const merging = backend.reclaim?.((_busyMs, { kind }) => {
      if (kind === "plan" || resume !== undefined) return undefined;
      return new Promise((resolve) => {
        resume = resolve;
      });
    });
    await eventually("the merge pauses", () => resume !== undefined);
    for (let i = 0; i < 40; i += 1) await backend.write(history.next());
    // Some of these rows have been copied already.
    const expected = new Map(history.states.at(-1));
    const deletions = createBatch();
    for (let main = 1; main <= 100; main += 1) {
      deletions.delete(revision(main));
      expected.delete(latin1Text(revision(main)));
    }
    await backend.write(deletions);
    const ending = action === "closed" ? backend.close() : backend.defragment();
    resume?.();
    if (action === "closed") await expect(merging).rejects.toBeInstanceOf(BackendClosedError);
    else await merging?.then(async () => expect(await contentsOf(backend)).toEqual(expected));
    await ending;
    await backend.close();
    expect(await contentsOf(await machine.open())).toEqual(expected);
  });

  it("keeps few segments although each merge leaves a small one", async () => {
    const machine = new Machine();
    const backend = await machine.open(20_000);
    const value = noise(seededRandom(1), 2000);
    for (let main = 1; main <= 100; main += 1) {
      const batch = createBatch();
      batch.put(revision(main), value);
      await backend.write(batch);
      await backend.defragment();
    }
    expect(machine.disk.filesBelow(DIRECTORY).length).toBeLessThan(40);
    await backend.close();
    expect((await contentsOf(await machine.open())).size).toBe(100);
  });

  it("does not rewrite a segment whose deleted rows take little of it", async () => {
    const machine = new Machine();
    const backend = await machine.open();
    const batch = createBatch();
    batch.put(revision(1), noise(seededRandom(1), 40_000));
    batch.put(revision(2), Buffer.alloc(400_000));
    batch.delete(revision(2));
    await backend.write(batch);
    const before = machine.disk.filesBelow(DIRECTORY);
    await backend.reclaim?.();
    expect(machine.disk.filesBelow(DIRECTORY)).toEqual(before);
  });

  it("abandons a merge when disk space runs low, and merges once there is space", async () => {
    const machine = new Machine();
    const { backend, history } = await filled(machine, 4, 200);
    const before = machine.disk.filesBelow(DIRECTORY);
    await backend.reclaim?.(() => {
      machine.disk.faults.freeBytes = 100_000;
      return undefined;
    });
    expect(machine.disk.faults.freeBytes).toBe(100_000);
    expect(before).toEqual(expect.arrayContaining(machine.disk.filesBelow(DIRECTORY)));
    const { fileBytes } = machine;
    machine.disk.faults.freeBytes = undefined;
    await backend.reclaim?.();
    expect(machine.fileBytes).toBeLessThan(fileBytes);
    expect(await contentsOf(backend)).toEqual(history.states.at(-1));
  });

  it("reports a failed read of rows that are not in the page cache", async () => {
    let isFailing = false;
    const onEvent = ({ kind }: DiskEvent): void => {
      if (kind === "read" && isFailing) throw Object.assign(new DiskError("EIO", "read"), { syscall: "read" });
    };
    const machine = new Machine(new ModelDisk({ onEvent }));
    const backend = await machine.open();
    const batch = createBatch();
    batch.put(revision(1), Uint8Array.of(7));
    await backend.write(batch);
    machine.disk.faults.coldReads = true;
    expect(await backend.getMany([revision(1)])).toEqual([Uint8Array.of(7)]);
    isFailing = true;
    await expect(backend.getMany([revision(1)])).rejects.toThrow(BackendReadError);
  });

  it("stops after a failed read, reports no damage, and opens whole afterwards", async () => {
    const fault = Object.assign(new DiskError("EIO", "read"), { syscall: "read" });
    let isFailing = false;
    const onEvent = ({ kind }: DiskEvent): void => {
      if (kind === "read" && isFailing) throw fault;
    };
    const machine = new Machine(new ModelDisk({ onEvent }));
    const { backend, history } = await filled(machine, 4, 40);
    const found: Error[] = [];
    backend.onFailure?.((error) => found.push(error));
    isFailing = true;
    await expect(contentsOf(backend)).rejects.toThrow(BackendReadError);
    expect(found).toEqual([expect.any(BackendReadError)]);
    await backend.close();
    await expect(machine.open()).rejects.toBe(fault);
    isFailing = false;
    expect(await contentsOf(await machine.open())).toEqual(history.states.at(-1));
  });

  it("stays usable when there is no space for a merge", async () => {
    let isFull = (_path: string): boolean => false;
    const onEvent = ({ kind, path }: DiskEvent): void => {
      if (kind === "write" && isFull(path)) throw new DiskError("ENOSPC", path);
    };
    const machine = new Machine(new ModelDisk({ onEvent }));
    const { backend, history } = await filled(machine, 4, 200);
    const old = new Set(machine.disk.filesBelow(DIRECTORY));
    isFull = (path) => !old.has(path);
    await expect(backend.reclaim?.()).rejects.toThrow(/ENOSPC/);
    expect(machine.disk.filesBelow(DIRECTORY).filter(isFull)).toEqual([]);
    isFull = () => false;
    await backend.write(history.next());
    await backend.defragment();
    expect(await contentsOf(backend)).toEqual(history.states.at(-1));
  });

  it("reports a failure to save the catalog after a merge, although no write is waiting", async () => {
    const machine = new Machine();
    const { backend } = await filled(machine, 4, 200);
    const found: Error[] = [];
    backend.onFailure?.((error) => found.push(error));
    machine.catalog.failNextWrite = new DiskError("EMFILE", "catalog");
    await expect(backend.reclaim?.()).rejects.toThrow(BackendFailedError);
    expect(found).toEqual([expect.any(BackendFailedError)]);
  });

  it("saves many leases in slices, before their segment is full", async () => {
    const disk = new ModelDisk();
    await disk.makeDirectory(DIRECTORY);
    const catalog = new MemoryBackend();
    let yields = 0;
    const yieldNow = async (): Promise<void> => {
      yields += 1;
    };
    const backend = await SegmentBackend.open({ disk, directory: DIRECTORY, catalog, codec: inThreadCodec, nowMs: () => 0, yieldNow });
    for (let from = 0; from < 50_000; from += 1000) {
      const batch = createBatch();
      for (let i = from; i < from + 1000; i += 1) batch.put(Buffer.from(`l${i}`), Buffer.from("lease"));
      await backend.write(batch);
    }
    expect(catalog.getSync(Buffer.from("rl49999"))).toBeDefined();
    expect(yields).toBeGreaterThan(50);
  });

  it("reads many small rows in slices", async () => {
    const disk = new ModelDisk();
    await disk.makeDirectory(DIRECTORY);
    let yields = 0;
    const yieldNow = async (): Promise<void> => {
      yields += 1;
    };
    const catalog = new MemoryBackend();
    const backend = await SegmentBackend.open({ disk, directory: DIRECTORY, catalog, codec: inThreadCodec, nowMs: () => 0, yieldNow });
    const keys = Array.from({ length: 1000 }, (_, n) => revision(n + 1));
    const batch = createBatch();
    for (const key of keys) batch.put(key, Buffer.alloc(600, "v"));
    await backend.write(batch);
    yields = 0;
    expect(await backend.getMany(keys)).not.toContain(undefined);
    expect(yields).toBeGreaterThanOrEqual(7);
  });

  it("compresses text, and reads no value to open the store or report sizes", async () => {
    let readBytes = 0;
    const disk = new ModelDisk({
      onEvent: ({ kind, bytes }) => {
        if (kind === "read") readBytes += bytes;
      },
    });
    const machine = new Machine(disk);
    const backend = await machine.open(50_000);
    const random = seededRandom(5);
    for (let main = 1; main <= 200; main += 1) {
      const batch = createBatch();
      batch.put(revision(main), Buffer.from(`${Buffer.from(noise(random, 1000)).toString("hex")}`.repeat(5)));
      await backend.write(batch);
    }
    // In format 3, the dictionaries would be read too.
    const unconverted = await machine.reopenAsFormat2(backend, 50_000);
    disk.faults.freeBytes = 100 << 20;
    await unconverted.defragment();
    await unconverted.close();
    expect(machine.fileBytes).toBeLessThan(200 * 3000);
    readBytes = 0;
    expect((await machine.open()).valueBytes(revision(7))).toBe(10_000);
    expect(readBytes).toBeLessThan(200 * 50);
  });

  it("reads and writes a batch of any size in pieces: its journal, its repair and its row table", async () => {
    let largestBytes = 0;
    const disk = new ModelDisk({
      onEvent: ({ bytes }) => {
        largestBytes = Math.max(largestBytes, bytes);
      },
    });
    const machine = new Machine(disk);
    const ROWS = 100_000;
    const value = Buffer.alloc(8, 1);
    const batch = createBatch();
    for (let main = 1; main <= ROWS; main += 1) batch.put(revision(main), value);
    const first = await machine.open(Number.POSITIVE_INFINITY);
    await first.write(batch);
    await first.close();
    const second = await machine.open();
    await second.defragment();
    for await (const _ of second.checkFiles?.() ?? []);
    expect(machine.fileBytes).toBeGreaterThan(4 << 20);
    expect(largestBytes).toBeLessThanOrEqual(1 << 20);
    await second.close();
    expect((await contentsOf(await machine.open())).size).toBe(ROWS);
  });

  it("finds the frame that proves damage, however far after the damage it is", async () => {
    const machine = new Machine();
    const backend = await machine.open(Number.POSITIVE_INFINITY);
    for (const main of [1, 2]) {
      const batch = createBatch();
      batch.put(revision(main), noise(seededRandom(main), main === 1 ? 1_200_000 : 10));
      await backend.write(batch);
      await backend.checkpoint();
    }
    await backend.close();
    const file = await machine.disk.open(machine.disk.filesBelow(DIRECTORY)[0] as string);
    await file.write(0, Uint8Array.of(0));
    await expect(machine.open()).rejects.toThrow(BackendCorruptError);
  });

  it("abandons a merge during which a file is deleted, and stays usable", async () => {
    const machine = new Machine();
    const { backend, history } = await filled(machine, 4, 200);
    const before = machine.disk.filesBelow(DIRECTORY);
    let atDeletion: string[] | undefined;
    await backend.reclaim?.(async () => {
      if (atDeletion !== undefined) return;
      await machine.disk.remove(before.at(-1) as string);
      atDeletion = machine.disk.filesBelow(DIRECTORY);
    });
    expect(machine.disk.filesBelow(DIRECTORY)).toEqual(expect.arrayContaining(atDeletion ?? ["no merge ran"]));
    expect(await contentsOf(backend)).toEqual(history.states.at(-1));
  });

  it.for(SHAPES)("can be recovered without its catalog and row tables (%s)", async ([, shape]) => {
    const machine = new Machine();
    const { backend, history } = await filled(machine, 6, 40, shape);
    await backend.close();
    for (const catalog of [machine.catalog, new MemoryStorage()]) {
      const target = new MemoryBackend();
      const isCatalogWhole = catalog === machine.catalog;
      await recoverSegments({ disk: machine.disk, directory: DIRECTORY, catalog: new MemoryBackend(catalog), isCatalogWhole }, target);
      expect(await contentsOf(target)).toEqual(history.states.at(-1));
    }
  });
});

it("the worker thread's blocks are those of the calling thread", async () => {
  const plain = Array.from({ length: 20 }, (_, i) => Buffer.from(`block ${i} `.repeat(2000 + i)));
  const pieces = plain.map((block) => [block.subarray(0, 7), block.subarray(7)]);
  const sizes = plain.map(({ length }) => length);
  const compressed = await Promise.all([threadedCodec.compress(pieces), inThreadCodec.compress(pieces)]);
  const results = await Promise.all([inThreadCodec.decompress(compressed[0], sizes), threadedCodec.decompress(compressed[1], sizes)]);
  for (const blocks of results) expect(blocks.map(latin1Text)).toEqual(plain.map(latin1Text));
});
