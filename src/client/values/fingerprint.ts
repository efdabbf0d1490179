/** Compares values by their content. */
import { keyStringOf } from "../../base/bytes/bytes.ts";

/** The name of a built-in type. Unlike `instanceof`, it also works for values of another realm. */
export function typeName(value: unknown): string {
  return Object.prototype.toString.call(value).slice("[object ".length, -1);
}

/** Whether the object is no instance of a class, in any realm. */
export function isPlain(value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === null || Object.getPrototypeOf(prototype) === null;
}

/** A quick test for the usual case: equal primitives and dates in a few plain objects. False if unsure. */
export function isSameData(first: unknown, second: unknown): boolean {
  let objectsLeft = 1000;
  const isSame = (a: unknown, b: unknown): boolean => {
    if (typeof a !== "object" || typeof b !== "object" || a === null || b === null) return a === b;
    if (a.constructor === Date && b.constructor === Date) return Number(a) === Number(b);
    objectsLeft -= 1;
    if (objectsLeft < 0 || a.constructor !== b.constructor || (a.constructor !== Object && !Array.isArray(a))) return false;
    const names = Object.keys(a) as (keyof object)[];
    return names.length === Object.keys(b).length && names.every((name) => Object.hasOwn(b, name) && isSame(a[name], b[name]));
  };
  return isSame(first, second);
}

/**
 * A text that is equal for values with equal content. The order of fields does not count, nor do
 * undefined fields. Private state counts as far as `toJSON` or `toString` shows it.
 */
export function fingerprint(root: unknown): string {
  // Parents, and objects that lead to a cycle. Visiting those once keeps a dense graph cheap.
  const numbers = new Map<object, number>();
  let references = 0;
  const print = (value: unknown): string => {
    if (typeof value === "string") return JSON.stringify(value);
    if (typeof value !== "object" || value === null) return `${typeof value} ${String(value)}`;
    if (numbers.has(value)) {
      references += 1;
      return `object ${numbers.get(value)}`;
    }
    numbers.set(value, numbers.size);
    const before = references;
    const text = `${typeName(value)}(${contentOf(value, print)})`;
    if (references === before) numbers.delete(value);
    return text;
  };
  return print(root);
}

function contentOf(value: object, print: (value: unknown) => string): string {
  const type = typeName(value);
  if (type === "Date") return String(Number(value));
  if (ArrayBuffer.isView(value)) return print(keyStringOf(new Uint8Array(value.buffer, value.byteOffset, value.byteLength)));
  if (type === "ArrayBuffer") return print(new Uint8Array(value as ArrayBuffer));
  if (type === "Array" || type === "Map" || type === "Set") return Array.from(value as Iterable<unknown>, print).join();
  const shown = isPlain(value) ? "" : print((value as { toJSON?(): unknown }).toJSON?.() ?? value.toString?.());
  const fields = Object.entries(value).filter(([, field]) => field !== undefined);
  return shown + fields.sort(([a], [b]) => (a < b ? -1 : 1)).map(([name, field]) => `${print(name)}:${print(field)}`);
}
