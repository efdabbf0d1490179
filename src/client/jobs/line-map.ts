/**
 * Finds the jobs of one line in the folders that are sorted by time or by ID, without a scan.
 *
 * The first call scans each folder, divides it into sections, and remembers the hashes of each
 * section's lines: about 15 bytes for a job. A later call reads the keys that were written since
 * the previous one, and then only the sections that have the line's hash.
 *
 * Invariant: each key that a folder had at the map's revision has its line's hash in the section
 * that covers it. A key that exists later is either one of those, or has a greater mod revision.
 * So no job is missed, whichever program has written it. The hash of a deleted job costs one read.
 *
 * The alternative is an index in the store. Older releases would add jobs without an entry and leave
 * entries without a job, so every call would still have to check it against the folders.
 */
import { isRpcError } from "../../api/index.ts";
import { FOLDERS } from "../../layouts/job-folders.ts";
import type { RecordClient } from "../concurrency/records.ts";
import type { CallOptions } from "../deadline.ts";
import type { ResponseHeader } from "../kv/results.ts";
import type { KeyValue } from "../values/coding.ts";
import { hashOf } from "./choice.ts";
import type { QueueLayout } from "./layout.ts";
import { endOf } from "./states.ts";

/** A section has this many keys when it is read, and is read again when it has twice as many hashes. */
const SECTION_KEYS = 32;
/** Records with stack traces keep a page below 2 MiB. */
export const PAGE_SIZE = 256;
const KEYS_PAGE_SIZE = 2048;
/** A scan drops the hashes of deleted jobs once they outnumber the others by this many. */
const DELETED_MAX = 1024;

const MAPPED = [FOLDERS.timed, FOLDERS.deadKeyed, FOLDERS.unsorted, FOLDERS.timedOrdered, FOLDERS.deadOrdered];

type KeyRange = readonly [from: string, end: string];
type ReadOptions = CallOptions & { readonly revision: number };

/** Covers the keys from `from` up to the next section. */
interface Section {
  readonly from: string;
  readonly hashes: readonly number[];
}

/** Immutable, so that concurrent calls need no lock. */
interface FolderMap {
  readonly header: ResponseHeader;
  readonly sections: readonly Section[];
}

interface Job {
  readonly key: string;
  readonly hash: number;
}

interface Page {
  readonly jobs: readonly Job[];
  readonly more: boolean;
  /** The number of keys in the range, whatever their revisions. */
  readonly count: number;
}

/** The queue at one revision. */
export interface LineFinder {
  readonly revision: number;
  /** The parts of a range in one folder that can hold jobs of the line, in order. */
  narrow(range: KeyRange, line: string): Promise<KeyRange[]>;
}

export class LineMap {
  readonly #client: RecordClient;
  readonly #layout: QueueLayout;
  readonly #maps = new Map<string, FolderMap>();

  constructor(client: RecordClient, layout: QueueLayout) {
    this.#client = client;
    this.#layout = layout;
  }

  /** Reads the current revision. */
  async now(options: CallOptions): Promise<LineFinder> {
    // Copied first, because a concurrent call may store the map of a later revision.
    const maps = new Map(this.#maps);
    const { revision, header } = await this.#client.range(this.#layout.jobs, { ...options, prefix: false });
    const narrow = async (range: KeyRange, line: string): Promise<KeyRange[]> => {
      const folder = this.#layout.folderOf(range[0]);
      if (folder === undefined || !MAPPED.includes(folder)) return [range];
      const path = this.#layout.pathOf(folder);
      let map = maps.get(path);
      if (map?.header !== header) map = await this.#mapAt(path, map, header, { ...options, revision });
      maps.set(path, map);
      return partsWith(hashOf(line), map.sections, range);
    };
    return { revision, narrow };
  }

  async #mapAt(path: string, known: FolderMap | undefined, header: ResponseHeader, options: ReadOptions): Promise<FolderMap> {
    const updated = known && (await this.#isEarlierState(known.header, header, options)) && (await this.#updated(path, known, options));
    const map = { header, sections: updated || (await this.#scan([path, endOf(path)], options)) };
    // An empty folder is faster to scan than to update.
    if (map.sections.some(({ hashes }) => hashes.length > 0)) this.#maps.set(path, map);
    else this.#maps.delete(path);
    return map;
  }

  /** A restore brings deleted keys back with their old revisions. These are its signs. */
  async #isEarlierState(then: ResponseHeader, now: ResponseHeader, options: ReadOptions): Promise<boolean> {
    if (then.clusterId !== now.clusterId || then.raftTerm !== now.raftTerm || then.revision > now.revision) return false;
    try {
      await this.#client.get(this.#layout.jobs, { ...options, revision: then.revision });
      return true;
    } catch (error) {
      if (isRpcError(error, "compacted")) return false;
      throw error;
    }
  }

  /** Undefined if a scan is cheaper. */
  async #updated(path: string, known: FolderMap, options: ReadOptions): Promise<readonly Section[] | undefined> {
    const end = endOf(path);
    const sections = [...known.sections];
    const hashCount = sections.reduce((sum, { hashes }) => sum + hashes.length, 0);
    const grown = new Set<number>();
    // Only one page, because etcd reads the rest of the folder for each filtered one.
    const { jobs, more, count } = await this.#page([path, end], { ...options, minModRevision: known.header.revision + 1 });
    if (more || hashCount > 2 * count + DELETED_MAX) return undefined;
    let at = 0;
    for (const { key, hash } of jobs) {
      while (at + 1 < sections.length && (sections[at + 1] as Section).from <= key) at += 1;
      const section = sections[at] as Section;
      if (section.hashes.length < 2 * SECTION_KEYS) sections[at] = { from: section.from, hashes: [...section.hashes, hash] };
      else grown.add(at);
    }
    if (grown.size === 0) return sections;
    const parts: (Section | Section[])[] = [...sections];
    for (const at of grown) parts[at] = await this.#scan([(sections[at] as Section).from, sections[at + 1]?.from ?? end], options);
    return parts.flat();
  }

  async #scan([first, end]: KeyRange, options: ReadOptions): Promise<Section[]> {
    const sections = [{ from: first, hashes: [] as number[] }];
    for (let from = first, more = true; more;) {
      const page = await this.#page([from, end], options);
      for (const { key, hash } of page.jobs) {
        const { hashes } = sections.at(-1) as (typeof sections)[number];
        if (hashes.length < SECTION_KEYS) hashes.push(hash);
        else sections.push({ from: key, hashes: [hash] });
      }
      [from, more] = [`${page.jobs.at(-1)?.key}\0`, page.more];
    }
    return sections;
  }

  /** Only a dead job has its line in its value. */
  async #page([from, end]: KeyRange, options: ReadOptions & { readonly minModRevision?: number }): Promise<Page> {
    const jobOf = ({ key, value }: Pick<KeyValue<Uint8Array>, "key"> & { readonly value?: Uint8Array }): Job => ({
      key,
      hash: hashOf(this.#layout.lineOf(key, value) ?? ""),
    });
    if (this.#layout.folderOf(from)?.state === "dead") {
      const { kvs, more, count } = await this.#client.range(from, { ...options, end, limit: PAGE_SIZE });
      return { jobs: kvs.map(jobOf), more, count };
    }
    const { keys, more, count } = await this.#client.keys(from, { ...options, end, limit: KEYS_PAGE_SIZE });
    return { jobs: keys.map(jobOf), more, count };
  }
}

function partsWith(hash: number, sections: readonly Section[], [from, end]: KeyRange): KeyRange[] {
  const parts: [from: string, end: string][] = [];
  for (let at = 0; at < sections.length; at += 1) {
    const section = sections[at] as Section;
    if (!section.hashes.includes(hash)) continue;
    const next = sections[at + 1]?.from ?? end;
    const [first, after, last] = [section.from > from ? section.from : from, next < end ? next : end, parts.at(-1)];
    if (first >= after) continue;
    if (last?.[1] === first) last[1] = after;
    else parts.push([first, after]);
  }
  return parts;
}
