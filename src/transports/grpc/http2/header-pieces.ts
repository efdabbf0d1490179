import { keyStringIn as latin1TextIn } from "../../../base/bytes/bytes.ts";
import { broken, type HpackDecoder } from "./hpack.ts";
import { HuffmanText, huffmanDecodedMax } from "./huffman.ts";

const NOTHING = new Uint8Array(0);
/**
 * The initial size of the reused string buffer. A declared length alone must not cause a larger
 * allocation.
 */
const TEXT_BYTES_MIN = 4096;

/**
 * Decodes a header block that spans several frames. Fields are decoded incrementally, so a long
 * block never blocks the event loop, and only the incomplete string is buffered.
 */
export class HeaderPieces {
  readonly #decoder: HpackDecoder;
  readonly #textBytesMax: number;
  readonly #huffman = new HuffmanText();
  #first = true;
  /** What is expected next: a field, or its name or value string. */
  #stage: "field" | "name" | "value" = "field";
  #insert = false;
  #name = "";
  /** The bytes of an integer that is not complete. */
  #cutOff = NOTHING;

  /** The current string: the number of missing bytes, and the part received so far. */
  #missing = 0;
  #isHuffman = false;
  #text = NOTHING;
  #length = 0;

  /** No name or value longer than `textBytesMax`. */
  constructor(decoder: HpackDecoder, textBytesMax: number) {
    this.#decoder = decoder;
    this.#textBytesMax = textBytesMax;
  }

  /** The memory held by the incomplete string. */
  get heldBytes(): number {
    return this.#missing > 0 ? this.#text.byteLength : 0;
  }

  push(piece: Uint8Array, from: number, to: number): void {
    let bytes = piece;
    let at = from;
    let end = to;
    if (this.#cutOff.byteLength > 0) {
      bytes = new Uint8Array(this.#cutOff.byteLength + to - from);
      bytes.set(this.#cutOff);
      bytes.set(piece.subarray(from, to), this.#cutOff.byteLength);
      this.#cutOff = NOTHING;
      at = 0;
      end = bytes.byteLength;
    }
    while (at < end) {
      if (this.#missing > 0) {
        at = this.#take(bytes, at, end);
        continue;
      }
      const first = bytes[at] as number;
      const prefixBits = this.#stage !== "field" || first >= 0x80 ? 7 : first >= 0x40 ? 6 : first >= 0x20 ? 5 : 4;
      const [value, next] = integerIn(bytes, at, end, prefixBits);
      if (next < 0) {
        this.#cutOff = bytes.slice(at, end);
        return;
      }
      at = next;
      if (this.#stage === "field") this.#field(first, value);
      else this.#beginText(value, first >= 0x80);
    }
  }

  /** Call this at the end of the block. */
  end(): void {
    if (this.#stage !== "field" || this.#cutOff.byteLength > 0) throw broken("cut off");
    this.#first = true;
  }

  #field(byte: number, value: number): void {
    if (byte >= 0x20 && byte < 0x40) {
      this.#decoder.resize(value, this.#first);
      return;
    }
    this.#first = false;
    if (byte >= 0x80) {
      this.#decoder.indexed(value);
      return;
    }
    this.#insert = byte >= 0x40;
    this.#stage = value === 0 ? "name" : "value";
    if (value > 0) this.#name = this.#decoder.nameOf(value);
  }

  #beginText(length: number, isHuffman: boolean): void {
    if (length > this.#textBytesMax) throw broken("text too long");
    this.#missing = length;
    this.#isHuffman = isHuffman;
    this.#length = 0;
    if (length === 0) this.#endText();
  }

  /** Returns the offset at which the string or the input ends. */
  #take(bytes: Uint8Array, from: number, end: number): number {
    const to = Math.min(end, from + this.#missing);
    this.#grow(this.#isHuffman ? huffmanDecodedMax(to - from) : to - from);
    if (this.#isHuffman) {
      this.#length = this.#huffman.push(bytes, from, to, this.#text, this.#length);
      if (this.#length < 0) throw broken("Huffman code");
    } else {
      this.#text.set(bytes.subarray(from, to), this.#length);
      this.#length += to - from;
    }
    this.#missing -= to - from;
    if (this.#missing === 0) this.#endText();
    return to;
  }

  #grow(by: number): void {
    const need = this.#length + by;
    if (need <= this.#text.byteLength) return;
    const grown = new Uint8Array(Math.max(need, 2 * this.#text.byteLength, TEXT_BYTES_MIN));
    grown.set(this.#text.subarray(0, this.#length));
    this.#text = grown;
  }

  #endText(): void {
    if (this.#isHuffman) this.#length = this.#huffman.end(this.#text, this.#length);
    if (this.#length < 0) throw broken("Huffman code");
    const text = latin1TextIn(this.#text, 0, this.#length);
    if (this.#text.byteLength > TEXT_BYTES_MIN) this.#text = NOTHING;
    if (this.#stage === "name") {
      this.#name = text;
      this.#stage = "value";
    } else {
      this.#stage = "field";
      this.#decoder.literal(this.#name, text, this.#insert);
    }
  }
}

/**
 * An integer with a prefix of so many bits (RFC 7541 section 5.1), and where it ends; -1 if it is
 * cut off.
 */
function integerIn(bytes: Uint8Array, from: number, end: number, prefixBits: number): [value: number, next: number] {
  const mask = (1 << prefixBits) - 1;
  let value = (bytes[from] as number) & mask;
  if (value < mask) return [value, from + 1];
  let at = from + 1;
  // Four more bytes are enough for any valid length or index.
  for (let unit = 1; unit <= 0x200000; unit *= 128) {
    if (at === end) return [0, -1];
    const byte = bytes[at++] as number;
    value += (byte & 0x7f) * unit;
    if (byte < 0x80) return [value, at];
  }
  throw broken("integer too large");
}
