/** Records a value's content and objects, before a program may modify it in place. */
import { copyBytes } from "../../base/bytes/bytes.ts";
import { fingerprint, typeName } from "./fingerprint.ts";

export type Children<T> = ReadonlyMap<unknown, T>;

/** A deeper value may have a cycle. */
const DEPTH_MAX = 64;

/**
 * Returns a function that gives the snapshot of `value` as it is now. Most records that a
 * transaction reads are never written, so plain data is only copied until then.
 */
export function laterSnapshot(value: unknown): () => Snapshot {
  const copies: [object, object][] = [];
  let snapshot = copyInto(copies, value, 0) ? undefined : new Snapshot(value);
  return () => {
    snapshot ??= new Snapshot(value, new Map(copies));
    return snapshot;
  };
}

/** Adds a shallow copy of each object. False if the value is not plain data. */
function copyInto(copies: [object, object][], value: unknown, depth: number): boolean {
  if (typeof value !== "object" || value === null) return true;
  if (value.constructor === Date) return copies.push([value, new Date(value as Date)]) > 0;
  if (value.constructor === Uint8Array) return copies.push([value, copyBytes(value as Uint8Array)]) > 0;
  if (value.constructor !== Object && !Array.isArray(value)) return typeName(value).startsWith("Temporal.");
  if (depth === DEPTH_MAX) return false;
  const copy = Array.isArray(value) ? [...value] : { ...value };
  copies.push([value, copy]);
  for (const field of Object.values(copy)) if (typeof field === "object" && !copyInto(copies, field, depth + 1)) return false;
  return true;
}

/** A value as it was at one time. Later changes of the value do not affect it. */
export class Snapshot {
  readonly source: unknown;
  readonly type: string;
  /** Undefined if the value is compared as a whole. */
  readonly children: Children<Snapshot> | undefined;
  /** How JSON stores an object without children, such as a date. */
  readonly json: unknown;
  /** It is part of a cycle, or leads to one. */
  readonly isCyclic: boolean = false;
  #print: string | undefined;

  /**
   * @param copies the earlier content of objects
   * @param open the parents, and the objects that lead to a cycle. Each is visited once.
   */
  constructor(source: unknown, copies?: ReadonlyMap<object, object>, open = new Set<unknown>()) {
    this.source = source;
    this.type = typeof source;
    if (typeof source !== "object" || source === null) return;
    const content = copies?.get(source) ?? source;
    this.type = typeName(source);
    this.isCyclic = open.has(source);
    const fields = this.isCyclic ? undefined : childrenOf(content);
    if (fields === undefined) {
      this.#print = fingerprint(content);
      if (!ArrayBuffer.isView(content)) this.json = (content as Partial<Date>).toJSON?.();
      return;
    }
    open.add(source);
    const children = new Map<unknown, Snapshot>();
    for (const [name, field] of fields) {
      const child = new Snapshot(field, copies, open);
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

export function childrenOf(value: unknown): Children<unknown> | undefined {
  const type = typeName(value);
  // An object as a key is another one after each read.
  if (type === "Map" && [...(value as Children<unknown>).keys()].every((key) => Object(key) !== key)) return value as Children<unknown>;
  if (isList(type)) return new Map([...(value as Iterable<unknown>)].entries());
  if (type !== "Object") return undefined;
  const { toJSON } = value as { toJSON?: unknown };
  const shown: unknown = typeof toJSON === "function" ? toJSON.call(value) : value;
  return typeName(shown) === "Object" ? new Map(Object.entries(shown as object)) : undefined;
}

export function isList(type: string): boolean {
  return type === "Array" || type === "Set";
}
