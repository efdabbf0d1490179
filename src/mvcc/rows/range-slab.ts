/** A piece of the range cache's memory, and the framing of its entries. */

/** Field 2 of a RangeResponse, a message. */
const TAG_KVS = 0x12;
const ENTRIES_START = 256;
/** Metadata per entry: its revision and its start offset. */
export const NOTED_BYTES = Float64Array.BYTES_PER_ELEMENT + Uint32Array.BYTES_PER_ELEMENT;

/** Stores entries back to back, with the start offset and revision of each. */
export class RangeSlab {
  readonly bytes: Uint8Array;
  /** It is resizable only so that `release` needs no garbage collection. */
  readonly #memory: ArrayBuffer;
  /** The number of entries. */
  count = 0;
  /** Where the next entry begins. */
  end = 0;
  /** How much was read from it since it was filled. */
  readBytes = 0;
  /** In the cache's seconds. */
  expiresAt = 0;
  /** The revision of each pair. */
  mains = new Float64Array(ENTRIES_START);
  /** The start of each entry, followed by the end of the last. */
  starts = new Uint32Array(ENTRIES_START + 1);

  constructor(length: number) {
    this.#memory = new ArrayBuffer(length, { maxByteLength: length });
    this.bytes = new Uint8Array(this.#memory, 0, length);
  }

  /** Returns the memory to the operating system. The slab and its views must not be used again. */
  release(): void {
    this.#memory.resize(0);
  }

  /** `bytes[from, to)`, in half the time of a `subarray`. */
  view(from: number, to: number): Uint8Array {
    return new Uint8Array(this.#memory, from, to - from);
  }

  clear(): void {
    this.count = 0;
    this.end = 0;
    this.readBytes = 0;
    this.expiresAt = 0;
  }

  /** Records an entry of `size` bytes that the caller has already written at `end`. */
  close(main: number, size: number): void {
    if (this.count === this.mains.length) this.#grow();
    this.mains[this.count] = main;
    this.count += 1;
    this.end += size;
    this.starts[this.count] = this.end;
  }

  #grow(): void {
    const { mains, starts } = this;
    this.mains = new Float64Array(mains.length * 2);
    this.mains.set(mains);
    this.starts = new Uint32Array(mains.length * 2 + 1);
    this.starts.set(starts);
  }
}

/** How long the field is that holds a message of that length. */
export function frameBytes(length: number): number {
  return 1 + sizeOfLength(length) + length;
}

function sizeOfLength(length: number): number {
  return length < 0x80 ? 1 : length < 0x4000 ? 2 : length < 0x200000 ? 3 : length < 0x10000000 ? 4 : 5;
}

/** Writes the tag and the length of a field, and returns where its message starts. */
export function writeFrameHead(bytes: Uint8Array, from: number, length: number): number {
  bytes[from] = TAG_KVS;
  let at = from + 1;
  let rest = length;
  for (; rest >= 0x80; rest >>>= 7) {
    bytes[at] = (rest & 0x7f) | 0x80;
    at += 1;
  }
  bytes[at] = rest;
  return at + 1;
}

/** Writes the wire form of a key-value as a field. */
export function writeFrame(bytes: Uint8Array, from: number, pair: Uint8Array): void {
  bytes.set(pair, writeFrameHead(bytes, from, pair.length));
}

/** The offset of the message in the frame at `from`, after its tag and length. */
export function messageFrom(bytes: Uint8Array, from: number): number {
  return afterVarint(bytes, from + 1);
}

/** The offset of the key in the frame at `from`. */
export function keyFromIn(bytes: Uint8Array, from: number): number {
  return afterVarint(bytes, messageFrom(bytes, from) + 1);
}

/** The length of the key that begins there. */
export function keyLengthAt(bytes: Uint8Array, from: number, keyFrom: number): number {
  let length = 0;
  let scale = 1;
  for (let at = afterVarint(bytes, from + 1) + 1; at < keyFrom; at += 1) {
    length += ((bytes[at] as number) & 0x7f) * scale;
    scale *= 0x80;
  }
  return length;
}

function afterVarint(bytes: Uint8Array, from: number): number {
  let at = from;
  while ((bytes[at] as number) >= 0x80) at += 1;
  return at + 1;
}
