/** A log that cannot be opened, read in pieces: whatever one record loses, the others are there. */
import { expect, test } from "vitest";
import { ModelDisk } from "../../../test/support/model-disk.ts";
import { appended, TEST_METADATA } from "../../../test/support/wal-model.ts";
import { crc32, utf8Bytes, utf8Text } from "../../base/bytes/bytes.ts";
import type { Entry } from "../../raft/entry.ts";
import { loadEntries, readPieces } from "./pieces.ts";
import { seedOf } from "./seed.ts";
import { Wal } from "./wal.ts";

const DIRECTORY = "wal";
const COUNT = 60;

async function writeLog(disk: ModelDisk, segmentBytes = 4096): Promise<void> {
  const wal = await Wal.create({ disk, directory: DIRECTORY, segmentBytes, metadata: TEST_METADATA });
  for (let index = 1; index <= COUNT; index += 1) {
    const entry: Entry = { index, term: 1 + Math.floor(index / 20), type: "normal", data: utf8Bytes(`entry ${index}`) };
    await appended(wal, { entries: [entry], hardState: { term: entry.term, vote: 0n as never, commit: index - 1 }, mustSync: true });
  }
  await wal.close();
}

function segmentsOf(disk: ModelDisk): string[] {
  return disk.filesBelow(DIRECTORY).filter((path) => path.endsWith(".wal"));
}

async function indexesIn(disk: ModelDisk, owner: typeof TEST_METADATA | undefined): Promise<number[]> {
  const { pieces } = await readPieces(disk, DIRECTORY, owner);
  const found: number[] = [];
  for await (const entries of loadEntries(
    disk,
    pieces.flatMap((piece) => piece.entries),
  )) {
    for (const { index, data } of entries) {
      expect(utf8Text(data)).toBe(`entry ${index}`);
      found.push(index);
    }
  }
  return found;
}

const ALL = Array.from({ length: COUNT }, (_, i) => i + 1);

test("an undamaged log is read as one piece, even without knowing its member", async () => {
  const disk = new ModelDisk();
  await writeLog(disk);
  expect(segmentsOf(disk).length).toBeGreaterThan(1);
  const { pieces, holes, lastIndex } = await readPieces(disk, DIRECTORY, TEST_METADATA);
  expect([pieces.length, holes, lastIndex, pieces[0]?.commit]).toEqual([1, [], COUNT, COUNT - 1]);
  for (const path of segmentsOf(disk)) disk.poke(path, 64, new Uint8Array(16));
  expect(await indexesIn(disk, undefined)).toEqual(ALL);
});

test("a flipped bit costs the entries of its record, and the hole says which", async () => {
  const disk = new ModelDisk();
  await writeLog(disk);
  let lost = 0;
  for (const path of segmentsOf(disk)) {
    for (let at = 0; at < disk.peek(path).byteLength; at += 41) {
      const copy = disk.clone();
      copy.flipBit(path, at, at % 8);
      const { pieces, holes } = await readPieces(copy, DIRECTORY, TEST_METADATA);
      const found = new Set(pieces.flatMap((piece) => piece.entries.map(({ index }) => index)));
      const missing = ALL.filter((index) => !found.has(index));
      const told = holes.flatMap(({ after, upTo }) => ALL.filter((index) => index > after && index <= (upTo ?? COUNT)));
      expect(told).toEqual(missing);
      expect(missing.length).toBeLessThan(2);
      lost += missing.length;
    }
  }
  expect(lost).toBeGreaterThan(COUNT);
});

test("a log of a later version is rejected as such, by members and tools, and one odd record is not one", async () => {
  const disk = new ModelDisk();
  await writeLog(disk, 64_000);
  const [path = ""] = segmentsOf(disk);
  const bytes = Buffer.from(disk.peek(path));
  disk.poke(path, 3, Uint8Array.of(0x33));
  await expect(Wal.read({ disk, directory: DIRECTORY })).rejects.toMatchObject({ reason: "wal-corrupt" });
  for (let at = bytes.indexOf("HFW1"); at >= 0; at = bytes.indexOf("HFW1", at + 1)) disk.poke(path, at + 3, Uint8Array.of(0x32));
  for (const read of [Wal.read({ disk, directory: DIRECTORY }), readPieces(disk, DIRECTORY, TEST_METADATA)]) {
    await expect(read).rejects.toMatchObject({ reason: "wal-version", message: expect.stringContaining("a later version of holdfast") });
  }
});

test("the seed of a checksum follows from the checksum", () => {
  const bytes = Uint8Array.from({ length: 56 }, (_, i) => i * 7);
  for (const seed of [0, 1, 0x80000000, 0xffffffff, 123_456_789]) expect(seedOf(bytes, crc32(bytes, seed))).toBe(seed);
});
