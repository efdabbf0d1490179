/**
 * Streams a bbolt database from sorted key-values in one pass. A leaf is emitted as soon as it is
 * full, and only one branch page per level is held in memory.
 *
 * The two meta pages come first, but they record the file size and the root page, which is written
 * last. So the size is fixed in advance: small buckets are written immediately, large ones declare
 * an upper bound, and the root goes at the very end. Unused space before the root becomes ordinary
 * free pages.
 *
 *     meta pages | small buckets | large buckets | free pages | root
 */
import { assert } from "../../../base/assert.ts";
import { type LentBuffer, transitBuffers, unpooled } from "../../../base/bytes/buffer-pool.ts";
import { EMPTY_BYTES, utf8Bytes } from "../../../base/bytes/bytes.ts";
import { compareShort } from "../../../base/bytes/short-bytes.ts";
import {
  BRANCH_ELEMENT_BYTES,
  BUCKET_FLAG,
  BUCKET_HEADER_BYTES,
  encodeMetaPage,
  NO_FREELIST,
  PAGE_BYTES,
  PAGE_HEADER_BYTES,
  PageFlag,
  setUint64,
  viewOf,
  writePageHeader,
} from "./format.ts";
import { Leaf } from "./leaf.ts";

/**
 * A leaf is closed at this size. Large leaves waste little space, and bbolt splits them on change.
 */
const LEAF_BYTES = 64 * 1024;
const BRANCH_BYTES = PAGE_BYTES;
/** A bucket up to this size is stored in the leaf of the tree of buckets. */
const INLINE_BYTES_MAX = PAGE_BYTES / 4;
const FIRST_PAGE = 2;
/** Longest key that bbolt takes. */
const KEY_BYTES_MAX = 32_768;
/** The longest key in a large bucket. It bounds the size of the branch pages. */
const LARGE_KEY_BYTES_MAX = 32;

export type BoltPair = readonly [key: Uint8Array, value: Uint8Array];

/** A bucket that is filled while the file is streamed. Its keys have at most 32 bytes. */
export interface LargeBucket {
  readonly name: string;
  /**
   * An upper bound on the sum of `LEAF_ELEMENT_BYTES`, key and value over all entries. Any excess
   * becomes free pages.
   */
  readonly bytesMax: number;
}

interface Branch {
  keys: Uint8Array[];
  pages: number[];
  bytes: number;
}

/** A bucket's entry in the root. */
interface RootEntry {
  readonly name: Uint8Array;
  readonly value: Uint8Array;
  /** For a large bucket, the end (exclusive) of the pages that it may use. */
  readonly endPage: number;
}

export class BoltWriter {
  /** Of the whole file. */
  readonly sizeBytes: number;
  /** Finished pages that were not taken yet. */
  #output: LentBuffer[] = [];
  #taken: LentBuffer[] = [];
  #outputBytes = 0;
  #nextPage = FIRST_PAGE;
  readonly #rootPage: number;
  readonly #tree: TreeWriter;
  readonly #entries: RootEntry[] = [];
  /** Large buckets still to be filled, in order. */
  readonly #left: RootEntry[] = [];
  #open: RootEntry | undefined;

  /** `small` are whole. The large ones are to be filled in the order in which they are given. */
  constructor(small: ReadonlyMap<string, readonly BoltPair[]>, large: readonly LargeBucket[]) {
    this.#tree = new TreeWriter((flags, count, page) => this.#page(flags, count, page));
    const heads = new Uint8Array(FIRST_PAGE * PAGE_BYTES);
    this.#put(unpooled(heads));
    for (const [name, pairs] of small) this.#entries.push({ name: utf8Bytes(name), value: this.#small(pairs), endPage: 0 });
    let endPage = this.#nextPage;
    for (const { name, bytesMax } of large) {
      endPage += pagesMax(bytesMax);
      this.#left.push({ name: utf8Bytes(name), value: new Uint8Array(BUCKET_HEADER_BYTES), endPage });
    }
    this.#entries.push(...this.#left);
    this.#rootPage = endPage;
    const pages = endPage + this.#root().length / PAGE_BYTES;
    this.sizeBytes = pages * PAGE_BYTES;
    const meta = { pageBytes: PAGE_BYTES, root: endPage, freelist: NO_FREELIST, pages };
    heads.set(encodeMetaPage(0, { ...meta, transaction: 2 }));
    heads.set(encodeMetaPage(1, { ...meta, transaction: 1 }), PAGE_BYTES);
  }

  /** Bytes of finished pages that wait for {@link take}. The caller keeps them few. */
  get pendingBytes(): number {
    return this.#outputBytes;
  }

  /** The finished pages so far, in order. They are valid until the next call. */
  take(): Uint8Array[] {
    for (const page of this.#taken) page.release();
    this.#taken = this.#output;
    this.#output = [];
    this.#outputBytes = 0;
    return this.#taken.map(({ bytes }) => bytes);
  }

  /** The next one of the large buckets. */
  beginBucket(name: string): void {
    assert(this.#open === undefined, "another bucket is still open");
    this.#open = this.#left.shift();
    assert(this.#open !== undefined && compareShort(this.#open.name, utf8Bytes(name)) === 0, "bucket is not the next declared one", {
      name,
    });
  }

  /** Keys ascend inside a bucket. The value is copied, but the key is kept: leave it unchanged. */
  put(key: Uint8Array, value: Uint8Array): void {
    assert(this.#open !== undefined && key.length <= LARGE_KEY_BYTES_MAX, "no bucket is open, or the key is too long");
    this.#tree.put(key, value);
  }

  endBucket(): void {
    const entry = this.#open;
    assert(entry !== undefined, "no bucket is open");
    setUint64(viewOf(entry.value), 0, this.#tree.finish());
    assert(this.#nextPage <= entry.endPage, "bucket exceeds its declared size", { pages: this.#nextPage - entry.endPage });
    this.#open = undefined;
  }

  /** Call after the last large bucket. The file ends with `freeBytes` zeros and then `root`. */
  finish(): { readonly freeBytes: number; readonly root: Uint8Array } {
    assert(this.#open === undefined && this.#left.length === 0, "not all buckets were written");
    return { freeBytes: (this.#rootPage - this.#nextPage) * PAGE_BYTES, root: this.#root() };
  }

  /** Writes a small bucket and returns its root entry. */
  #small(pairs: readonly BoltPair[]): Uint8Array {
    for (const [key, value] of pairs) this.#tree.put(key, value);
    const inline = this.#tree.takeSmall();
    const entry = new Uint8Array(BUCKET_HEADER_BYTES + (inline?.length ?? 0));
    if (inline !== undefined) entry.set(inline, BUCKET_HEADER_BYTES);
    else setUint64(viewOf(entry), 0, this.#tree.finish());
    return entry;
  }

  /** One leaf with all buckets. Its size does not depend on where they begin. */
  #root(): Uint8Array {
    const entries = this.#entries.sort((a, b) => compareShort(a.name, b.name));
    const leaf = new Leaf();
    for (const { name, value } of entries) leaf.add(name, value);
    const page = new Uint8Array(wholePages(leaf.bytes));
    leaf.write(page, BUCKET_FLAG);
    writePageHeader(viewOf(page), this.#rootPage, PageFlag.leaf, entries.length, page.length / PAGE_BYTES - 1);
    return page;
  }

  /** Numbers a page and hands it out. */
  #page(flags: number, count: number, page: LentBuffer): number {
    const { bytes } = page;
    const id = this.#nextPage;
    const spans = bytes.length / PAGE_BYTES;
    writePageHeader(viewOf(bytes), id, flags, count, spans - 1);
    this.#nextPage += spans;
    this.#put(page);
    return id;
  }

  #put(page: LentBuffer): void {
    this.#output.push(page);
    this.#outputBytes += page.bytes.length;
  }
}

function wholePages(bytes: number): number {
  return Math.ceil(bytes / PAGE_BYTES) * PAGE_BYTES;
}

/** The most that a tree takes whose pairs take so many bytes. */
function pagesMax(bytes: number): number {
  const leaves = Math.floor(bytes / (LEAF_BYTES - PAGE_HEADER_BYTES)) + 1;
  const leafPages = Math.ceil((bytes + leaves * PAGE_HEADER_BYTES) / PAGE_BYTES) + leaves;
  // Children per branch, except for the last branch of each level.
  const perBranch = Math.floor((BRANCH_BYTES - PAGE_HEADER_BYTES) / (BRANCH_ELEMENT_BYTES + LARGE_KEY_BYTES_MAX));
  let branches = 0;
  for (let below = leaves; below > 1;) {
    below = Math.floor(below / perBranch) + 1;
    branches += below;
  }
  return leafPages + branches;
}

/** Takes over a finished page, and returns its number. */
type Emit = (flags: number, count: number, page: LentBuffer) => number;

/** One tree at a time; empty again after `finish` and `takeSmall`. */
class TreeWriter {
  readonly #emit: Emit;
  /** From the leaves' parents upwards. */
  #levels: Branch[] = [];
  readonly #leaf = new Leaf();
  #leaves = 0;
  #lastKey: Uint8Array = EMPTY_BYTES;

  constructor(emit: Emit) {
    this.#emit = emit;
  }

  put(key: Uint8Array, value: Uint8Array): void {
    assert(key.length > 0 && key.length <= KEY_BYTES_MAX, "key is empty or too long for bbolt");
    assert(compareShort(this.#lastKey, key) < 0, "leaf keys are out of order");
    this.#leaf.add(key, value);
    this.#lastKey = key;
    if (this.#leaf.bytes >= LEAF_BYTES) this.#flush();
  }

  /** The whole tree as an inline page, if it is small enough. */
  takeSmall(): Uint8Array | undefined {
    if (this.#leaves > 0 || this.#leaf.bytes > INLINE_BYTES_MAX) return undefined;
    const bytes = new Uint8Array(this.#leaf.bytes);
    this.#leaf.write(bytes, 0);
    writePageHeader(viewOf(bytes), 0, PageFlag.leaf, this.#leaf.count, 0);
    this.#reset();
    return bytes;
  }

  /** Writes what is open on all levels; returns the root's page. */
  finish(): number {
    if (this.#leaves === 0 || this.#leaf.count > 0) this.#flush();
    let level = 0;
    for (;;) {
      const branch = this.#levels[level] as Branch;
      if (level === this.#levels.length - 1 && branch.pages.length === 1) {
        const [root] = branch.pages;
        this.#reset();
        return root as number;
      }
      this.#flushBranch(level);
      level += 1;
    }
  }

  #reset(): void {
    this.#levels = [];
    this.#leaf.clear();
    this.#leaves = 0;
    this.#lastKey = EMPTY_BYTES;
  }

  #flush(): void {
    const leaf = this.#leaf;
    const page = transitBuffers.take(wholePages(leaf.bytes));
    leaf.write(page.bytes, 0);
    const id = this.#emit(PageFlag.leaf, leaf.count, page);
    this.#leaves += 1;
    this.#append(0, leaf.firstKey, id);
    leaf.clear();
  }

  #append(level: number, key: Uint8Array, page: number): void {
    let branch = this.#levels[level];
    if (branch === undefined) {
      branch = { keys: [], pages: [], bytes: PAGE_HEADER_BYTES };
      this.#levels.push(branch);
    }
    const bytes = BRANCH_ELEMENT_BYTES + key.length;
    // At least two children, or the levels would never converge to one root.
    if (branch.pages.length >= 2 && branch.bytes + bytes > BRANCH_BYTES) this.#flushBranch(level);
    branch.keys.push(key);
    branch.pages.push(page);
    branch.bytes += bytes;
  }

  #flushBranch(level: number): void {
    const branch = this.#levels[level] as Branch;
    const { keys, pages } = branch;
    const page = new Uint8Array(wholePages(branch.bytes));
    const view = viewOf(page);
    let data = PAGE_HEADER_BYTES + pages.length * BRANCH_ELEMENT_BYTES;
    for (let i = 0; i < pages.length; i += 1) {
      const key = keys[i] as Uint8Array;
      const element = PAGE_HEADER_BYTES + i * BRANCH_ELEMENT_BYTES;
      view.setUint32(element, data - element, true);
      view.setUint32(element + 4, key.length, true);
      setUint64(view, element + 8, pages[i] as number);
      page.set(key, data);
      data += key.length;
    }
    const id = this.#emit(PageFlag.branch, pages.length, unpooled(page));
    const firstKey = keys[0] as Uint8Array;
    branch.keys = [];
    branch.pages = [];
    branch.bytes = PAGE_HEADER_BYTES;
    this.#append(level + 1, firstKey, id);
  }
}
