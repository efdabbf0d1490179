/**
 * Applies a program's change of a record to the record's stored value.
 *
 * A schema hides a part of a stored value: it strips unknown fields, and replaces values, as a
 * fallback does. A snapshot of the record as it was read shows which fields the program has changed.
 *
 * Invariants:
 * 1. A field that the program has not changed keeps its stored value. If it has none, it gets the
 *    schema's default, because a program that sets this value cannot be told from one that keeps it.
 * 2. Hidden data comes only from the same record. It follows an object that has moved, and otherwise
 *    stays at its path.
 * 3. A position does not identify a list's item. Only the same object or an equal copy does.
 */
import { InvalidUseError } from "./errors.ts";
import { fingerprint, typeName } from "./fingerprint.ts";

type Children<T> = ReadonlyMap<unknown, T>;

/** A value as it was at one time. Later changes of the value do not affect it. */
export class Snapshot {
  readonly source: unknown;
  readonly type: string;
  /** Undefined if the value is compared as a whole. */
  readonly children: Children<Snapshot> | undefined;
  /** How JSON stores an object without children, such as a date. */
  readonly json: unknown;
  #print: string | undefined;
  /** It is part of a cycle, or leads to one. */
  readonly isCyclic: boolean = false;

  /** @param open the parents, and the objects that lead to a cycle. Each is visited once. */
  constructor(source: unknown, open = new Set<unknown>()) {
    this.source = source;
    this.type = typeof source;
    if (typeof source !== "object" || source === null) return;
    this.type = typeName(source);
    this.isCyclic = open.has(source);
    const fields = this.isCyclic ? undefined : childrenOf(source);
    if (fields === undefined) {
      this.#print = fingerprint(source);
      if (!ArrayBuffer.isView(source)) this.json = (source as Partial<Date>).toJSON?.();
      return;
    }
    open.add(source);
    const children = new Map<unknown, Snapshot>();
    for (const [name, field] of fields) {
      const child = new Snapshot(field, open);
      children.set(name, child);
      this.isCyclic ||= child.isCyclic;
    }
    this.children = children;
    if (!this.isCyclic) open.delete(source);
  }

  /** A text that is equal for equal content. */
  get print(): string {
    if (this.#print !== undefined) return this.#print;
    if (this.children === undefined) return fingerprint(this.source);
    const defined = [...this.children].filter(([, child]) => child.source !== undefined);
    this.#print = `${this.type}(${defined.map(([name, child]) => `${fingerprint(name)}:${child.print}`).sort()})`;
    return this.#print;
  }
}

function childrenOf(value: unknown): Children<unknown> | undefined {
  const type = typeName(value);
  // An object as a key is another one after each read.
  if (type === "Map" && [...(value as Children<unknown>).keys()].every((key) => Object(key) !== key)) return value as Children<unknown>;
  if (isList(type)) return new Map([...(value as Iterable<unknown>)].entries());
  if (type !== "Object") return undefined;
  const { toJSON } = value as { toJSON?: unknown };
  const shown: unknown = typeof toJSON === "function" ? toJSON.call(value) : value;
  return typeName(shown) === "Object" ? new Map(Object.entries(shown as object)) : undefined;
}

function isList(type: string): boolean {
  return type === "Array" || type === "Set";
}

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
