/**
 * Compares the encoded path of ranges with the general one, byte for byte. The store is on segment
 * files, and is written, compacted and merged between the pieces of a response and during them.
 */
import { DeleteRangeRequest, type EncodedRange, PutRequest, RangeRequest, RangeResponse, TxnRequest } from "../../src/api/index.ts";
import { NO_LEASE } from "../../src/base/ids.ts";
import { type Random, seededRandom } from "../../src/base/random.ts";
import { MvccStore } from "../../src/mvcc/index.ts";
import { type Backend, createBatch, MemoryStorage } from "../../src/storage/backend/index.ts";
import { eagerSlicer } from "./encoded-range.ts";
import { ModelDisk } from "./model-disk.ts";
import { openModelStore } from "./model-store.ts";
import { checkIndex } from "./tree-check.ts";

const KEYS = 300;
const OPEN_READS_MAX = 4;
const LEASES = { exists: () => true, leaseOf: () => NO_LEASE };

export interface TwinCounts {
  /** Responses from `rangeNow`, whole ones, and those with several pieces. */
  now: number;
  whole: number;
  streamed: number;
  /** Pieces that were read while a compaction waited for their response. */
  heldUp: number;
  merges: number;
}

const nextIteration = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

export class EncodedTwin {
  readonly #seed: number;
  readonly #random: Random;
  readonly #counts: TwinCounts = { now: 0, whole: 0, streamed: 0, heldUp: 0, merges: 0 };
  readonly #reads = new Set<Promise<void>>();
  #backend!: Backend;
  #store!: MvccStore;
  #batch = createBatch();
  #merging: Promise<void> | undefined;
  #failure: unknown;

  constructor(seed: number) {
    this.#seed = seed;
    this.#random = seededRandom(seed);
  }

  /** @throws at the first difference */
  async run(steps: number): Promise<TwinCounts> {
    const random = this.#random;
    const disk = new ModelDisk();
    await disk.makeDirectory("/db");
    this.#backend = await openModelStore(disk, "/db", new MemoryStorage(), 40_000);
    let nowMs = 0;
    this.#store = await MvccStore.open({
      backend: this.#backend,
      cacheBytesMax: [0, 300_000, 2_000_000][this.#seed % 3] as number,
      rangeCacheBytesMax: [200_000, 4_000_000, 0, 60_000][this.#seed % 4] as number,
      pieceBytes: 1 + random.below(30_000),
      yieldNow: nextIteration,
      nowMs: () => (nowMs += 1),
    });
    for (let step = 0; step < steps && this.#failure === undefined; step += 1) await this.#step(random.below(100));
    await Promise.all([...this.#reads, this.#merging]);
    if (this.#failure !== undefined) throw new Error(`seed ${this.#seed}: ${this.#failure}`, { cause: this.#failure });
    if (this.#store.readerCount > 0) throw new Error(`seed ${this.#seed}: a finished read still pins its revision`);
    checkIndex(this.#store);
    await this.#backend.close();
    return this.#counts;
  }

  async #step(choice: number): Promise<void> {
    const store = this.#store;
    if (choice < 45) store.put(this.#put(), LEASES, this.#batch);
    else if (choice < 50) this.#putMany();
    else if (choice < 53) store.deleteRange(DeleteRangeRequest.create(this.#span(5)), this.#batch);
    else if (choice < 63) await this.#flush();
    else if (choice < 65) this.#compact();
    else if (choice < 73) await this.#remove();
    else if (choice < 75) this.#merge();
    else if (choice < 83) this.#startRead();
    else await nextIteration();
  }

  #key(n: number): Uint8Array {
    return Buffer.from(`key/${String(n).padStart(3, "0")}`.padEnd(n % 50 === 0 ? 200 : 0, "-"));
  }

  #span(lengthMax: number): { key: Uint8Array; rangeEnd: Uint8Array } {
    const from = this.#random.below(KEYS);
    return { key: this.#key(from), rangeEnd: this.#key(from + this.#random.below(lengthMax)) };
  }

  /** The lengths cross the sizes at which a varint grows, and at which rows are compressed. */
  #put(key = this.#key(this.#random.below(KEYS))): PutRequest {
    const random = this.#random;
    const value = Buffer.alloc(random.below([3, 140, 140, 140, 1500, 1500, 1500, 20_000][random.below(8)] as number), random.below(256));
    if (random.below(2) === 0) for (let at = 0; at < Math.min(value.length, 3000); at += 1) value[at] = random.below(256);
    return PutRequest.create({ key, value, lease: random.below(5) === 0 ? BigInt(random.below(1e9) - 5e8) : NO_LEASE });
  }

  #putMany(): void {
    const first = this.#random.below(KEYS);
    const success = Array.from({ length: 12 }, (_, n) => ({ requestPut: this.#put(this.#key(first + n)) }));
    this.#store.txn(TxnRequest.create({ success } as Partial<TxnRequest>), LEASES, this.#batch);
  }

  async #flush(): Promise<void> {
    const batch = this.#batch;
    this.#batch = createBatch();
    await this.#backend.write(batch);
    this.#store.written(batch);
  }

  #compact(): void {
    const store = this.#store;
    if (store.revision > store.compactRevision) store.compact({ revision: store.revision }, this.#batch);
  }

  async #remove(): Promise<void> {
    if (this.#store.removalHeldUp !== undefined) return;
    await this.#flush();
    if (this.#store.removalHeldUp === undefined) await this.#store.compactSlice(() => this.#batch, 500);
    await this.#flush();
  }

  #merge(): void {
    this.#merging ??= this.#backend.defragment().finally(() => {
      this.#counts.merges += 1;
      this.#merging = undefined;
    });
  }

  #startRead(): void {
    if (this.#reads.size >= OPEN_READS_MAX) return;
    const random = this.#random;
    const { revision, compactRevision } = this.#store;
    const request = RangeRequest.create({
      ...(random.below(4) === 0 ? { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) } : this.#span(100)),
      limit: random.below(2) * random.below(100),
      revision: random.below(3) === 0 ? Math.max(1, compactRevision, revision - random.below(40)) : 0,
      keysOnly: random.below(4) === 0,
    });
    const read = this.#compare(request)
      .catch((error: unknown) => {
        this.#failure ??= error;
      })
      .finally(() => this.#reads.delete(read));
    this.#reads.add(read);
  }

  /** All reads start before the first await, and so at one revision. */
  async #compare(request: RangeRequest): Promise<void> {
    const store = this.#store;
    const now = store.reads.rangeNow(request, true) as EncodedRange | undefined;
    const [general, encoded] = await Promise.all([store.reads.range(request), this.#encoded(request)]);
    // Without `wire`, the codec encodes each field itself.
    const kvs = general.kvs.map(({ key, createRevision, modRevision, version, value, lease }) => ({
      key,
      createRevision,
      modRevision,
      version,
      value,
      lease,
    }));
    const expected = RangeResponse.encode({ ...general, kvs });
    if (!encoded.equals(expected)) throw new Error("the cursor's response differs from the general one");
    if (now === undefined) return;
    this.#counts.now += 1;
    if (!Buffer.concat(now.lentPieces).equals(expected)) throw new Error("the immediate response differs from the general one");
    now.release();
  }

  async #encoded(request: RangeRequest): Promise<Buffer> {
    const cursor = await this.#store.reads.openRange(request, { isStreamed: true });
    const slicer = eagerSlicer();
    try {
      if (cursor.bytes <= cursor.pieceBytes || this.#random.below(4) === 0) {
        const whole = await cursor.readAll(slicer);
        await nextIteration();
        this.#counts.whole += 1;
        return Buffer.concat(whole.pieces);
      }
      const [head, end] = cursor.streamed({ bytes: cursor.bytes, next: () => cursor.read(slicer) }).lentPieces as [Uint8Array, Uint8Array];
      const pieces: Uint8Array[] = [];
      for (let piece = await cursor.read(slicer); piece !== undefined; piece = await cursor.read(slicer)) {
        // A transport copies a piece only when its client has space for it.
        await nextIteration();
        pieces.push(Buffer.from(piece));
        if (cursor.holdsUp) this.#counts.heldUp += 1;
        if (this.#random.below(20) === 0) pieces.push(...(await cursor.readRest(slicer)));
      }
      if (Buffer.concat(pieces).length !== cursor.bytes) throw new Error("the pieces differ from the announced length");
      this.#counts.streamed += 1;
      return Buffer.concat([head, ...pieces, end]);
    } finally {
      cursor.close();
    }
  }
}
