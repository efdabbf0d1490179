/**
 * Lists folders, which are key prefixes up to a separator. Each folder costs one seek, however many
 * keys it contains.
 */
import type { KeyString } from "../../../base/bytes/bytes.ts";
import { endOfPrefix } from "../../../base/bytes/range-end.ts";
import type { StoreBrowser } from "../../../mvcc/index.ts";
import type { CallBudget } from "./call-budget.ts";

export interface FolderPage {
  readonly folders: readonly KeyString[];
  /** The key to continue from; undefined if there are no more folders. */
  readonly next: KeyString | undefined;
}

/**
 * Returns up to `limit` direct subfolders of `prefix`, with keys in [from, to). Every call makes
 * progress, however slow the machine is.
 */
export async function foldersBelow(
  browser: StoreBrowser,
  budget: CallBudget,
  prefix: KeyString,
  separator: KeyString,
  from: KeyString,
  limit: number,
  to = endOfPrefix(prefix),
): Promise<FolderPage> {
  const part = {
    find: (text: string, begin: number) => text.indexOf(separator, begin),
    length: separator.length,
    behind: prefix.length,
    name: `${prefix.length} ${separator}`,
  };
  const folders: KeyString[] = [];
  let next: KeyString | undefined = from;
  do {
    // This skips any number of keys that are in no subfolder.
    const found = await browser.search(next, to, part, 1, budget.isExhausted);
    const [key] = found.keys;
    if (key === undefined) next = found.next;
    else {
      const folder = key.slice(0, key.indexOf(separator, prefix.length) + separator.length) as KeyString;
      folders.push(folder);
      next = endOfPrefix(folder);
    }
  } while (next !== undefined && next < to && folders.length < limit && !budget.isExhausted());
  return { folders, next: next === undefined || next >= to ? undefined : next };
}
