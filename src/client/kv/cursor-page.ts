/**
 * Reads one page of a range, with cursors to its neighbours.
 *
 * A cursor names a boundary between two keys, and a direction. It holds no revision and no state of
 * a member, so it outlasts compactions and works on any replica.
 *
 * Invariant: a cursor can only narrow the call's own range, whatever its bytes are.
 */
import { KvService, type RangeRequest, SortOrder } from "../../api/index.ts";
import { base64BytesLenient, base64Text, compareBytes, concatBytes, crc32 } from "../../base/bytes/bytes.ts";
import type { CallOptions } from "../deadline.ts";
import { InvalidCursorError, InvalidUseError } from "../errors.ts";
import type { Caller } from "../transports/retrying-caller.ts";
import type { Coding, KeyInput, KeySelection, KeyValue } from "../values/coding.ts";
import { counter, rangeRequest } from "./requests.ts";
import { headerOf } from "./results.ts";

export interface CursorOptions<K = string> extends CallOptions, KeySelection<K> {
  /** Leaves out the keys before this one. The page never leaves its prefix. */
  readonly from?: KeyInput<K> | undefined;
  /** Leaves out this key and all after it. */
  readonly before?: KeyInput<K> | undefined;
  /** The maximum number of key-values. Default 100. */
  readonly limit?: number | undefined;
  /** Orders the pages, and the keys in each, from the last key to the first. */
  readonly descending?: boolean | undefined;
  /** The `next` or `previous` of another page. Without it, or if it is empty, the first page. */
  readonly cursor?: string | null | undefined;
  /** Reads the member's local state, which is faster but may be stale. */
  readonly serializable?: boolean | undefined;
}

export interface Page<V = string, K = string> {
  readonly kvs: readonly KeyValue<V, K>[];
  /** The cursor of the following page. Undefined on the last one. */
  readonly next: string | undefined;
  /** The cursor of the preceding page. Undefined on the first one. */
  readonly previous: string | undefined;
  /** The revision of this page. A watch can continue from the one after it. */
  readonly revision: number;
}

export interface CursorPage<Item> extends Omit<Page, "kvs"> {
  readonly kvs: readonly Item[];
}

/** Selects the keys from `boundary` on, or those before it. */
interface Cursor {
  readonly boundary: Uint8Array;
  readonly isUp: boolean;
}

const LIMIT = 100;
/** A key of `keyPath` with several parts, or with a number or date. A prefix ends with a slash. */
const WHOLE_KEY_PATH = /(?:^#[A-Za-z]?\d|\$\/).*(?<!\/)$/s;
const ZERO_BYTE = new Uint8Array(1);
/** A direction and a checksum, which notices a cursor that is cut short or from another prefix. */
const HEAD_BYTES = 3;

export async function readPage<V, K>(
  coding: Coding<V, K>,
  caller: Caller,
  key: KeyInput<K>,
  options: CursorOptions<K>,
): Promise<Page<V, K>> {
  const { end, fromKey, serializable, from, before } = options;
  const { prefix = end === undefined && fromKey !== true } = options;
  if (prefix && options.prefix === undefined && typeof key === "string" && WHOLE_KEY_PATH.test(key))
    throw new InvalidUseError(
      `page would also select keys whose last part only begins like that of ${JSON.stringify(key)}; build the prefix with keyPath.prefix, or pass { prefix: true }`,
    );
  const request = rangeRequest(coding, key, { prefix, end, fromKey, serializable });
  if (request.rangeEnd.length === 0) throw new InvalidUseError("a page needs one of prefix, end and fromKey");
  // Other bounds may move between two calls, as a date does, so only a prefix is left out.
  const stem = prefix && compareBytes(request.key, ZERO_BYTE) !== 0 ? request.key : coding.prefix;
  if (from !== undefined) narrow(request, { boundary: coding.key(from), isUp: true });
  if (before !== undefined) narrow(request, { boundary: coding.key(before), isUp: false });
  const page = await readCursorPage(request, stem, options, async () => {
    const response = await caller.unary(KvService.range, request, options, "read");
    return { kvs: response.kvs, more: response.more, revision: headerOf(response).revision };
  });
  return { ...page, kvs: page.kvs.map((kv) => coding.pair(kv)) };
}

/** Applies the limit, the order and the cursor to `request`, whose keys all begin with `stem`, and calls `read`. */
export async function readCursorPage<Item extends { readonly key: Uint8Array }>(
  request: RangeRequest,
  stem: Uint8Array,
  options: Pick<CursorOptions, "limit" | "descending" | "cursor">,
  read: (request: RangeRequest) => Promise<{ readonly kvs: readonly Item[]; readonly more: boolean; readonly revision: number }>,
): Promise<CursorPage<Item>> {
  const { limit = LIMIT, descending = false } = options;
  request.limit = counter(limit, "limit");
  if (request.limit === 0) throw new InvalidUseError("limit must be at least 1");
  const cursor = (options.cursor ?? "") === "" ? undefined : decodeCursor(options.cursor, stem);
  const isUp = cursor?.isUp ?? !descending;
  if (!isUp) request.sortOrder = SortOrder.DESCEND;
  if (cursor !== undefined) narrow(request, cursor);
  const { kvs, more, revision } = await read(request);
  const last = more ? kvs.at(-1)?.key : undefined;
  const onward = last && encodeCursor({ boundary: isUp ? concatBytes([last, ZERO_BYTE]) : last, isUp }, stem);
  const back = cursor && encodeCursor({ boundary: cursor.boundary, isUp: !isUp }, stem);
  return isUp === descending
    ? { kvs: [...kvs].reverse(), next: back, previous: onward, revision }
    : { kvs, next: onward, previous: back, revision };
}

export function narrow(request: RangeRequest, { boundary, isUp }: Cursor): void {
  const isAboveStart = compareBytes(boundary, request.key) > 0;
  const isBelowEnd = compareBytes(request.rangeEnd, ZERO_BYTE) === 0 || compareBytes(boundary, request.rangeEnd) < 0;
  if (isAboveStart && isBelowEnd) request[isUp ? "key" : "rangeEnd"] = boundary;
  // No key is left. An empty range would need a permission that no role has.
  else if (isUp ? !isBelowEnd : !isAboveStart) request.countOnly = true;
}

function encodeCursor({ boundary, isUp }: Cursor, stem: Uint8Array): string {
  const sum = crc32(boundary, Number(isUp));
  const head = Uint8Array.of((sum & 0xfe) | Number(isUp), sum >>> 8, sum >>> 16);
  return base64Text(concatBytes([head, boundary.subarray(stem.length)]))
    .replaceAll("+", "-")
    .replaceAll("/", "_")
    .replaceAll("=", "");
}

function decodeCursor(text: unknown, stem: Uint8Array): Cursor {
  if (typeof text !== "string" || !/^[\w-]{4,}$/.test(text)) throw new InvalidCursorError();
  const bytes = base64BytesLenient(text.replaceAll("-", "+").replaceAll("_", "/"));
  const cursor = { boundary: concatBytes([stem, bytes.subarray(HEAD_BYTES)]), isUp: ((bytes[0] as number) & 1) === 1 };
  if (encodeCursor(cursor, stem) !== text) throw new InvalidCursorError();
  return cursor;
}
