/**
 * Turns a thrown value into text that can be stored. It reads only an error's `name`, `message`,
 * `stack`, `cause` and an AggregateError's `errors`. Other properties often hold credentials.
 */
import { utf8Bytes } from "../../base/bytes/bytes.ts";

const SUMMARY_LENGTH_MAX = 1000;
/** As JSON. With the summary, a worker's window of 1,024 records stays near 4 MiB. */
const STACK_BYTES_MAX = 3000;
const ERRORS_MAX = 8;
const NO_MESSAGE = "an object without a message";
const FIRST_FRAME = /\n\s+at /;
/** DEL takes one byte in JSON. A space would not do, because a message can end with one. */
const PAD = "\x7f";
const PADDING = /(?<!\x7f)\x7f+$/;

/** `String(error)`, or the message of an object that has no text of its own. Never throws. */
export function summaryOf(error: unknown): string {
  try {
    const text = String(error);
    return (text === "[object Object]" ? headingOf(error) : text).slice(0, SUMMARY_LENGTH_MAX);
  } catch {
    return "an error that cannot be converted to a string";
  }
}

/** The stack traces of an error and its causes. Undefined if it has neither. Never throws. */
export function stackOf(error: unknown): string | undefined {
  const errors = withCauses(error);
  if (errors.length === 1 && textIn(error, "stack") === "") return undefined;
  const parts = errors.slice(0, ERRORS_MAX).flatMap((one, at) => [(at === 0 ? "" : "\nCaused by: ") + headingOf(one), framesOf(one)]);
  const ending = errors.length > ERRORS_MAX ? "\n… and more causes" : "";
  // The longest parts shrink first, so that a huge message displaces neither frames nor causes.
  for (let length = STACK_BYTES_MAX; ; length = Math.floor(length * 0.8)) {
    const text = parts.map((part) => (part.length > length ? `${part.slice(0, length)}…` : part)).join("") + ending;
    if (text.length <= STACK_BYTES_MAX && storedBytes(text) <= STACK_BYTES_MAX) return text;
  }
}

/**
 * Gives every stack trace the same stored size. Sizes decide when batches and WAL segments are
 * full, so paths and line numbers would otherwise change the course of a seeded simulation.
 */
export function padded(stack: string | undefined): string | undefined {
  return stack && stack + PAD.repeat(STACK_BYTES_MAX - storedBytes(stack));
}

function storedBytes(text: string): number {
  return utf8Bytes(JSON.stringify(text)).length;
}

/** Depth first, each error once, and at most one more than is stored. */
function withCauses(error: unknown): readonly unknown[] {
  const found = new Set<unknown>();
  const visit = (one: unknown): void => {
    if (found.has(one) || found.size > ERRORS_MAX) return;
    found.add(one);
    const members = isAggregate(one) ? propertyOf(one, "errors") : undefined;
    const causes = [propertyOf(one, "cause"), ...Array.from({ length: ERRORS_MAX }, (_, at) => propertyOf(members, at))];
    for (const cause of causes) if (cause !== undefined && cause !== null) visit(cause);
  };
  visit(error);
  return [...found];
}

/** The `errors` of a validation error can hold the rejected input. The name covers other realms. */
function isAggregate(error: unknown): boolean {
  const name = textIn(error, "name");
  return name === "AggregateError" || (name !== "" && error instanceof AggregateError);
}

function headingOf(error: unknown): string {
  if (Object(error) !== error) return String(error);
  const [name, message] = [textIn(error, "name"), textIn(error, "message")];
  if (message === "" && textIn(error, "stack") === "") return NO_MESSAGE;
  return [name, message].filter((text) => text !== "").join(": ");
}

/** The heading in `stack` is left out, because it misses later changes of the name and message. */
function framesOf(error: unknown): string {
  const stack = textIn(error, "stack");
  const at = stack.search(FIRST_FRAME);
  if (at >= 0) return stack.slice(at);
  return stack === "" || stack === headingOf(error) ? "" : `\n${stack}`;
}

function textIn(error: unknown, name: string): string {
  const value = propertyOf(error, name);
  return typeof value === "string" ? value : "";
}

/** A handler can throw anything, including objects whose getters throw. */
export function propertyOf(error: unknown, name: PropertyKey): unknown {
  try {
    return (error as Record<PropertyKey, unknown> | undefined)?.[name];
  } catch {
    return undefined;
  }
}

/**
 * Adds `stack` as on an Error: `console.log` shows it, but it is not enumerable. A program that
 * compares its dead letters, or serves them as JSON, therefore gets no stack traces unasked.
 */
export function withStack<T extends object>(failure: T, stack: unknown): T & { readonly stack?: string } {
  const fields: T = typeof stack === "string" ? { ...failure, stack: stack.replace(PADDING, "") } : failure;
  const result = { ...fields };
  if ("stack" in result) Object.defineProperty(result, "stack", { enumerable: false });
  return Object.defineProperty(result, Symbol.for("nodejs.util.inspect.custom"), { value: () => fields });
}
