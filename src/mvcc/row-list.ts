/**
 * The positions of all rows that the backend must have. A row's checksum shows that it is altered,
 * but not that it is missing; this list does (docs/internals/adr/0008-store-integrity.md).
 *
 * Invariant: a position is added in the same step that puts its row into a batch, and removed in
 * the same step that puts its deletion into one. So a read of written revisions finds every
 * position that is still listed when the read ends, and `digest` describes the batches so far.
 */

import { STEP_ITEMS, type Steps } from "../base/async/steps.ts";
import { scramble } from "../base/bytes/scramble.ts";

const PAGE_REVISIONS = 1024;
const ENTRIES_MIN = 8;
const SUBS = 2 ** 32;
/** Added to an entry, it marks it as removed and keeps the order. */
const REMOVED = 0.5;
const NO_ENTRIES = new Float64Array(0);

/** The rows of consecutive revisions, 8 bytes each, outside the JavaScript heap. */
interface Page {
  readonly firstMain: number;
  /** (main - firstMain) * SUBS + sub */
  entries: Float64Array;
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
  /** In order of revisions. */
  readonly #pages: Page[] = [];
  #digest = 0;

  /** 31 bits that depend on all positions, but not on the order in which they came. */
  get digest(): number {
    return this.#digest & 0x7fffffff;
  }

  /** In any order. */
  add(main: number, sub: number): void {
    const page = this.#pageFor(main);
    const { length } = page;
    if (length === page.entries.length) resize(page, Math.max(ENTRIES_MIN, 2 * length));
    const { entries } = page;
    const entry = entryOf(page, main, sub);
    if (length > 0 && entry < (entries[length - 1] as number)) page.isSorted = false;
    entries[length] = entry;
    page.length = length + 1;
    this.size += 1;
    this.#digest = (this.#digest + positionHash(main, sub)) | 0;
  }

  /**
   * Computes the `count` positions of a large revision in steps, without changing the list. The
   * returned function adds them. The list must not have that revision or a later one by then.
   */
  *prepare(main: number, count: number): Steps<() => void> {
    const first = (main % PAGE_REVISIONS) * SUBS;
    const entries = new Float64Array(count);
    let digest = 0;
    for (let sub = 0; sub < count; sub += 1) {
      if (sub > 0 && sub % STEP_ITEMS === 0) yield;
      entries[sub] = first + sub;
      digest = (digest + positionHash(main, sub)) | 0;
    }
    return () => {
      if (count === 0) return;
      const page = this.#pageFor(main);
      if (page.length + count > page.entries.length) resize(page, 2 * page.length + count);
      page.entries.set(entries, page.length);
      page.length += count;
      this.size += count;
      this.#digest = (this.#digest + digest) | 0;
    };
  }

  /** Does nothing if the position is not listed. */
  remove(main: number, sub: number): void {
    const at = this.#pageFrom(main);
    const page = this.#pages[at];
    const found = page === undefined ? -1 : indexIn(page, main, sub);
    if (page === undefined || found < 0) return;
    page.entries[found] = entryOf(page, main, sub) + REMOVED;
    page.removed += 1;
    this.size -= 1;
    this.#digest = (this.#digest - positionHash(main, sub)) | 0;
    if (page.removed === page.length) this.#pages.splice(at, 1);
    else if (2 * page.removed > page.length) dropRemoved(page);
  }

  has(main: number, sub: number): boolean {
    const page = this.#pages[this.#pageFrom(main)];
    return page !== undefined && indexIn(page, main, sub) >= 0;
  }

  /** Finds the first position that is not before this one. False if there is none. */
  seek(main: number, sub: number): boolean {
    for (let at = this.#pageFrom(main); at < this.#pages.length; at += 1) {
      const page = this.#pages[at] as Page;
      for (let i = entryFrom(page, entryOf(page, main, sub)); i < page.length; i += 1) {
        const entry = page.entries[i] as number;
        if (!Number.isInteger(entry)) continue;
        this.main = page.firstMain + Math.floor(entry / SUBS);
        this.sub = entry >>> 0;
        return true;
      }
    }
    return false;
  }

  /** Creates the page if necessary. */
  #pageFor(main: number): Page {
    const last = this.#pages[this.#pages.length - 1];
    if (last !== undefined && main >= last.firstMain && main < last.firstMain + PAGE_REVISIONS) return last;
    const at = this.#pageFrom(main);
    const found = this.#pages[at];
    if (found !== undefined && found.firstMain <= main) return found;
    const page: Page = { firstMain: main - (main % PAGE_REVISIONS), entries: NO_ENTRIES, length: 0, isSorted: true, removed: 0 };
    if (last !== undefined && found === undefined) resize(last, last.length);
    this.#pages.splice(at, 0, page);
    return page;
  }

  /** The index of the first page that ends after this revision. */
  #pageFrom(main: number): number {
    const pages = this.#pages;
    let low = 0;
    let high = pages.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((pages[middle] as Page).firstMain + PAGE_REVISIONS <= main) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

function entryOf({ firstMain }: Page, main: number, sub: number): number {
  return (main - firstMain) * SUBS + sub;
}

function resize(page: Page, capacity: number): void {
  if (capacity === page.entries.length) return;
  const entries = new Float64Array(capacity);
  entries.set(page.entries.subarray(0, page.length));
  page.entries = entries;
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
  return at < page.length && page.entries[at] === entry ? at : -1;
}

/** The index of the first entry that is not less than this one. Sorts the page if necessary. */
function entryFrom(page: Page, entry: number): number {
  const { entries } = page;
  if (!page.isSorted) {
    entries.subarray(0, page.length).sort();
    page.isSorted = true;
  }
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
