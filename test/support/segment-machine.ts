/** A segment store on a model disk, and random batches for it. */
import { crc32, latin1Text } from "../../src/base/bytes/bytes.ts";
import { type Random, seededRandom } from "../../src/base/random.ts";
import { type Backend, type BackendBatch, createBatch, MemoryStorage, slicesOf } from "../../src/storage/backend/index.ts";
import { ModelDisk } from "./model-disk.ts";
import { openModelStore, rewriteModelStoreAsFormat2 } from "./model-store.ts";

export const DIRECTORY = "/db";

export class Machine {
  readonly disk: ModelDisk;
  readonly catalog: MemoryStorage;

  constructor(disk = new ModelDisk(), catalog = new MemoryStorage()) {
    this.disk = disk;
    this.catalog = catalog;
  }

  async open(segmentBytes = 6000): Promise<Backend> {
    await this.disk.makeDirectory(DIRECTORY);
    await this.disk.syncDirectory("/");
    return openModelStore(this.disk, DIRECTORY, this.catalog, segmentBytes);
  }

  /** Closes `backend`, and opens a store of format 2 with its rows. */
  async reopenAsFormat2(backend: Backend, segmentBytes = 6000): Promise<Backend> {
    await backend.close();
    await rewriteModelStoreAsFormat2(this.disk, DIRECTORY, this.catalog, segmentBytes);
    return this.open(segmentBytes);
  }

  crash(how: "kill" | "power-loss", random: Random): void {
    this.disk.crash(how, random);
    if (how === "kill") this.catalog.kill();
    else this.catalog.powerLoss(random);
  }

  copy(): Machine {
    return new Machine(this.disk.clone(), this.catalog.copy());
  }

  get fileBytes(): number {
    return this.disk.filesBelow(DIRECTORY).reduce((sum, path) => sum + this.disk.peek(path).length, 0);
  }
}

export function revision(main: number): Uint8Array {
  const key = Buffer.alloc(13);
  key.write("k");
  key.writeUInt32BE(main, 5);
  return key;
}

export function noise(random: Random, length: number): Uint8Array {
  return Uint8Array.from({ length }, () => random.below(256));
}

/** Each row as its key and a checksum of its value. */
export type Contents = Map<string, number>;

export async function contentsOf(backend: Backend): Promise<Contents> {
  const contents: Contents = new Map();
  for await (const rows of slicesOf(backend, { gte: new Uint8Array(0) })) {
    for (const [key, value] of rows) contents.set(latin1Text(key), crc32(value));
  }
  return contents;
}

/** Random words from a small vocabulary. LZ4 halves them, and does better with a dictionary. */
export function prose(random: Random, length: number): Uint8Array {
  let text = "";
  while (text.length < length) text += `word-${Math.imul(random.below(400), 0x9e3779b1) >>> 0} `;
  return Buffer.from(text.slice(0, length));
}

export interface Shape {
  /** So many batches are stored in format 2. Default: none. */
  readonly format2Batches?: number;
  /** There is too little disk space for a conversion. */
  readonly isTight?: boolean;
  /** With large rows, a segment gets a dictionary. */
  readonly isLarge?: boolean;
}

export const SHAPES: readonly [string, Shape][] = [
  ["small rows", {}],
  ["large rows", { isLarge: true }],
  ["a conversion", { format2Batches: 15 }],
  ["a waiting conversion", { format2Batches: 15, isTight: true }],
];

export function segmentBytesOf({ isLarge }: Shape): number {
  return isLarge === true ? 300_000 : 6000;
}

/** Makes batches, and remembers the contents after each. */
export class History {
  readonly states: Contents[] = [new Map()];
  readonly #random: Random;
  readonly #shape: Shape;
  #revision = 0;

  constructor(random: Random, shape: Shape = {}) {
    this.#random = random;
    this.#shape = shape;
  }

  next(): BackendBatch {
    const random = this.#random;
    const state = new Map(this.states.at(-1));
    const batch = createBatch();
    const put = (key: Uint8Array, value: Uint8Array): void => {
      batch.put(key, value);
      state.set(latin1Text(key), crc32(value));
    };
    for (let i = random.below(5); i > 0; i -= 1) {
      this.#revision += 1;
      if (random.below(2) === 0) put(revision(this.#revision), noise(random, random.below(700)));
      else
        put(
          revision(this.#revision),
          this.#shape.isLarge === true ? prose(random, 600 + random.below(40_000)) : Buffer.alloc(600 + random.below(3000), i),
        );
    }
    put(Buffer.from(`l${random.below(6)}`), noise(random, 9));
    const keys = [...state.keys()];
    for (let i = random.below(random.below(6) === 0 ? 20 : 2); i > 0; i -= 1) {
      const key = keys[random.below(keys.length)] as string;
      batch.delete(Buffer.from(key, "latin1"));
      state.delete(key);
    }
    put(Buffer.from("M"), Buffer.from(String(this.states.length)));
    this.states.push(state);
    return batch;
  }
}

export async function filled(
  machine: Machine,
  seed: number,
  batches: number,
  shape: Shape = {},
): Promise<{ backend: Backend; history: History }> {
  let backend = await machine.open(segmentBytesOf(shape));
  const history = new History(seededRandom(seed), shape);
  if (shape.isTight === true) machine.disk.faults.freeBytes = 100 << 20;
  for (let count = 1; count <= batches; count += 1) {
    await backend.write(history.next());
    if (count === shape.format2Batches) backend = await machine.reopenAsFormat2(backend, segmentBytesOf(shape));
  }
  return { backend, history };
}
