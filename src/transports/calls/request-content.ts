/**
 * Formats key-value requests as etcd logs them: in protobuf text format, with values replaced by
 * their sizes.
 */
import {
  Compare,
  CompareTarget,
  DeleteRangeRequest,
  KvService,
  type MessageType,
  type PutRequest,
  RangeRequest,
  type RequestOp,
  type TxnRequest,
} from "../../api/index.ts";

/**
 * Longer texts are truncated. Formatting a transaction with thousands of keys would block the event
 * loop.
 */
const CHARS_MAX = 8192;

/** "" for requests without keys. */
export function requestContent(path: string, request: object): string {
  const text = new Text();
  if (path === KvService.range.path) fieldsOf(RangeRequest, request, text);
  else if (path === KvService.put.path) putOf(request as PutRequest, text);
  else if (path === KvService.deleteRange.path) fieldsOf(DeleteRangeRequest, request, text);
  else if (path === KvService.txn.path) txnOf(request as TxnRequest, text);
  return text.toString();
}

class Text {
  #text = "";

  get full(): boolean {
    return this.#text.length >= CHARS_MAX;
  }

  add(more: string): void {
    this.#text += more;
  }

  toString(): string {
    return this.full ? `${this.#text.slice(0, CHARS_MAX)}...` : this.#text;
  }
}

function putOf({ key, value, lease, prevKv, ignoreValue, ignoreLease }: PutRequest, text: Text): void {
  text.add(`key:${quoted(key)} value_size:${value.length} `);
  if (lease !== 0n) text.add(`lease:${lease} `);
  for (const [name, on] of Object.entries({ prev_kv: prevKv, ignore_value: ignoreValue, ignore_lease: ignoreLease }))
    if (on) text.add(`${name}:true `);
}

function txnOf({ compare, success, failure }: TxnRequest, text: Text): void {
  for (const one of compare) {
    if (text.full) return;
    text.add("compare:<");
    if (one.target === CompareTarget.VALUE) {
      fieldsOf(Compare, { ...one, value: undefined }, text);
      text.add(` value_size:${one.value?.length ?? 0} `);
    } else fieldsOf(Compare, one, text);
    text.add("> ");
  }
  operationsOf("success", success, text);
  text.add(" ");
  operationsOf("failure", failure, text);
}

function operationsOf(name: string, operations: readonly RequestOp[], text: Text): void {
  text.add(`${name}:<`);
  for (const [at, { requestRange, requestPut, requestDeleteRange, requestTxn }] of operations.entries()) {
    if (text.full) return;
    if (at > 0) text.add(" ");
    if (requestPut !== undefined) wrapped("request_put:<", () => putOf(requestPut, text), ">", text);
    else if (requestTxn !== undefined) wrapped("request_txn:<", () => txnOf(requestTxn, text), ">", text);
    else if (requestRange !== undefined) wrapped("request_range:{", () => fieldsOf(RangeRequest, requestRange, text), "}", text);
    else if (requestDeleteRange !== undefined)
      wrapped("request_delete_range:{", () => fieldsOf(DeleteRangeRequest, requestDeleteRange, text), "}", text);
  }
  text.add(">");
}

function wrapped(begin: string, write: () => void, end: string, text: Text): void {
  text.add(begin);
  write();
  text.add(end);
}

/** Formats all fields that are set. None of these messages has nested messages. */
function fieldsOf(type: Pick<MessageType<never>, "fields">, message: object, text: Text): void {
  const parts: string[] = [];
  for (const { name, protoName, oneof, enum: choices } of type.fields) {
    const value = (message as Readonly<Record<string, unknown>>)[name];
    if (value === undefined) continue;
    if (value instanceof Uint8Array) {
      if (value.length > 0) parts.push(`${protoName}:${quoted(value)}`);
    } else if (oneof !== undefined || (value !== 0 && value !== 0n && value !== false)) {
      parts.push(`${protoName}:${choices?.names.get(value as number) ?? String(value)}`);
    }
  }
  text.add(parts.join(" "));
}

/** In quotes, with anything but printable ASCII escaped. */
function quoted(bytes: Uint8Array): string {
  const shown = Buffer.from(bytes.buffer, bytes.byteOffset, Math.min(bytes.length, CHARS_MAX)).toString("latin1");
  const escaped = shown.replace(/["\\]/g, "\\$&").replace(/[^\x20-\x7e]/g, (char) => {
    const known = ESCAPES[char];
    return known ?? `\\x${char.charCodeAt(0).toString(16).padStart(2, "0")}`;
  });
  return `"${escaped}"`;
}

const ESCAPES: Readonly<Record<string, string>> = { "\n": "\\n", "\r": "\\r", "\t": "\\t" };
