/** Shows a payload of the client's MessagePack codec as JSON. */
import { Unpackr } from "msgpackr/unpack-no-eval";
import { type ByteText, fromText, toArray } from "../bytes/byte-text.ts";

/** With shared references, a few bytes can stand for a value of any size or depth. */
const CHARACTERS_MAX = 60_000;
const DEPTH_MAX = 40;
const CUT = '"…"';

/** Reads a value as the client's codec does. */
export function unpack(bytes: Uint8Array): unknown {
  return new Unpackr({ structuredClone: true, useRecords: true }).unpack(bytes);
}

/** Returns UTF-8, or undefined unless `bytes` is one whole MessagePack value. */
export function msgpackAsJson(bytes: ByteText): ByteText | undefined {
  try {
    return fromText(new JsonWriter().write(new Unpackr({ structuredClone: true, mapsAsObjects: false }).unpack(toArray(bytes)), []));
  } catch {
    return undefined;
  }
}

class JsonWriter {
  #left = CHARACTERS_MAX;

  write(value: unknown, parents: readonly object[]): string {
    if (Number.isFinite(value) || typeof value === "bigint" || typeof value === "boolean") return this.#counted(String(value));
    if (value === null || value === undefined) return this.#counted("null");
    if (value instanceof Date) return this.#text(value.toJSON() ?? "Invalid Date");
    if (typeof value !== "object" || value instanceof Error || value instanceof RegExp) return this.#text(String(value));
    if (parents.includes(value) || parents.length >= DEPTH_MAX) return this.#counted(CUT);
    const path = [...parents, value];
    if (!(value instanceof Map) && Symbol.iterator in value)
      return `[${this.#items(value as Iterable<unknown>, CUT, (item) => this.write(item, path))}]`;
    const field = ([name, item]: readonly [unknown, unknown]): string =>
      `${this.#text(typeof name === "string" ? name : this.write(name, path))}:${this.write(item, path)}`;
    return `{${this.#items(value instanceof Map ? value : Object.entries(value), `${CUT}:${CUT}`, field)}}`;
  }

  #items<Item>(items: Iterable<Item>, cut: string, write: (item: Item) => string): string {
    const written: string[] = [];
    for (const item of items) {
      this.#left -= 2;
      if (this.#left <= 0) return [...written, cut].join();
      written.push(write(item));
    }
    return written.join();
  }

  #text(text: string): string {
    return this.#counted(JSON.stringify(text.length > this.#left ? `${text.slice(0, Math.max(0, this.#left))}…` : text));
  }

  #counted(json: string): string {
    this.#left -= json.length;
    return json;
  }
}
