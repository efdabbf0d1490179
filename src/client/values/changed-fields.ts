/**
 * Applies a program's change of a record to the record's stored value.
 *
 * A schema hides a part of a stored value: it strips unknown fields, and replaces values, as a
 * fallback does. A snapshot of the record as it was read shows which fields have changed.
 *
 * Invariants:
 * 1. A field that the program has not changed keeps its stored value. If it has none, it gets the
 *    schema's default, because setting this value cannot be told from keeping it.
 * 2. Hidden data comes only from the same record. It follows an object that has moved, and
 *    otherwise stays at its path.
 * 3. A position does not identify a list's item. Only the same object or an equal copy does.
 */
import { InvalidUseError } from "../errors.ts";
import { fingerprint, typeName } from "./fingerprint.ts";
import { type Children, childrenOf, isList, Snapshot } from "./snapshot.ts";

/** A part of the record as it was read, with its stored value. */
interface Part {
  readonly read: Snapshot;
  readonly stored: unknown;
  /** Undefined unless the children of `read` correspond to those of `stored`. */
  readonly children: Children<Part> | undefined;
  /** The stored fields that the schema has stripped. */
  readonly unknown: Children<unknown>;
  /** The schema has returned another value for the stored one. */
  readonly isReplaced: boolean;
  /** It has done so at any depth, other than by sorting. */
  readonly replaces: boolean;
  /** The stored value has data, at any depth, that `read` lacks. */
  readonly hides: boolean;
}

/** What became of one list's objects. */
interface ListChange {
  /** The stored items with hidden data that the list no longer has. */
  readonly dropped: readonly Part[];
  /** The items that the program has made itself, and those of them that equal no stored item. */
  readonly made: readonly Snapshot[];
  readonly added: readonly Snapshot[];
}

const NONE: Children<never> = new Map<unknown, never>();
/** The search for a sorted list's stored items takes quadratic time. */
const SORTED_MAX = 200;

function partOf(read: Snapshot, stored: unknown, parts: Map<unknown, Part>): Part {
  const fields = read.children !== undefined && typeName(stored) === read.type ? childrenOf(stored) : undefined;
  if (read.children === undefined || fields === undefined || (isList(read.type) && fields.size !== read.children.size)) {
    const isShown = stored === undefined || stored === (read.json ?? read.source) || fingerprint(stored) === read.print;
    return { read, stored, children: undefined, unknown: NONE, isReplaced: !isShown, replaces: !isShown, hides: !isShown };
  }
  const children = new Map(Array.from(read.children, ([name, child]) => [name, partOf(child, fields.get(name), parts)]));
  const unknown = new Map([...fields].filter(([name]) => !children.has(name)));
  const isSorted = isList(read.type) && pairByContent(children, parts);
  const hides = isSorted || unknown.size > 0 || [...children.values()].some((child) => child.hides);
  const part = {
    read,
    stored,
    children,
    unknown,
    isReplaced: isSorted,
    replaces: [...children.values()].some((one) => one.replaces),
    hides,
  };
  parts.set(read.source, part);
  return part;
}

/** Gives the items of a list that the schema has sorted their own stored values. False if none has moved. */
function pairByContent(items: Map<unknown, Part>, parts: Map<unknown, Part>): boolean {
  const misfits = [...items].filter(([, part]) => part.replaces);
  if (misfits.length < 2 || misfits.length > SORTED_MAX) return false;
  const left = misfits.map(([, { stored }]) => ({ stored }));
  const found = misfits.map(([, { read }]) => {
    const at = left.findIndex(({ stored }) => !partOf(read, stored, new Map()).replaces);
    return at < 0 ? undefined : left.splice(at, 1)[0];
  });
  if (left.length === misfits.length) return false;
  for (const [at, [position, { read }]] of misfits.entries()) items.set(position, partOf(read, (found[at] ?? left.shift())?.stored, parts));
  return true;
}

/**
 * Returns the value to store, which is `output` itself if the schema has hidden nothing.
 * @param read the record as it was read
 * @param stored its stored value, decoded without the schema
 * @param given the program's new record. A field that it has set to undefined is removed.
 * @param output the schema's output for `given`
 * @throws InvalidUseError if a list's item may be a changed copy of one that has hidden data
 */
export function withChanges(read: Snapshot, stored: unknown, given: unknown, output: unknown): unknown {
  const parts = new Map<unknown, Part>();
  const root = partOf(read, stored, parts);
  if (!root.hides) return output;
  const [kept, lists] = [new Set<Part | undefined>(), [] as ListChange[]];

  const merge = (atPath: Part | undefined, next: Snapshot, mine: unknown): unknown => {
    const part = atPath?.read.source === mine ? atPath : (parts.get(mine) ?? atPath);
    kept.add(part);
    const isUnchanged = (): boolean => part?.read.print === next.print;
    if (part?.isReplaced && isUnchanged()) return part.stored;
    if (next.children === undefined || (next.isCyclic && !part?.hides)) return next.source;
    const before = part?.read.type === next.type ? part : undefined;
    const own = childrenOf(mine) ?? NONE;
    if (isList(next.type)) {
      const [matches, change] = matchItems(before?.children ?? NONE, [...next.children.values()], own, parts);
      lists.push(change);
      const items = matches.map((match) => merge(...match));
      return next.type === "Set" ? new Set(items) : items;
    }
    // The fields that a fallback for the whole object would add are no defaults.
    const addsNothing = before !== root && [...(before?.children?.values() ?? [])].some((child) => child.isReplaced) && isUnchanged();
    const fields = new Map(before?.unknown);
    for (const name of fields.keys()) if (own.has(name) && own.get(name) === undefined) fields.delete(name);
    for (const name of new Set([...next.children.keys(), ...(before?.children?.keys() ?? [])])) {
      const child = before?.children?.get(name);
      if (addsNothing && child?.stored === undefined) continue;
      const isReset = own.has(name) && own.get(name) === undefined && child?.read.source !== undefined;
      const value = merge(isReset ? undefined : child, next.children.get(name) ?? ABSENT, own.get(name));
      if (value !== undefined) fields.set(name, value);
    }
    return next.type === "Map" ? fields : Object.fromEntries(fields as Map<string, unknown>);
  };
  const merged = merge(root, new Snapshot(output), given);
  rejectCopies(lists, kept);
  return merged;
}

const ABSENT = new Snapshot(undefined);

/** Finds each new item's part of the stored value, and its object in the program's list. */
function matchItems(
  before: Children<Part>,
  items: readonly Snapshot[],
  given: Children<unknown>,
  parts: ReadonlyMap<unknown, Part>,
): [[Part | undefined, Snapshot, unknown][], ListChange] {
  // The schema may have sorted the program's list.
  const mine = grouped(given.values(), (item) => new Snapshot(item).print);
  const own = items.map((item) => mine.get(item.print)?.shift());
  // It may also have normalized an item.
  const normalized = [...mine.values()].flat();
  if (normalized.length === 1 && given.size === items.length) own[own.indexOf(undefined)] = normalized[0];
  // A fallback can put the same value at several positions. If fewer remain, the real ones do.
  const [bySource, wanted] = [grouped(before.values(), (part) => part.read.source), grouped(own, (item) => item)];
  for (const [source, equal] of bySource)
    if (equal.length > (wanted.get(source)?.length ?? 0)) equal.sort((a, b) => Number(a.isReplaced) - Number(b.isReplaced));
  const same = own.map((item) => bySource.get(item)?.shift() ?? parts.get(item));
  const left = grouped([...bySource.values()].flat(), (part) => part.read.print);
  const found = items.map((item, at) => same[at] ?? left.get(item.print)?.shift());
  const dropped = [...left.values()].flat().filter((part) => part.hides && part.children !== undefined);
  const isMade = (item: Snapshot, at: number): boolean => item.children !== undefined && same[at] === undefined;
  const [made, added] = [items.filter(isMade), items.filter((item, at) => isMade(item, at) && found[at] === undefined)];
  return [items.map((item, at) => [found[at], item, own[at]]), { dropped, made, added }];
}

/** A new item may be the copy of a dropped one if it is in the same list, or has the same fields. */
function rejectCopies(lists: readonly ListChange[], kept: ReadonlySet<Part | undefined>): void {
  const fieldsOf = ({ children = NONE }: Snapshot): string => fingerprint([...children.keys()].map(String).sort());
  const addedFields = new Set(lists.flatMap(({ added }) => added.map(fieldsOf)));
  for (const { dropped, made, added } of lists) {
    const prints = new Set(made.map(({ print }) => print));
    const mayBeCopied = ({ read }: Part): boolean => added.length > 0 || prints.has(read.print) || addedFields.has(fieldsOf(read));
    if (dropped.some((part) => !kept.has(part) && mayBeCopied(part)))
      throw new InvalidUseError(
        "the write replaces an item of a list, and would lose stored fields of it that the schema hides; " +
          "modify the item in place to keep them, or remove it and add the new one in two updates to drop them",
      );
  }
}

function grouped<T>(items: Iterable<T>, keyOf: (item: T) => unknown): Map<unknown, T[]> {
  const groups = new Map<unknown, T[]>();
  for (const item of items) {
    const key = keyOf(item);
    if (groups.get(key)?.push(item) === undefined) groups.set(key, [item]);
  }
  return groups;
}
