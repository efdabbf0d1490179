/**
 * The positions of all rows that the backend must have. A row's checksum shows that it is altered,
 * but not that it is missing; this list does (docs/internals/adr/0008-store-integrity.md).
 *
 * Invariant: a position is added in the same step that puts its row into a batch, and removed in
 * the same step that puts its deletion into one. So a read of written revisions finds every
 * position that is still listed when the read ends, and `digest` describes the batches so far.
 */

import type { Steps } from "../../base/async/steps.ts";
import { scramble } from "../../base/bytes/scramble.ts";

const PAGE_REVISIONS = 1024;
const ENTRIES_MIN = 8;
/** Bounds the work of each call, also where one revision has millions of rows. */
const ENTRIES_MAX = 4096;
const SUBS = 2 ** 32;
const PAGE_END = PAGE_REVISIONS * SUBS;
/** Added to an entry, it marks it as removed and keeps the order. */
const REMOVED = 0.5;
const NO_ENTRIES = new Float64Array(0);

/**
 * Neighbouring rows, 8 bytes each, outside the JavaScript heap. A **dense** page has the rows of
 * one revision without a gap, and needs no entries until it is changed. So the rows of a large
 * deletion take next to no memory.
 */
interface Page {
  /** A multiple of PAGE_REVISIONS. Several pages share it if those revisions have many rows. */
  readonly firstMain: number;
  /** All entries are less than this. Those of the next page with this `firstMain` are not. */
  end: number;
  /** (main - firstMain) * SUBS + sub. Empty if the page is dense. */
  entries: Float64Array;
  /** The first entry of a dense page. */
  first: number;
  /** The entries in use. The rest is spare capacity. */
  length: number;
  isSorted: boolean;
  removed: number;
}

export class RowList {
  /** What `seek` found. */
  main = 0;
  sub = 0;
  size = 0;
  /** In order of positions. */
  readonly #pages: Page[] = [];
  #digest = 0;

  /** 31 bits that depend on all positions, but not on the order in which they came. */
  get digest(): number {
    return this.#digest & 0x7fffffff;
  }

  /** The memory of the entries. It visits the pages, of about a thousand rows each. */
  get bytes(): number {
    return this.#pages.reduce((sum, { entries }) => sum + entries.length, 0) * Float64Array.BYTES_PER_ELEMENT;
  }

  /** In any order. */
  add(main: number, sub: number): void {
    const page = this.#pageFor(main, sub);
    const { length } = page;
    if (length >= page.entries.length) resize(page, Math.min(ENTRIES_MAX, Math.max(ENTRIES_MIN, 2 * length)));
    const { entries } = page;
    const entry = entryOf(page, main, sub);
    if (length > 0 && entry < (entries[length - 1] as number)) page.isSorted = false;
    entries[length] = entry;
    page.length = length + 1;
    if (page.length === ENTRIES_MAX) this.#pages.splice(this.#pageFrom(main, sub) + 1, 0, splitOff(page));
    this.size += 1;
    this.#digest = (this.#digest + positionHash(main, sub)) | 0;
  }

  /**
   * Computes the `count` positions of a large revision in steps, without changing the list. The
   * returned function adds them. The list must not have that revision or a later one by then.
   */
  *prepare(main: number, count: number): Steps<() => void> {
    const first = (main % PAGE_REVISIONS) * SUBS;
    const pages: Page[] = [];
    let digest = 0;
    for (let sub = 0; sub < count;) {
      if (sub > 0) yield;
      const page = pageOf(main, PAGE_END, NO_ENTRIES);
      page.first = first + sub;
      page.length = Math.min(ENTRIES_MAX / 2, count - sub);
      for (const end = sub + page.length; sub < end; sub += 1) digest = (digest + positionHash(main, sub)) | 0;
      if (sub < count) page.end = first + sub;
      pages.push(page);
    }
    return () => {
      const last = this.#pages.at(-1);
      if (last !== undefined && last.firstMain === pages[0]?.firstMain) {
        last.end = first;
        shrink(last);
      }
      for (const page of pages) this.#pages.push(page);
      this.size += count;
      this.#digest = (this.#digest + digest) | 0;
    };
  }

  /** Does nothing if the position is not listed. */
  remove(main: number, sub: number): void {
    const at = this.#pageFrom(main, sub);
    const page = this.#pages[at];
    const found = page === undefined ? -1 : indexIn(page, main, sub);
    if (page === undefined || found < 0) return;
    if (isDense(page)) resize(page, page.length);
    page.entries[found] = entryOf(page, main, sub) + REMOVED;
    page.removed += 1;
    this.size -= 1;
    this.#digest = (this.#digest - positionHash(main, sub)) | 0;
    if (page.removed === page.length) this.#pages.splice(at, 1);
    else if (2 * page.removed > page.length) dropRemoved(page);
  }

  has(main: number, sub: number): boolean {
    const page = this.#pages[this.#pageFrom(main, sub)];
    return page !== undefined && indexIn(page, main, sub) >= 0;
  }

  /** Finds the first position that is not before this one. False if there is none. */
  seek(main: number, sub: number): boolean {
    for (let at = this.#pageFrom(main, sub); at < this.#pages.length; at += 1) {
      const page = this.#pages[at] as Page;
      for (let i = entryFrom(page, entryOf(page, main, sub)); i < page.length; i += 1) {
        const entry = entryAt(page, i);
        if (!Number.isInteger(entry)) continue;
        this.main = page.firstMain + Math.floor(entry / SUBS);
        this.sub = entry >>> 0;
        return true;
      }
    }
    return false;
  }

  /** Creates the page if necessary. */
  #pageFor(main: number, sub: number): Page {
    const last = this.#pages[this.#pages.length - 1];
    if (last !== undefined) {
      const entry = entryOf(last, main, sub);
      if (entry > entryAt(last, 0) && entry < last.end) return last;
    }
    const at = this.#pageFrom(main, sub);
    const found = this.#pages[at];
    if (found !== undefined && found.firstMain <= main) return found;
    const page = pageOf(main, PAGE_END, NO_ENTRIES);
    if (last !== undefined && found === undefined) shrink(last);
    this.#pages.splice(at, 0, page);
    return page;
  }

  /** The index of the first page that ends after this position. */
  #pageFrom(main: number, sub: number): number {
    const pages = this.#pages;
    let low = 0;
    let high = pages.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const page = pages[middle] as Page;
      if (page.end <= entryOf(page, main, sub)) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/** `entries` must ascend. */
function pageOf(main: number, end: number, entries: Float64Array): Page {
  return { firstMain: main - (main % PAGE_REVISIONS), end, entries, first: 0, length: entries.length, isSorted: true, removed: 0 };
}

/** Moves the upper half of the page's rows into a new page. */
function splitOff(page: Page): Page {
  if (page.removed > 0) dropRemoved(page);
  sort(page);
  const half = page.length >>> 1;
  const upper = pageOf(page.firstMain, page.end, page.entries.slice(half, page.length));
  page.end = upper.entries[0] as number;
  page.length = half;
  shrink(page);
  return upper;
}

function sort(page: Page): void {
  if (!page.isSorted) page.entries.subarray(0, page.length).sort();
  page.isSorted = true;
}

function entryOf({ firstMain }: Page, main: number, sub: number): number {
  return (main - firstMain) * SUBS + sub;
}

function resize(page: Page, capacity: number): void {
  if (capacity === page.entries.length) return;
  const entries = new Float64Array(capacity);
  if (isDense(page)) for (let i = 0; i < page.length; i += 1) entries[i] = page.first + i;
  else entries.set(page.entries.subarray(0, page.length));
  page.entries = entries;
}

/** Frees the spare capacity of a page, and all its entries if it can be dense. */
function shrink(page: Page): void {
  const first = entryAt(page, 0);
  if (page.isSorted && page.removed === 0 && entryAt(page, page.length - 1) === first + page.length - 1) {
    page.first = first;
    page.entries = NO_ENTRIES;
  } else resize(page, page.length);
}

function isDense({ entries }: Page): boolean {
  return entries === NO_ENTRIES;
}

function entryAt(page: Page, i: number): number {
  return isDense(page) ? page.first + i : (page.entries[i] as number);
}

function dropRemoved(page: Page): void {
  const { entries } = page;
  let length = 0;
  for (let i = 0; i < page.length; i += 1) if (Number.isInteger(entries[i])) entries[length++] = entries[i] as number;
  page.length = length;
  page.removed = 0;
  resize(page, length);
}

/** The index of the position's entry, or -1. */
function indexIn(page: Page, main: number, sub: number): number {
  const entry = entryOf(page, main, sub);
  const at = entryFrom(page, entry);
  return at < page.length && entryAt(page, at) === entry ? at : -1;
}

/** The index of the first entry that is not less than this one. Sorts the page if necessary. */
function entryFrom(page: Page, entry: number): number {
  if (isDense(page)) return Math.min(Math.max(entry - page.first, 0), page.length);
  const { entries } = page;
  sort(page);
  let low = 0;
  let high = page.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((entries[middle] as number) < entry) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** A position's term in `digest`. Part of the stored format. */
export function positionHash(main: number, sub: number): number {
  return scramble(scramble(main | 0) + sub + 1);
}
