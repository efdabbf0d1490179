/**
 * The LZ4 block format, with a dictionary (src/storage/formats.md, "Segments").
 *
 * A value is cut into pieces, so that the dictionary and one piece fit into LZ4's window. All work
 * therefore happens in two fixed buffers, whatever the input claims.
 *
 * Copies move eight bytes at a time, and may write past their end. The buffers have spare bytes for
 * that, and the next copy overwrites the excess.
 */
import { assert } from "../../../base/assert.ts";

export const DICTIONARY_BYTES_MAX: number = 32 << 10;

/** A dictionary must not change after its first use. It may be empty. */
export interface Lz4 {
  /**
   * Writes `value` compressed to `target` from `at` on, and returns where it ends. Returns -1 if it
   * does not fit before `end`.
   */
  compress(value: Uint8Array, dictionary: Uint8Array, target: Uint8Array, at: number, end: number): number;
  /**
   * Fills `target[0, size)` from `source`, which is read from `at` to its end. Returns false if that
   * is not a compressed value of this size, or refers to more than the dictionary has.
   */
  decompress(source: Uint8Array, at: number, dictionary: Uint8Array, target: Uint8Array, size: number): boolean;
}

let instance: Lz4 | undefined;

export function lz4(): Lz4 {
  instance ??= createLz4();
  return instance;
}

/**
 * V8 compiles the constants of a function that runs once into the loops, which doubles their speed.
 * It would do the same for module constants, but bundlers turn those into variables.
 */
function createLz4(): Lz4 {
  const PIECE_BYTES = 32 << 10;
  /** Each compressed piece follows its length. */
  const LENGTH_BYTES = 2;
  /** Bytes that do not compress grow by one in 255. */
  const PACKED_BYTES_MAX = PIECE_BYTES + 256;
  const SPARE_BYTES = 16;

  /** The format's limits: the shortest match, and how close to the end one may end and start. */
  const MATCH_MIN = 4;
  const LAST_LITERALS = 5;
  const LAST_MATCH_START = 12;
  /** A token has two lengths of four bits. This value means that more bytes of the length follow. */
  const LENGTH_CONTINUES = 15;

  const HASH_BITS = 14;
  /** The search takes longer steps after each 2^SKIP_BITS bytes without a match. */
  const SKIP_BITS = 5;

  /** The dictionary ends at `START`, and the uncompressed piece begins there. */
  const START = 32 << 10;
  const history = new Uint8Array(START + PIECE_BYTES + SPARE_BYTES);
  const historyView = new DataView(history.buffer);
  const packed = new Uint8Array(PACKED_BYTES_MAX + SPARE_BYTES);
  const packedView = new DataView(packed.buffer);
  /**
   * The last position in `history` of each hash: within the dictionary, and with the piece. They
   * share a buffer, because the allocator would put two of them 16 bytes apart modulo the page size.
   * AMD processors then copy between them fifteen times slower.
   */
  const tables = new Uint16Array(2 << HASH_BITS);
  const dictionaryPositions = tables.subarray(0, 1 << HASH_BITS);
  const positions = tables.subarray(1 << HASH_BITS);

  /** The dictionaries that `history` and `dictionaryPositions` hold. */
  let loaded: Uint8Array | undefined;
  let indexed: Uint8Array | undefined;

  function compress(value: Uint8Array, dictionary: Uint8Array, target: Uint8Array, at: number, end: number): number {
    load(dictionary);
    const first = START - dictionary.length;
    if (indexed !== dictionary) {
      dictionaryPositions.fill(0);
      for (let position = first; position + 8 <= START; position += 1) dictionaryPositions[hashAt(position)] = position;
      indexed = dictionary;
    }
    let to = at;
    for (let from = 0; from < value.length; from += PIECE_BYTES) {
      const piece = value.length <= PIECE_BYTES ? value : value.subarray(from, from + PIECE_BYTES);
      history.set(piece, START);
      positions.set(dictionaryPositions);
      const length = compressPiece(first, START + piece.length);
      if (to + LENGTH_BYTES + length > end) return -1;
      target[to] = length;
      target[to + 1] = length >>> 8;
      target.set(packed.subarray(0, length), to + LENGTH_BYTES);
      to += LENGTH_BYTES + length;
    }
    return to;
  }

  function decompress(source: Uint8Array, at: number, dictionary: Uint8Array, target: Uint8Array, size: number): boolean {
    load(dictionary);
    let from = at;
    for (let to = 0; to < size; to += PIECE_BYTES) {
      if (from + LENGTH_BYTES > source.length) return false;
      const length = (source[from] as number) | ((source[from + 1] as number) << 8);
      from += LENGTH_BYTES;
      if (length > PACKED_BYTES_MAX || from + length > source.length) return false;
      packed.set(source.subarray(from, from + length));
      const end = START + Math.min(PIECE_BYTES, size - to);
      if (!decompressPiece(length, START - dictionary.length, end)) return false;
      target.set(history.subarray(START, end), to);
      from += length;
    }
    return from === source.length;
  }

  function load(dictionary: Uint8Array): void {
    if (loaded === dictionary) return;
    assert(dictionary.length <= START, "dictionary is too long");
    history.set(dictionary, START - dictionary.length);
    loaded = dictionary;
  }

  /** Hashes six bytes. Shorter matches save little, and each one slows the decoder down. */
  function hashAt(position: number): number {
    const mixed = historyView.getInt32(position, true) + Math.imul(historyView.getUint16(position + 4, true), 0x2545f491);
    return Math.imul(mixed, 0x9e3779b1) >>> (32 - HASH_BITS);
  }

  /** Compresses `history[START, end)` into `packed`. Matches may begin at `first` or later. */
  function compressPiece(first: number, end: number): number {
    let literals = START;
    let out = 0;
    for (let at = START; at < end - LAST_MATCH_START;) {
      const hash = hashAt(at);
      let match = positions[hash] as number;
      positions[hash] = at;
      if (historyView.getInt32(match, true) !== historyView.getInt32(at, true) || match < first) {
        at += 1 + ((at - literals) >> SKIP_BITS);
        continue;
      }
      const matchEnd = endOfMatch(at + MATCH_MIN, at - match, end - LAST_LITERALS);
      for (; at > literals && match > first && history[at - 1] === history[match - 1]; at -= 1) match -= 1;
      const extra = matchEnd - at - MATCH_MIN;
      out = writeLiterals(out, literals, at, Math.min(extra, LENGTH_CONTINUES));
      packedView.setUint16(out, at - match, true);
      out = writeLength(out + 2, extra);
      at = matchEnd;
      literals = at;
    }
    return writeLiterals(out, literals, end, 0);
  }

  /** The first position from `from` on, up to `limit`, that differs from the one `offset` before it. */
  function endOfMatch(from: number, offset: number, limit: number): number {
    for (let at = from; at < limit; at += 4) {
      const difference = historyView.getInt32(at, true) ^ historyView.getInt32(at - offset, true);
      if (difference !== 0) return Math.min(limit, at + ((31 - Math.clz32(difference & -difference)) >> 3));
    }
    return limit;
  }

  /** Writes a token, and the literals `history[from, to)`. Returns where they end. */
  function writeLiterals(at: number, from: number, to: number, matchBits: number): number {
    const length = to - from;
    packed[at] = (Math.min(length, LENGTH_CONTINUES) << 4) | matchBits;
    const out = writeLength(at + 1, length);
    for (let i = 0; i < length; i += 8) {
      packedView.setInt32(out + i, historyView.getInt32(from + i, true), true);
      packedView.setInt32(out + i + 4, historyView.getInt32(from + i + 4, true), true);
    }
    return out + length;
  }

  /** Writes the part of a length that its token cannot hold. Returns where it ends. */
  function writeLength(at: number, length: number): number {
    if (length < LENGTH_CONTINUES) return at;
    let out = at;
    let rest = length - LENGTH_CONTINUES;
    for (; rest >= 255; rest -= 255) packed[out++] = 255;
    packed[out] = rest;
    return out + 1;
  }

  /** Decompresses `packed[0, packedEnd)`, which must fill exactly `history[START, end)`. */
  function decompressPiece(packedEnd: number, first: number, end: number): boolean {
    let out = START;
    for (let at = 0; at < packedEnd;) {
      const token = packed[at++] as number;
      let length = token >> 4;
      if (length === LENGTH_CONTINUES) {
        do length += packed[at] as number;
        while (packed[at++] === 255 && at < packedEnd);
      }
      if (at + length > packedEnd || out + length > end) return false;
      let i = 0;
      do {
        historyView.setInt32(out + i, packedView.getInt32(at + i, true), true);
        historyView.setInt32(out + i + 4, packedView.getInt32(at + i + 4, true), true);
        i += 8;
      } while (i < length);
      at += length;
      out += length;
      if (at === packedEnd) return out === end;

      const offset = packedView.getUint16(at, true);
      at += 2;
      length = token & LENGTH_CONTINUES;
      if (length === LENGTH_CONTINUES) {
        do length += packed[at] as number;
        while (packed[at++] === 255 && at < packedEnd);
      }
      const matchEnd = out + length + MATCH_MIN;
      if (offset === 0 || out - offset < first || matchEnd > end) return false;
      if (offset < 4) for (; out < matchEnd; out += 1) history[out] = history[out - offset] as number;
      for (; out < matchEnd; out += 8) {
        historyView.setInt32(out, historyView.getInt32(out - offset, true), true);
        historyView.setInt32(out + 4, historyView.getInt32(out - offset + 4, true), true);
      }
      out = matchEnd;
    }
    return false;
  }

  return { compress, decompress };
}
