/**
 * Validates console requests. Unknown fields are rejected, so that a misspelled name does not
 * silently select the default.
 */

import { base64BytesLenient, base64Text, bytesOfKey, type KeyString, keyStringOf } from "../../../base/bytes/bytes.ts";
import { EtcdError, GrpcCode } from "../../../base/errors.ts";
import type { Revision } from "../../../base/ids.ts";

const BASE64 = /^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}(?:==)?|[A-Za-z0-9+/]{3}=?)?$/;
const DIGITS = /^\d{1,16}$/;

export function wrongRequest(message: string): EtcdError {
  return new EtcdError("console-wrong-request", GrpcCode.InvalidArgument, message);
}

/** The fields of one request. Read each field, then call {@link Fields.end}. */
export class Fields {
  readonly #fields: Readonly<Record<string, unknown>>;
  readonly #known = new Set<string>();

  /** @throws console-wrong-request, like every method of this class */
  constructor(request: unknown) {
    if (typeof request !== "object" || request === null || Array.isArray(request)) throw wrongRequest("the request must be a JSON object");
    this.#fields = request as Readonly<Record<string, unknown>>;
  }

  /** Returns undefined if the field is absent. */
  #take(name: string): unknown {
    this.#known.add(name);
    return Object.hasOwn(this.#fields, name) ? this.#fields[name] : undefined;
  }

  has(name: string): boolean {
    return this.#take(name) !== undefined;
  }

  text(name: string): string | undefined {
    const value = this.#take(name);
    if (value === undefined || typeof value === "string") return value;
    throw wrongRequest(`"${name}" must be a string`);
  }

  choice<Choice extends string>(name: string, choices: readonly Choice[]): Choice {
    const value = this.#take(name) as Choice;
    if (choices.includes(value)) return value;
    throw wrongRequest(`"${name}" must be ${choices.map((choice) => `"${choice}"`).join(" or ")}`);
  }

  /** Decodes base64 into a string with one character per byte. */
  bytes(name: string): KeyString | undefined {
    const text = this.text(name);
    if (text === undefined) return undefined;
    if (!BASE64.test(text)) throw wrongRequest(`"${name}" must be base64`);
    return keyStringOf(base64BytesLenient(text));
  }

  number(name: string, { least, most, otherwise }: { least: number; most: number; otherwise: number }): number {
    const value = this.#take(name);
    if (value === undefined) return otherwise;
    if (typeof value === "number" && Number.isInteger(value) && value >= least && value <= most) return value;
    throw wrongRequest(`"${name}" must be a whole number from ${least} to ${most}`);
  }

  flag(name: string, otherwise: boolean): boolean {
    const value = this.#take(name);
    if (value === undefined || typeof value === "boolean") return value ?? otherwise;
    throw wrongRequest(`"${name}" must be true or false`);
  }

  revision(name: string): Revision | undefined {
    const text = this.text(name);
    if (text === undefined) return undefined;
    if (!DIGITS.test(text) || !Number.isSafeInteger(Number(text))) throw wrongRequest(`"${name}" must be a revision in decimal digits`);
    return Number(text);
  }

  list(name: string, most: number): readonly unknown[] {
    const value = this.#take(name);
    if (value === undefined) return [];
    if (Array.isArray(value) && value.length <= most) return value;
    throw wrongRequest(`"${name}" must be an array of at most ${most} items`);
  }

  /** Parses the pagination cursor; see {@link nextPage}. */
  next(): { readonly revision: Revision; readonly key: KeyString; readonly numbers: readonly number[] } | undefined {
    const text = this.text("from");
    if (text === undefined) return undefined;
    const [revision = "", key = "", ...numbers] = text.split(".");
    if (!DIGITS.test(revision) || !BASE64.test(key) || numbers.length > 4 || !numbers.every((one) => DIGITS.test(one)))
      throw wrongRequest('"from" must be the "next" cursor of an earlier response');
    return { revision: Number(revision), key: keyStringOf(base64BytesLenient(key)), numbers: numbers.map(Number) };
  }

  /** Rejects the request if it has a field that was not read. */
  end(): void {
    const unknown = Object.keys(this.#fields).find((name) => !this.#known.has(name));
    if (unknown !== undefined) throw wrongRequest(`unknown field ${JSON.stringify(unknown.slice(0, 100))} in the request`);
  }
}

/** Encodes the pagination cursor for the `next` field. */
export function nextPage(revision: Revision, key: KeyString, ...numbers: readonly number[]): string {
  return [revision, encoded(key), ...numbers].join(".");
}

/** Encodes a key as base64 for the page. */
export function encoded(key: KeyString): string {
  return base64Text(bytesOfKey(key));
}
