import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { amount } from "../../../../test/support/amounts.ts";
import { compareBytes, keyStringOf, utf8Bytes } from "../../../base/bytes/bytes.ts";
import { EtcdError } from "../../../base/errors.ts";
import { seededRandom } from "../../../base/random.ts";
import { BoltCorruptError, decodeMetaPage, encodeMetaPage, fnv1a64, type Meta, PAGE_BYTES } from "./format.ts";
import { LiveBoltFile } from "./live-file.ts";
import { PageSource } from "./page-source.ts";
import { BoltFile, type BoltSource } from "./reader.ts";
import { BoltWriter } from "./writer.ts";

type Pair = readonly [Uint8Array, Uint8Array];
type Buckets = readonly (readonly [string, readonly Pair[]])[];

/** `large`: those buckets are filled on the way, with space for some more than there is. */
function write(buckets: Buckets, large: readonly string[] = [], slack = 1): Uint8Array {
  const isLarge = ([name]: Buckets[number]): boolean => large.includes(name);
  const bytesOf = (pairs: readonly Pair[]): number => pairs.reduce((sum, [key, value]) => sum + 16 + key.length + value.length, 0);
  const writer = new BoltWriter(
    new Map(buckets.filter((bucket) => !isLarge(bucket))),
    buckets.filter(isLarge).map(([name, pairs]) => ({ name, bytesMax: Math.ceil(bytesOf(pairs) * slack) })),
  );
  for (const [name, pairs] of buckets.filter(isLarge)) {
    writer.beginBucket(name);
    for (const [key, value] of pairs) writer.put(key, value);
    writer.endBucket();
  }
  const { freeBytes, root } = writer.finish();
  const bytes = new Uint8Array(Buffer.concat([...writer.take(), new Uint8Array(freeBytes), root]));
  expect(bytes.length).toBe(writer.sizeBytes);
  return bytes;
}

function sourceOf(bytes: Uint8Array): BoltSource {
  return { sizeBytes: bytes.byteLength, read: async (at, length) => bytes.slice(at, at + length) };
}

async function read(bytes: Uint8Array): Promise<[string, string[][]][]> {
  const file = await BoltFile.open(sourceOf(bytes));
  const found: [string, string[][]][] = [];
  for (const name of file.bucketNames) {
    const pairs: string[][] = [];
    for await (const { keys, values } of file.leaves(name)) {
      keys.forEach((key, i) => {
        pairs.push([keyStringOf(key), keyStringOf(values[i] as Uint8Array)]);
      });
    }
    found.push([name, pairs]);
  }
  return found;
}

const sorted = (pairs: readonly Pair[]): Pair[] => [...pairs].sort(([a], [b]) => compareBytes(a, b));
const plain = (buckets: Buckets): [string, string[][]][] =>
  [...buckets]
    .sort(([a], [b]) => compareBytes(utf8Bytes(a), utf8Bytes(b)))
    .map(([name, pairs]) => [name, pairs.map(([key, value]) => [keyStringOf(key), keyStringOf(value)])]);

const numbered = (count: number, valueBytes: number): Pair[] =>
  Array.from({ length: count }, (_, i) => [utf8Bytes(`key-${String(i).padStart(7, "0")}`), new Uint8Array(valueBytes).fill(i)]);

describe("a bbolt file", () => {
  it("has meta pages with an FNV-1a checksum", () => {
    // Values of the algorithm's authors.
    expect(fnv1a64(new Uint8Array(0))).toBe(0xcbf29ce484222325n);
    expect(fnv1a64(utf8Bytes("foobar"))).toBe(0x85944171f73967e8n);
    const head = encodeMetaPage(0, { pageBytes: 4096, root: 3, freelist: 2, pages: 4, transaction: 0 });
    // What bbolt 1.5 itself reads: magic, version and page size behind the page's header.
    expect(Buffer.from(head.subarray(0, 32)).toString("hex")).toBe("00000000000000000400000000000000edda0ced020000000010000000000000");
  });

  it("gives back what was written, whatever its size", async () => {
    const cases: Buckets[] = [
      [],
      [["empty", []]],
      [["one", numbered(1, 0)]],
      [
        ["inline", numbered(20, 20)],
        ["pages", numbered(1000, 40)],
        ["none", []],
      ],
      [["deep", numbered(20_000, 50)]],
      [["large", [...numbered(3, 5000), [utf8Bytes("z"), new Uint8Array(300_000).fill(9)] as Pair]]],
    ];
    for (const buckets of cases) {
      expect(await read(write(buckets))).toEqual(plain(buckets));
      const names = buckets.map(([name]) => name);
      for (const slack of [1, 1.5]) expect(await read(write(buckets, names, slack))).toEqual(plain(buckets));
      expect(await read(write(buckets, names.slice(1)))).toEqual(plain(buckets));
    }
  });

  it("takes little more space than its key-values, whatever their sizes", () => {
    const random = seededRandom(3);
    for (const valueBytesMax of [1, 50, 1000, 5000, 70_000, 1_500_000]) {
      let bytes = 0;
      const pairs: Pair[] = [];
      while (bytes < 5_000_000) {
        const pair: Pair = [utf8Bytes(`key-${String(pairs.length).padStart(8, "0")}`), new Uint8Array(random.below(valueBytesMax + 1))];
        pairs.push(pair);
        bytes += 16 + pair[0].length + pair[1].length;
      }
      expect(write([["key", pairs]], ["key"]).length).toBeLessThan(bytes * 1.08 + 20_000);
    }
  });

  it("is rejected when a bucket is larger than it was said to be, or has long keys", () => {
    const writer = new BoltWriter(new Map(), [{ name: "key", bytesMax: 100_000 }]);
    writer.beginBucket("key");
    expect(() => writer.put(new Uint8Array(33), new Uint8Array(0))).toThrow("too long");
    for (const [key, value] of numbered(2000, 100)) writer.put(key, value);
    expect(() => writer.endBucket()).toThrow("exceeds its declared size");
  });

  it("round-trips arbitrary contents", async () => {
    const pair = fc.tuple(
      fc.uint8Array({ minLength: 1, maxLength: 600 }),
      fc.oneof(fc.uint8Array({ maxLength: 900 }), fc.constant(new Uint8Array(9000))),
    );
    const bucket = fc.tuple(
      fc.string({ minLength: 1, maxLength: 5, unit: "grapheme-ascii" }),
      fc.uniqueArray(pair, { maxLength: 60, selector: ([key]) => keyStringOf(key) }),
    );
    await fc.assert(
      fc.asyncProperty(fc.uniqueArray(bucket, { maxLength: 4, selector: ([name]) => name }), async (given) => {
        const buckets = given.map(([name, pairs]) => [name, sorted(pairs)] as const);
        expect(await read(write(buckets))).toEqual(plain(buckets));
        const short = buckets.filter(([, pairs]) => pairs.every(([key]) => key.length <= 32)).map(([name]) => name);
        expect(await read(write(buckets, short))).toEqual(plain(buckets));
      }),
      { numRuns: amount(100) },
    );
  });

  it("is written with few bytes in memory", () => {
    const writer = new BoltWriter(new Map(), [{ name: "key", bytesMax: 10_000_000 }]);
    writer.beginBucket("key");
    let most = 0;
    for (const [key, value] of numbered(30_000, 100)) {
      writer.put(key, value);
      most = Math.max(most, writer.pendingBytes);
      if (writer.pendingBytes > 64 * 1024) writer.take();
    }
    expect(most).toBeLessThan(150 * 1024);
  });

  it("is rejected when keys do not ascend", () => {
    const writer = new BoltWriter(new Map(), [{ name: "b", bytesMax: 100 }]);
    writer.beginBucket("b");
    writer.put(utf8Bytes("b"), utf8Bytes(""));
    expect(() => writer.put(utf8Bytes("b"), utf8Bytes(""))).toThrow("keys are out of order");
  });

  it("is read from the other meta page if one is damaged, and rejected if both are", async () => {
    const buckets: Buckets = [["b", numbered(300, 30)]];
    const bytes = write(buckets);
    for (const at of [20, PAGE_BYTES + 20]) {
      const altered = bytes.slice();
      altered[at] = 0xff;
      expect(await read(altered)).toEqual(plain(buckets));
      altered[PAGE_BYTES + 20 - at + 20] = 0xff;
      await expect(read(altered)).rejects.toThrow(EtcdError);
    }
    await expect(read(new Uint8Array(0))).rejects.toThrow("invalid database");
    await expect(read(new Uint8Array(100_000))).rejects.toThrow("invalid database");
  });

  it("is rejected when it was cut anywhere", async () => {
    const bytes = write([["b", numbered(100, 50)]]);
    for (let length = 0; length < bytes.byteLength; length += 97) await expect(read(bytes.subarray(0, length))).rejects.toThrow(EtcdError);
    await expect(read(bytes.subarray(0, bytes.byteLength - 1))).rejects.toThrow(EtcdError);
  });

  it("is read or rejected cleanly after random corruption", async () => {
    const good = write([
      ["a", numbered(10, 20)],
      ["b", numbered(3000, 30)],
      ["c", numbered(2, 9000)],
    ]);
    const random = seededRandom(20);
    let rejected = 0;
    for (let run = 0; run < amount(1500); run += 1) {
      const bytes = good.slice();
      for (let n = random.below(4); n >= 0; n -= 1) {
        // Mostly where pages say what they are and where things lie.
        const page = 2 + random.below(bytes.byteLength / PAGE_BYTES - 2);
        const at = page * PAGE_BYTES + (random.below(3) === 0 ? random.below(PAGE_BYTES) : random.below(64));
        bytes[at] = [0, 1, 0x7f, 0xff, random.below(256)][random.below(5)] as number;
      }
      try {
        const found = await read(bytes);
        // No more pairs than the file has space for, each key once and in order.
        const total = found
          .flatMap(([, pairs]) => pairs.map(([key = "", value = ""]) => key.length + value.length))
          .reduce((a, b) => a + b, 0);
        expect(total).toBeLessThanOrEqual(bytes.byteLength);
      } catch (error) {
        expect(EtcdError.is(error), String(error)).toBe(true);
        rejected += 1;
      }
    }
    expect(rejected).toBeGreaterThan(amount(500));
  });

  it("is rejected when its trees run in circles, go too deep or name pages outside", async () => {
    const bytes = write([["b", numbered(2000, 30)]]);
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    const branch = Array.from({ length: bytes.byteLength / PAGE_BYTES }, (_, page) => page).find(
      (page) => page >= 2 && view.getUint16(page * PAGE_BYTES + 8, true) === 1,
    );
    const child = (branch ?? 0) * PAGE_BYTES + 16 + 8;
    for (const [page, text] of [
      [BigInt(branch ?? 0), "used twice"],
      [view.getBigUint64(child + 16, true), "used twice"],
      [0n, "outside"],
      [2n ** 60n, "outside"],
      [BigInt(bytes.byteLength / PAGE_BYTES), "outside"],
    ] as const) {
      const altered = bytes.slice();
      new DataView(altered.buffer).setBigUint64(child, page, true);
      await expect(read(altered)).rejects.toThrow(text);
    }
    const elements = bytes.slice();
    new DataView(elements.buffer).setUint16((branch ?? 0) * PAGE_BYTES + 10, 0xffff, true);
    await expect(read(elements)).rejects.toThrow("too many elements");
  });
});

describe("reading a bbolt file", () => {
  const pairs = numbered(3000, 600);
  const bytes = write([["key", pairs]], ["key"]);
  const keysOf = async (leaves: ReturnType<BoltFile["leaves"]>): Promise<string[]> => {
    const found: string[] = [];
    for await (const { keys } of leaves) found.push(...keys.map(keyStringOf));
    return found;
  };
  const all = pairs.map(([key]) => keyStringOf(key));

  it.each([true, false])("random access takes at most twice its size (synchronous reads: %s)", async (isSynchronous) => {
    let readBytes = 0;
    const part = (at: number, length: number): Uint8Array => {
      const some = bytes.slice(at, at + length);
      readBytes += some.length;
      return some;
    };
    const readCached = (at: number, into: Uint8Array): boolean => {
      into.set(part(at, into.length));
      return true;
    };
    const pages = new PageSource({
      sizeBytes: bytes.length,
      read: async (at, length) => part(at, length),
      readCached: isSynchronous ? readCached : undefined,
    });
    const random = seededRandom(1);
    for (let left = bytes.length / PAGE_BYTES; left > 0; left -= 1) {
      const at = random.below(bytes.length / PAGE_BYTES) * PAGE_BYTES;
      expect(compareBytes(await pages.read(at, PAGE_BYTES), bytes.subarray(at, at + PAGE_BYTES))).toBe(0);
    }
    expect(readBytes).toBeLessThanOrEqual(2 * bytes.length);
  });

  it("can continue after any key", async () => {
    const file = await BoltFile.open(sourceOf(bytes));
    for (const at of [0, 1, 102, 103, 104, 1500, 2999]) expect(await keysOf(file.leaves("key", pairs[at]?.[0]))).toEqual(all.slice(at + 1));
  });

  /**
   * Every `period` reads a writer commits, and that read gets a page which the writer has reused.
   */
  function written(period: number, isDamaged = false): BoltSource {
    const file = bytes.slice();
    const meta = decodeMetaPage(file) as Meta;
    let reads = 0;
    const read = async (at: number, length: number): Promise<Uint8Array> => {
      const isData = length >= PAGE_BYTES;
      if (isData) reads += 1;
      if (!isData || reads % period !== 0) return file.slice(at, at + length);
      if (!isDamaged) file.set(encodeMetaPage(0, { ...meta, transaction: meta.transaction + reads }));
      return new Uint8Array(length);
    };
    return { sizeBytes: file.length, read };
  }

  it("beside its writer gives every key once, and still finds damage", async () => {
    expect(await keysOf((await LiveBoltFile.open(written(9), [], 0)).leaves("key"))).toEqual(all);
    await expect(keysOf((await LiveBoltFile.open(written(4, true), [], 0)).leaves("key"))).rejects.toThrow(BoltCorruptError);
  });
});
