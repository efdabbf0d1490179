/** Ranks the folders and keys of a prefix by the space that they take, in one pass over the index. */
import type { Slicer } from "../../base/async/slicer.ts";
import { bytesOfKey, type KeyString, keyStringOf } from "../../base/bytes/bytes.ts";
import type { HistoryParts } from "../history/history.ts";
import { hasPrefix, keyAt, type Leaf } from "../key-index/tree-node.ts";
import { type RowSelection, walkUsage } from "./usage-walk.ts";

export interface Usage {
  key: KeyString;
  keys: number;
  currentBytes: number;
  historyBytes: number;
}

export interface UsageQuery {
  readonly prefix: KeyString;
  /** The parts of the prefix to cover, in order. */
  readonly ranges: readonly (readonly [KeyString, KeyString])[];
  /** The length of each ranking. */
  readonly limit: number;
}

export interface UsageReport {
  readonly total: Usage;
  readonly folders: readonly Usage[];
  readonly folderCount: number;
  /** The keys in no folder. With all folders, they add up to `total`. */
  readonly loose: Usage;
  readonly keys: readonly Usage[];
}

const SLASH = 0x2f;
const COLON = 0x3a;

const isSeparator = (code: number): boolean => code === SLASH || code === COLON;
const emptyUsage = (key: KeyString): Usage => ({ key, keys: 0, currentBytes: 0, historyBytes: 0 });
const bytesOf = ({ currentBytes, historyBytes }: Usage): number => currentBytes + historyBytes;

/** @throws the slicer's reason */
export async function reportUsage(parts: HistoryParts, query: UsageQuery, selection: RowSelection, slicer: Slicer): Promise<UsageReport> {
  const report = new ReportBuilder(query);
  for (const range of query.ranges) {
    await walkUsage(parts, range, selection, slicer, report.add);
    if (slicer.due) await slicer.pause();
  }
  return report.end();
}

class ReportBuilder {
  readonly #total: Usage;
  readonly #loose: Usage;
  readonly #folders: Largest;
  readonly #keys: Largest;
  #folderCount = 0;
  /** Keys arrive in order, so only one folder is open. */
  #open: { readonly usage: Usage; readonly firstKey: KeyString; lastKey: KeyString } | undefined;

  constructor({ prefix, limit }: UsageQuery) {
    this.#total = emptyUsage(prefix);
    this.#loose = emptyUsage(prefix);
    this.#folders = new Largest(limit);
    this.#keys = new Largest(limit);
  }

  readonly add = (leaf: Leaf, slot: number, currentBytes: number, historyBytes: number): void => {
    const key = keyAt(leaf, slot);
    addTo(this.#total, currentBytes, historyBytes);
    addTo(this.#folderOf(key), currentBytes, historyBytes);
    if (this.#keys.takes(currentBytes + historyBytes)) this.#keys.add({ key, keys: Math.sign(currentBytes), currentBytes, historyBytes });
  };

  end(): UsageReport {
    this.#closeFolder();
    return {
      total: this.#total,
      folders: this.#folders.sorted(),
      folderCount: this.#folderCount,
      loose: this.#loose,
      keys: this.#keys.sorted(),
    };
  }

  #folderOf(key: KeyString): Usage {
    if (this.#open !== undefined && hasPrefix(key, this.#open.usage.key)) {
      this.#open.lastKey = key;
      return this.#open.usage;
    }
    this.#closeFolder();
    let end = this.#total.key.length;
    while (end < key.length && !isSeparator(key.charCodeAt(end))) end += 1;
    if (end === key.length) return this.#loose;
    this.#open = { usage: emptyUsage(key.slice(0, end + 1) as KeyString), firstKey: key, lastKey: key };
    return this.#open.usage;
  }

  #closeFolder(): void {
    if (this.#open === undefined) return;
    const { usage, firstKey, lastKey } = this.#open;
    this.#open = undefined;
    this.#folderCount += 1;
    if (!this.#folders.takes(bytesOf(usage))) return;
    // The deepest folder with the same keys says more: `/registry/` instead of `/`.
    let end = usage.key.length;
    for (let at = end; at < firstKey.length && firstKey[at] === lastKey[at]; at += 1)
      if (isSeparator(firstKey.charCodeAt(at))) end = at + 1;
    this.#folders.add({ ...usage, key: firstKey.slice(0, end) as KeyString });
  }
}

function addTo(usage: Usage, currentBytes: number, historyBytes: number): void {
  usage.keys += Math.sign(currentBytes);
  usage.currentBytes += currentBytes;
  usage.historyBytes += historyBytes;
}

/** Keeps the largest entries. Among equal ones, the first stays. */
class Largest {
  readonly #limit: number;
  #entries: Usage[] = [];
  #bytesToBeat = 0;

  constructor(limit: number) {
    this.#limit = limit;
  }

  takes(bytes: number): boolean {
    return bytes > this.#bytesToBeat;
  }

  add(usage: Usage): void {
    // A copy, because the key may be a slice that keeps all keys of its leaf alive.
    if (this.#entries.push({ ...usage, key: keyStringOf(bytesOfKey(usage.key)) }) < 2 * this.#limit) return;
    this.#entries = this.sorted();
    this.#bytesToBeat = bytesOf(this.#entries.at(-1) as Usage);
  }

  sorted(): Usage[] {
    return this.#entries.sort((a, b) => bytesOf(b) - bytesOf(a)).slice(0, this.#limit);
  }
}
