import type { LogIndex, Term } from "../base/ids.ts";
import { undoubled } from "../base/undoubled.ts";
import type { Entry } from "./entry.ts";

/** Entries in one pack. */
export const PACK_ENTRIES = 512;
/** Data from this length on stays where it is: copying it would cost more than the object that holds it. */
const LARGE_BYTES = 4096;
/** Packs that are kept to be filled again. */
const SPARE_MAX = 32;

interface Pack {
  /** The data of all entries, one behind the other, but for those that are large. */
  bytes: Uint8Array;
  readonly ends: Uint32Array;
  readonly terms: Float64Array;
  readonly changes: Uint8Array;
  /** By position in the pack. */
  readonly large: Map<number, Uint8Array>;
}

/**
 * Applied entries that are kept for members that are behind, and as a rule never read again. As objects, thousands of them would live just long enough to be copied by
 * every collection of the young generation; here they are a few arrays, which are used again.
 */
export class PackedEntries {
  readonly #packs: Pack[] = [];
  readonly #spare: Pack[] = [];

  get length(): number {
    return this.#packs.length * PACK_ENTRIES;
  }

  /** Takes the first {@link PACK_ENTRIES} of them. */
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

  /** A new object with data of its own: the pack may be filled with other entries while it is in use. */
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

  /** Forgets all packs from the one on that holds the entry `at`. */
  dropFrom(at: number): void {
    this.#drop(this.#packs.splice(Math.floor(at / PACK_ENTRIES)));
  }

  #packOf(at: number): Pack {
    return this.#packs[Math.floor(at / PACK_ENTRIES)] as Pack;
  }

  #drop(packs: readonly Pack[]): void {
    for (const pack of packs) {
      pack.large.clear();
      if (this.#spare.length < SPARE_MAX) this.#spare.push(pack);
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
