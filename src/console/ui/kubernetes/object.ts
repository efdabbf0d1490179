/**
 * Decodes the storage format of the Kubernetes API server: `k8s`, a zero byte, and a protobuf
 * envelope with the object's kind and body.
 */
import { type ByteText, fromArray, toArray } from "../bytes/byte-text.ts";
import { KUBERNETES } from "../bytes/values.ts";
import { FIELDS } from "./fields.ts";
import { toYaml, type Value } from "./yaml.ts";

interface Field {
  readonly name: string;
  readonly mark: string;
  readonly type: string;
}

interface Message {
  readonly name: string;
  readonly fields: ReadonlyMap<number, Field>;
}

const LINES = FIELDS.split("\n");
const LINE_OF = new Map(LINES.map((line, at) => [line.slice(0, line.indexOf(",")), at]));
const messages = new Map<number, Message>();

/** Messages that have a custom JSON representation. */
const OWN_FORMS: Readonly<Record<string, (fields: ReadonlyMap<string, Value>) => Value | undefined>> = {
  "meta.v1.Time": (fields) => time(fields, 0),
  "meta.v1.MicroTime": (fields) => time(fields, 6),
  "meta.v1.Duration": (fields) => duration(numberIn(fields, "duration")),
  "api.resource.Quantity": (fields) => fields.get("string"),
  "util.intstr.IntOrString": (fields) => fields.get(numberIn(fields, "type") === 0 ? "intVal" : "strVal") ?? { raw: "0" },
};

/**
 * Returns the object as YAML, or undefined if its kind is unknown.
 * @throws RangeError if the bytes are corrupt
 */
export function readObject(bytes: ByteText): string | undefined {
  const outer = new Reader(toArray(bytes.slice(KUBERNETES.length)));
  let kind = new Map<number, Uint8Array>();
  let body: Uint8Array | undefined;
  for (const { number, bytes: part } of outer.fields()) {
    if (number === 1 && part !== undefined)
      kind = new Map([...new Reader(part).fields()].flatMap((one) => (one.bytes ? [[one.number, one.bytes]] : [])));
    if (number === 2) body = part;
  }
  const [apiVersion, name] = [1, 2].map((number) => utf8(kind.get(number) ?? new Uint8Array()));
  const line = LINE_OF.get(`${groupOf(apiVersion as string)}.${name}`);
  if (line === undefined || body === undefined) return undefined;
  const fields = readMessage(line, body) as Map<string, Value>;
  const metadata = fields.get("metadata");
  // managedFields is longer than the rest of the object, and kubectl omits it too.
  if (metadata instanceof Map) metadata.delete("managedFields");
  return toYaml(new Map([["apiVersion", apiVersion as string], ["kind", name as string], ...fields]));
}

/** `apps/v1` is `apps.v1`, `rbac.authorization.k8s.io/v1` is `rbac.v1`, `v1` is `core.v1`. */
function groupOf(apiVersion: string): string {
  const [version, group = "core"] = apiVersion.split("/").reverse();
  return `${group.split(".")[0]}.${version}`;
}

function messageAt(line: number): Message {
  let message = messages.get(line);
  if (message === undefined) {
    const [name, ...fields] = (LINES[line] as string).split(",");
    message = {
      name: name as string,
      fields: new Map(
        fields.map((field) => {
          const [, number, mark, type, json] = /^(\d+)([?*%]?)(\S*) (.*)$/.exec(field) as unknown as string[];
          return [Number(number), { name: json as string, mark: mark as string, type: type as string }];
        }),
      ),
    };
    messages.set(line, message);
  }
  return message;
}

function readMessage(line: number, bytes: Uint8Array): Value | undefined {
  const { name, fields } = messageAt(line);
  const found = new Map<string, Value>();
  for (const part of new Reader(bytes).fields()) {
    const field = fields.get(part.number);
    // Skip fields from newer Kubernetes versions.
    if (field === undefined) continue;
    const { mark, type } = field;
    if (mark === "%") {
      const [key, value] = readEntry(part.bytes ?? new Uint8Array(), type);
      const entries = (found.get(field.name) as Map<string, Value> | undefined) ?? new Map<string, Value>();
      found.set(field.name, entries.set(key, value));
      continue;
    }
    // Embedded JSON is valid YAML, so it is kept as it is.
    const value =
      field.name === "-"
        ? {
            raw: utf8(part.bytes ?? new Uint8Array())
              .trim()
              .replaceAll("\n", " "),
          }
        : readValue(type, part);
    if (mark === "*") found.set(field.name, [...((found.get(field.name) as Value[] | undefined) ?? []), value ?? ""]);
    else if (field.name === "" && value instanceof Map) for (const [inner, one] of value) found.set(inner, one);
    else if (value !== undefined && (mark === "" || !isEmpty(value))) found.set(field.name, value);
  }
  const whole = found.get("=") ?? found.get("-");
  if (whole !== undefined) return whole;
  // A union: use the field that is set, or the later one if both a boolean and a schema are.
  if (name.includes(".JSONSchemaPropsOr")) return [...found.values()].at(-1);
  return OWN_FORMS[name] === undefined ? found : OWN_FORMS[name](found);
}

function readEntry(bytes: Uint8Array, type: string): [string, Value] {
  let key = "";
  let value: Value | undefined;
  for (const part of new Reader(bytes).fields()) {
    if (part.number === 1) key = utf8(part.bytes ?? new Uint8Array());
    else value = readValue(type, part);
  }
  return [key, value ?? ""];
}

function readValue(type: string, { bytes, number64 }: Part): Value | undefined {
  if (type === "i") return { raw: String(BigInt.asIntN(64, number64 ?? 0n)) };
  if (type === "b") return { raw: String(number64 !== 0n) };
  if (type === "d") return { raw: String(new DataView(BigUint64Array.of(number64 ?? 0n).buffer).getFloat64(0, true)) };
  if (type === "f") return { raw: String(new DataView(BigUint64Array.of(number64 ?? 0n).buffer).getFloat32(0, true)) };
  if (bytes === undefined) return undefined;
  if (type.startsWith(":")) return readMessage(Number(type.slice(1)), bytes);
  return type === "x" ? btoa(fromArray(bytes)) : utf8(bytes);
}

function isEmpty(value: Value): boolean {
  if (value instanceof Map) return value.size === 0;
  return value === "" || (typeof value === "object" && "raw" in value && /^(?:0|false)$/.test(value.raw));
}

function numberIn(fields: ReadonlyMap<string, Value>, name: string): number {
  return Number((fields.get(name) as { raw: string } | undefined)?.raw ?? 0);
}

/** Undefined for the zero time. */
function time(fields: ReadonlyMap<string, Value>, digits: number): Value | undefined {
  if (!fields.has("seconds")) return undefined;
  const [whole] = new Date(numberIn(fields, "seconds") * 1000).toISOString().split(".");
  const fraction = digits === 0 ? "" : `.${String(numberIn(fields, "nanos")).padStart(9, "0").slice(0, digits)}`;
  return `${whole}${fraction}Z`;
}

/** Formats like Go's `time.Duration`, for example 1h0m30s. */
function duration(nanoseconds: number): string {
  const seconds = nanoseconds / 1e9;
  const [hours, minutes] = [Math.floor(seconds / 3600), Math.floor((seconds % 3600) / 60)];
  return `${hours > 0 ? `${hours}h` : ""}${seconds >= 60 ? `${minutes}m` : ""}${Number((seconds % 60).toFixed(9))}s`;
}

function utf8(bytes: Uint8Array): string {
  return new TextDecoder("utf-8", { ignoreBOM: true }).decode(bytes);
}

interface Part {
  readonly number: number;
  readonly bytes?: Uint8Array;
  readonly number64?: bigint;
}

/** Reads the subset of the protobuf wire format that these messages use. */
class Reader {
  readonly #bytes: Uint8Array;
  #at = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  *fields(): Generator<Part> {
    while (this.#at < this.#bytes.length) {
      const tag = Number(this.#varint());
      const number = tag >>> 3;
      if ((tag & 7) === 0) yield { number, number64: this.#varint() };
      else if ((tag & 7) === 1) yield { number, number64: this.#fixed(8) };
      else if ((tag & 7) === 5) yield { number, number64: this.#fixed(4) };
      else if ((tag & 7) === 2) yield { number, bytes: this.#onMessage(Number(this.#varint())) };
      else throw new RangeError(`invalid protobuf wire type at byte ${this.#at}`);
    }
  }

  #onMessage(length: number): Uint8Array {
    if (this.#at + length > this.#bytes.length) throw new RangeError("the object is truncated");
    this.#at += length;
    return this.#bytes.subarray(this.#at - length, this.#at);
  }

  #fixed(length: number): bigint {
    return this.#onMessage(length).reduceRight((sum, byte) => (sum << 8n) | BigInt(byte), 0n);
  }

  #varint(): bigint {
    let value = 0n;
    for (let shift = 0n; shift < 70n; shift += 7n) {
      const [byte] = this.#onMessage(1) as unknown as [number];
      value |= BigInt(byte & 0x7f) << shift;
      if (byte < 0x80) return value;
    }
    throw new RangeError("a varint is too long");
  }
}
