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
import { InvalidUseError } from "./errors.ts";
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
  /** The stored value has data, at any depth, that `read` lacks. */
  readonly hides: boolean;
}

const NONE: Children<never> = new Map<unknown, never>();

function partOf(read: Snapshot, stored: unknown, parts: Map<unknown, Part>): Part {
  const fields = read.children !== undefined && typeName(stored) === read.type ? childrenOf(stored) : undefined;
  if (read.children === undefined || fields === undefined || (isList(read.type) && fields.size !== read.children.size)) {
    const isShown = stored === undefined || stored === (read.json ?? read.source) || fingerprint(stored) === read.print;
    return { read, stored, children: undefined, unknown: NONE, isReplaced: !isShown, hides: !isShown };
  }
  const children = new Map(Array.from(read.children, ([name, child]) => [name, partOf(child, fields.get(name), parts)]));
  const unknown = new Map([...fields].filter(([name]) => !children.has(name)));
  const hides = unknown.size > 0 || [...children.values()].some((child) => child.hides);
  const part = { read, stored, children, unknown, isReplaced: false, hides };
  parts.set(read.source, part);
  return part;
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

  const merge = (atPath: Part | undefined, next: Snapshot, mine: unknown): unknown => {
    const part = atPath?.read.source === mine ? atPath : (parts.get(mine) ?? atPath);
    const isUnchanged = (): boolean => part?.read.print === next.print;
    if (part?.isReplaced && isUnchanged()) return part.stored;
    if (next.children === undefined || (next.isCyclic && !part?.hides)) return next.source;
    const before = part?.read.type === next.type ? part : undefined;
    const own = childrenOf(mine) ?? NONE;
    if (isList(next.type)) {
      const items = matchItems(before?.children ?? NONE, [...next.children.values()], own, parts).map((match) => merge(...match));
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
  return root.hides ? merge(root, new Snapshot(output), given) : output;
}

const ABSENT = new Snapshot(undefined);

/** Finds each new item's part of the stored value, and its object in the program's list. */
function matchItems(
  before: Children<Part>,
  items: readonly Snapshot[],
  given: Children<unknown>,
  parts: ReadonlyMap<unknown, Part>,
): [Part | undefined, Snapshot, unknown][] {
  // The schema may have sorted the program's list.
  const mine = grouped(given.values(), (item) => new Snapshot(item).print);
  const own = items.map((item) => mine.get(item.print)?.shift());
  // A fallback can put the same object at several positions.
  const bySource = grouped(before.values(), (part) => part.read.source);
  const same = own.map((item) => bySource.get(item)?.shift() ?? parts.get(item));
  const left = grouped([...bySource.values()].flat(), (part) => part.read.print);
  const found = items.map((item, at) => same[at] ?? left.get(item.print)?.shift());
  const dropped = [...left.values()].flat().filter((part) => part.hides && part.children !== undefined);
  const droppedPrints = new Set(dropped.map((part) => part.read.print));
  const mayBeCopy = (item: Snapshot, at: number): boolean =>
    item.children !== undefined && same[at] === undefined && (found[at] === undefined || droppedPrints.has(item.print));
  if (dropped.length > 0 && items.some(mayBeCopy))
    throw new InvalidUseError(
      "the write replaces an item of a list, and would lose stored fields of it that the schema hides; " +
        "modify the item in place to keep them, or put the record without reading it to drop them",
    );
  return items.map((item, at) => [found[at], item, own[at]]);
}

function grouped<T>(items: Iterable<T>, keyOf: (item: T) => unknown): Map<unknown, T[]> {
  const groups = new Map<unknown, T[]>();
  for (const item of items) {
    const key = keyOf(item);
    if (groups.get(key)?.push(item) === undefined) groups.set(key, [item]);
  }
  return groups;
}
