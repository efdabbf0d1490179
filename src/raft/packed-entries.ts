import { undoubled } from "../base/collections/undoubled.ts";
import type { LogIndex, Term } from "../base/ids.ts";
import type { Entry } from "./entry.ts";

/** Entries in one pack. */
export const PACK_ENTRIES = 512;
/**
 * Data of this length or more is not copied into the pack. The copy would cost more than the
 * object.
 */
const LARGE_BYTES = 4096;
/** The most packs that are kept for reuse, and about the most bytes in them. */
const SPARE_MAX = 32;
const SPARE_BYTES_MAX = 2 * 1024 * 1024;

interface Pack {
  /** The concatenated data of all entries, except the large ones. */
  bytes: Uint8Array;
  readonly ends: Uint32Array;
  readonly terms: Float64Array;
  readonly changes: Uint8Array;
  /** By position in the pack. */
  readonly large: Map<number, Uint8Array>;
}

/**
 * Compact storage for applied entries. They are kept for lagging followers and rarely read. As
 * objects, thousands of them would be copied by every young-generation garbage collection. Here
 * they are a few reusable arrays.
 */
export class PackedEntries {
  readonly #packs: Pack[] = [];
  readonly #spare: Pack[] = [];

  get length(): number {
    return this.#packs.length * PACK_ENTRIES;
  }

  /** Packs the first {@link PACK_ENTRIES} of `entries`. */
  add(entries: readonly Entry[]): void {
    let length = 0;
    for (let i = 0; i < PACK_ENTRIES; i++) {
      const { data } = entries[i] as Entry;
      if (data.length < LARGE_BYTES) length += data.length;
    }
    const pack = this.#spare.pop() ?? emptyPack();
    if (pack.bytes.length < length) pack.bytes = new Uint8Array(2 ** Math.ceil(Math.log2(length)));
    let end = 0;
    for (let i = 0; i < PACK_ENTRIES; i++) {
      const { data, term, type } = entries[i] as Entry;
      if (data.length < LARGE_BYTES) {
        pack.bytes.set(data, end);
        end += data.length;
      } else pack.large.set(i, data);
      pack.ends[i] = end;
      pack.terms[i] = term;
      pack.changes[i] = type === "conf-change" ? 1 : 0;
    }
    this.#packs.push(pack);
  }

  term(at: number): Term {
    return undoubled(this.#packOf(at).terms[at % PACK_ENTRIES] as Term);
  }

  dataBytes(at: number): number {
    const { large, ends } = this.#packOf(at);
    const i = at % PACK_ENTRIES;
    return large.get(i)?.length ?? (ends[i] as number) - (i === 0 ? 0 : (ends[i - 1] as number));
  }

  /** Returns a copy, because the pack may be reused while the entry is in use. */
  entry(at: number, index: LogIndex): Entry {
    const { bytes, ends, terms, changes, large } = this.#packOf(at);
    const i = at % PACK_ENTRIES;
    return {
      term: undoubled(terms[i] as Term),
      index,
      type: changes[i] === 1 ? "conf-change" : "normal",
      data: large.get(i) ?? bytes.slice(i === 0 ? 0 : ends[i - 1], ends[i]),
    };
  }

  /** Forgets the oldest packs. */
  dropFirst(packs: number): void {
    this.#drop(this.#packs.splice(0, packs));
  }

  /** Releases the large data of the entries before `at` in the oldest pack. */
  releaseBefore(at: number): void {
    const large = this.#packs[0]?.large;
    if (large !== undefined) for (const i of large.keys()) if (i < at) large.delete(i);
  }

  /** Drops the pack that holds the entry `at`, and all later packs. */
  dropFrom(at: number): void {
    this.#drop(this.#packs.splice(Math.floor(at / PACK_ENTRIES)));
  }

  #packOf(at: number): Pack {
    return this.#packs[Math.floor(at / PACK_ENTRIES)] as Pack;
  }

  #drop(packs: readonly Pack[]): void {
    for (const pack of packs) {
      pack.large.clear();
      if (this.#spare.length < Math.min(SPARE_MAX, SPARE_BYTES_MAX / pack.bytes.length)) this.#spare.push(pack);
    }
  }
}

function emptyPack(): Pack {
  return {
    bytes: new Uint8Array(0),
    ends: new Uint32Array(PACK_ENTRIES),
    terms: new Float64Array(PACK_ENTRIES),
    changes: new Uint8Array(PACK_ENTRIES),
    large: new Map(),
  };
}
