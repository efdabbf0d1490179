/**
 * Checks a put of a collection's record against its unique indexes, whose keys are described in
 * client/concurrency/collection/layout.ts.
 *
 * Invariant: a put either provably creates no duplicate, or the user has accepted that it may.
 *
 * The console lacks the program's key functions. It knows the keys of a value only if the record
 * has had that value, from the entries that it owned then. It knows that they are free if no other
 * record has such an entry, and no other record lacks its entries. The put's transaction compares
 * both. No field of a new value proves anything: the function may be `alias ?? email`.
 */
import type { Keys, ReadKeys, Upkeep } from "../../../base/collection-upkeep.ts";
import type { Confirmation } from "../member/confirmation.ts";

/** Also returns undefined for a compacted revision. `options` are fields of a range request. */
export type ReadRange = (keys: Parameters<ReadKeys>[0], options?: object) => ReturnType<ReadKeys>;

export interface RecordPut {
  readonly key: string;
  readonly value: string;
  /** A revision at which the key had this value. */
  readonly heldAt?: string | undefined;
}

/** Passed in, because an import would split the page's bundle. */
interface Dependencies {
  readonly read: ReadRange;
  readonly confirmed: (confirmation: Confirmation) => Promise<boolean>;
  readonly shown: (bytes: string) => string;
}

interface Approval {
  readonly guards: Upkeep["guards"];
  /** Call these once the put has succeeded. */
  readonly onWritten: (() => void)[];
}

const UNIQUE = /^[\w-]+\.\d+\.unique(?:\.multi)?(?=\/|$)/;
const READ_MAX = 128;

const texts = {
  taken: (index: string, id: string) => `The record ${id} has the same key in the unique index ${index}.`,
  title: "Write a record that may be a duplicate?",
  unchecked: (index: string, key: string) =>
    `The console cannot check the unique index ${index} for ${key}, because only your program computes its keys. If another record has the same key, getBy for that key and indexed() throw DuplicateError until you change one of them.`,
  unreadable: (key: string) =>
    `Your roles do not permit reading the indexes beside ${key}. If it is a collection's record, lookups by index may become wrong or throw.`,
  advice: "A write through your program is always checked. In a restore, your answer applies to all such records.",
  write: "Write unchecked",
  cancel: "Do not write",
  declined: "The record's unique keys could not be checked. Write it through your program.",
};

function parsed(json: string | undefined): unknown {
  try {
    return JSON.parse(json ?? "");
  } catch {
    return undefined; // Another codec wrote the value.
  }
}

/** A string or a natural number as `keyPath.prefix` encodes it. */
const partOf = (value: unknown): string =>
  typeof value === "string"
    ? `${value.replace(/[\0-%]/g, (one) => `%${one.charCodeAt(0).toString(16).padStart(2, "0").toUpperCase()}`)}$/`
    : `#${String.fromCharCode(0x60 + String(value).length)}${value}/`;

/** The new values of the fields whose old value was `part`. */
function successorsOf(part: string, before: unknown, after: unknown): string[] {
  if (typeof before !== "object" || before === null) return partOf(before) === part ? [partOf(after)] : [];
  return Object.entries(before).flatMap(([name, one]) => successorsOf(part, one, (after as Record<string, unknown>)?.[name]));
}

/**
 * Guesses an entry's prefix after an edit. It returns the old prefix unless each part has exactly
 * one new value, because a field outside the key can have the same value as a part.
 */
function afterEdit(same: string, before: unknown, after: unknown): string {
  const folder = same.split("/", 2).join("/");
  const parts = same.slice(folder.length + 1).match(/#[^/]*\/|[^$]*\$\//g) ?? [];
  const edited = parts.map((part) => [...new Set(successorsOf(part, before, after))]);
  return edited.every(({ length }) => length === 1) ? `${folder}/${edited.join("")}!` : same;
}

/** One instance serves all puts of one action, which it also checks against each other. */
export class UniqueCheck {
  readonly #page: Dependencies;
  /** The keys of the records that this action has written. They have no entries yet. */
  readonly #written = new Set<string>();
  /** The IDs of those records, by the prefixes of their future entries. */
  readonly #claims = new Map<string, string>();
  /** For each folder, a revision up to which only this action has written the keys in it. */
  readonly #clearUpTo = new Map<string, bigint>();
  #isAccepted: boolean | undefined;

  constructor(page: Dependencies) {
    this.#page = page;
  }

  /** Returns a text if the put must be rejected. If a guard fails, call it again. */
  async approve(put: RecordPut): Promise<Approval | string> {
    const approval: Approval = { guards: [], onWritten: [() => this.#written.add(put.key)] };
    const doubts: string[] = [];
    // An ID or a namespace may contain the folder's name too.
    for (const { index: slash } of put.key.matchAll(/\/(?=records\/.)/gs)) {
      const rejection = await this.#check(put, put.key.slice(0, slash + 1), approval, doubts);
      if (rejection !== undefined) return rejection;
    }
    if (doubts.length === 0) return approval;
    const paragraphs = [...doubts, texts.advice];
    this.#isAccepted ??= await this.#page.confirmed({ title: texts.title, paragraphs, verb: texts.write, otherwise: texts.cancel });
    return this.#isAccepted ? approval : texts.declined;
  }

  async #check({ key, value, heldAt }: RecordPut, root: string, approval: Approval, doubts: string[]): Promise<string | undefined> {
    const { read, shown } = this.#page;
    const records = `${root}records/`;
    const id = key.slice(records.length);
    const get = async (name: string, revision?: string) => (await read({ key: root + name, limit: 1 }, { revision }))?.kvs[0]?.value;
    /** The names in a folder. With `isGuarded`, a later put there fails the transaction. */
    const list = async (keys: Keys, isGuarded = false, after = 0n) => {
      const found = await read({ ...keys, limit: READ_MAX }, { keys_only: true, min_mod_revision: String(after + 1n) });
      if (found !== undefined && isGuarded) approval.guards.push({ ...keys, result: "LESS", revision: found.revision + 1n });
      return found && { revision: found.revision, names: found.kvs.map((one) => one.key.slice(keys.key.length)) };
    };
    const folder = (name: string): Keys => ({ key: root + name, isPrefix: true });

    /** Whether each other record has its entries, or has been written by this action. */
    const isListed = async (index: string, isRegistered: boolean): Promise<boolean> => {
      const pending = `index/${index}/pending/`;
      const unlisted = folder(isRegistered && (await get(pending)) === undefined ? pending : "records/");
      const found = await list(unlisted, true, this.#clearUpTo.get(unlisted.key));
      if (!found?.names.every((other) => other === id || this.#written.has(records + other))) return false;
      this.#clearUpTo.set(unlisted.key, found.revision);
      // While this key exists, a program's write does not notice a new pending record.
      return (await list({ key: `${root}unique/${index.split(".")[0]}/guard` }, true))?.names.length === 0;
    };

    const registered = (await list(folder("indexes/")))?.names;
    if (registered === undefined) {
      doubts.push(texts.unreadable(shown(key)));
      return undefined;
    }
    const listed = (parsed(await get(`owned/${id}`, heldAt)) as { keys?: unknown } | undefined)?.keys;
    const owned = Array.isArray(listed) ? listed.map(String) : [];
    const indexes = new Set((registered.length > 0 ? registered : owned).flatMap((name) => UNIQUE.exec(name) ?? []));
    // The program of a deleted and restored collection registers its indexes again.
    if (registered.length + indexes.size === 0)
      for (const name of (await list(folder("unique/")))?.names ?? [])
        if (/^[\w-]+\/completed$/.test(name)) doubts.push(texts.unchecked(name.split("/")[0] as string, shown(key)));

    for (const index of indexes) {
      const name = index.split(".")[0] as string;
      const own = owned.filter((one) => one.startsWith(`${index}/`));
      let sames = own.filter((one) => one.startsWith(`${index}/entries/`)).map((one) => one.slice(0, one.indexOf("!") + 1));
      if (heldAt === undefined) {
        // This guess can reject an edit, but never approves one.
        const [before, after] = [parsed(await get(`records/${id}`)), parsed(value)];
        sames = sames.map((same) => afterEdit(same, before, after)).filter((same) => !sames.includes(same));
      }
      for (const same of sames) {
        const holders = [...((await list(folder(`index/${same}`), true))?.names ?? []), this.#claims.get(root + same) ?? id];
        const holder = holders.find((other) => other !== id);
        if (holder !== undefined) return texts.taken(name, shown(holder));
        approval.onWritten.push(() => this.#claims.set(root + same, id));
      }
      const wasLeftOut = async (): Promise<boolean> =>
        own.length === 0 && (await get(`indexes/${index}`, heldAt)) === "" && (await get(`index/${index}/pending/`, heldAt)) === undefined;
      const isSafe = heldAt !== undefined && (sames.length > 0 ? await isListed(index, registered.length > 0) : await wasLeftOut());
      if (!isSafe) doubts.push(texts.unchecked(name, shown(key)));
    }
    return undefined;
  }
}
