/** Folders: the parts of keys up to a separator. One step for each, however many keys are in it. */
import type { KeyString } from "../../base/bytes.ts";
import { endOfPrefix } from "../../base/range-end.ts";
import type { Look } from "../../mvcc/index.ts";
import type { Pace } from "./looking.ts";

export interface FolderPage {
  readonly folders: readonly KeyString[];
  /** Where to go on; undefined when these were the last. */
  readonly next: KeyString | undefined;
}

/** The folders right below `prefix`, from the key `from` on, `limit` at most. Each call gets on by something, however slow the machine is. */
export async function foldersBelow(
  look: Look,
  pace: Pace,
  prefix: KeyString,
  separator: KeyString,
  from: KeyString,
  limit: number,
): Promise<FolderPage> {
  const to = endOfPrefix(prefix);
  const part = {
    find: (text: string, begin: number) => text.indexOf(separator, begin),
    length: separator.length,
    behind: prefix.length,
    name: `${prefix.length} ${separator}`,
  };
  const folders: KeyString[] = [];
  let next: KeyString | undefined = from;
  do {
    // Keys that lie in no folder are passed, however many there are.
    const found = await look.search(next, to, part, 1, pace.enough);
    const [key] = found.keys;
    if (key === undefined) next = found.next;
    else {
      const folder = key.slice(0, key.indexOf(separator, prefix.length) + separator.length) as KeyString;
      folders.push(folder);
      next = endOfPrefix(folder);
    }
  } while (next !== undefined && next < to && folders.length < limit && !pace.enough());
  return { folders, next: next === undefined || next >= to ? undefined : next };
}
