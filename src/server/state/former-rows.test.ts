import { expect, it } from "vitest";
import { createBatch, linkKey, MemoryBackend } from "../../backend/index.ts";
import { writeUint32, writeUint64 } from "../../base/bytes/big-endian.ts";
import { concatBytes, crc32, hexText, utf8Bytes } from "../../base/bytes/bytes.ts";
import { putFirstLink } from "./backend-writer.ts";
import { sealRow } from "./checked-row.ts";
import { moveFormerRows } from "./former-rows.ts";
import { CONF_STATE_KEY, SIZE_KEY } from "./meta-rows.ts";

type Row = readonly [Uint8Array, Uint8Array];

const COUNT = 2500;
const CHECKPOINT = 1000;

/** Positions of all batches as earlier stores had them: each with a sum over the one before. */
const positions: Uint8Array[] = [new Uint8Array(28)];
for (let sequence = 1, link = 0; sequence <= COUNT; sequence++) {
  const bytes = new Uint8Array(28);
  writeUint64(bytes, 0, sequence * 10);
  writeUint64(bytes, 8, 2);
  writeUint64(bytes, 16, sequence);
  writeUint32(bytes, 24, link);
  link = crc32(bytes);
  writeUint32(bytes, 24, link);
  positions.push(bytes);
}
const position = (sequence: number): Uint8Array => positions[sequence] as Uint8Array;

const sealed = (key: string, content: string): Row => [utf8Bytes(key), sealRow(utf8Bytes(key), utf8Bytes(content))];
const others: readonly Row[] = [
  [CONF_STATE_KEY, utf8Bytes("as it was")],
  [utf8Bytes("k revision"), utf8Bytes("a revision")],
];
const link = (space: string, sequence: number): Row => {
  const number = new Uint8Array(8);
  writeUint64(number, 0, sequence);
  return [concatBytes([utf8Bytes(space), number]), position(sequence)];
};

function former(version: 1 | 2): Row[] {
  const prefix = version === 1 ? "Ms/" : "z";
  const links: Row[] = [];
  for (let sequence = CHECKPOINT + 1; sequence <= COUNT; sequence++) links.push(link(version === 1 ? "c" : "x", sequence));
  return [
    ...others,
    [utf8Bytes(`${prefix}applied`), position(COUNT)],
    [utf8Bytes(`${prefix}checkpoint`), position(CHECKPOINT)],
    sealed(`${prefix}size`, "123456"),
    ...links,
    sealed("ma member", "member"),
    sealed("uu root", "user"),
  ];
}

async function storeOf(rows: readonly Row[]): Promise<MemoryBackend> {
  const backend = new MemoryBackend();
  const batch = createBatch();
  for (const [key, value] of rows) batch.put(key, value);
  await backend.write(batch);
  return backend;
}

async function rowsOf(backend: MemoryBackend): Promise<readonly string[]> {
  const rows = backend.iterate({ gte: Uint8Array.of(0) });
  const all = await rows.next(10_000);
  await rows.close();
  return all.map(([key, value]) => `${hexText(key)} ${hexText(value)}`);
}

it.each([1, 2] as const)("a store of version %i gets its rows where they belong now, once", async (version) => {
  const wanted = await storeOf([
    ...others,
    [SIZE_KEY, sealRow(SIZE_KEY, utf8Bytes("123456"))],
    sealed("Pa member", "member"),
    sealed("Uu root", "user"),
  ]);
  const first = createBatch();
  putFirstLink(first, COUNT * 10, 2);
  await wanted.write(first);
  const store = await storeOf(former(version));
  for (let times = 0; times < 2; times++) {
    await moveFormerRows(store);
    expect(await rowsOf(store)).toEqual(await rowsOf(wanted));
  }
});

it.each([
  ["of which a batch was lost", 1, `78${"0".repeat(12)}07d0`, /batch 2000 is missing/],
  ["of which the last batches were lost", 1, `78${"0".repeat(12)}09c4`, /ends at batch 2499/],
  ["with an altered member", 0, hexText(utf8Bytes("ma member")), /not what was written/],
])("a store %s is left as it is", async (_what, lost, hexKey, error) => {
  const rows = former(2).flatMap(([key, value]): Row[] => {
    if (hexText(key) !== hexKey) return [[key, value]];
    return lost === 1 ? [] : [[key, Uint8Array.from(value, (byte, i) => (i === 2 ? byte ^ 1 : byte))]];
  });
  expect(rows.length).toBe(former(2).length - lost);
  const store = await storeOf(rows);
  const before = await rowsOf(store);
  await expect(moveFormerRows(store)).rejects.toThrow(error);
  expect(await rowsOf(store)).toEqual(before);
});

it("the first link lies in front of all changes", () => {
  expect(hexText(linkKey(0, 1)) < hexText(utf8Bytes("k\0\0\0\0\0\0\0\x01"))).toBe(true);
});
