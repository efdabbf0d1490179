/**
 * Log entries that etcd 3.5 still writes in the form of etcd 2, without the envelope that all
 * others have.
 */
import { ProtoDecodeError } from "../../../api/wire/decode-error.ts";
import { EMPTY_BYTES, utf8Text } from "../../../base/bytes/bytes.ts";
import type { MemberId } from "../../../base/ids.ts";
import { bytesOf, fieldsOf } from "./fields.ts";

/** `id` is the request id, which the proposer waits on. */
export type V2Request = { readonly id: bigint } & (
  | { readonly kind: "attributes"; readonly memberId: MemberId; readonly name: string; readonly clientUrls: readonly string[] }
  | { readonly kind: "cluster-version"; readonly version: string }
  /** Changes nothing. With `--enable-v2`, etcd 3.5 proposes one for each request to `/health`. */
  | { readonly kind: "read" }
  /** Changes only the v2 store: a client's write, or the expiry of v2 keys. */
  | { readonly kind: "client-write"; readonly method: string; readonly path: string }
);

const METHODS: ReadonlySet<string> = new Set(["POST", "PUT", "DELETE", "QGET", "SYNC"]);
const ATTRIBUTES = /^\/0\/members\/([0-9a-f]{1,16})\/attributes$/;

/**
 * Undefined for an entry in the ordinary form: there, field 2 is a message and never one of the
 * five words. @throws ProtoDecodeError
 */
export function decodeV2Request(data: Uint8Array): V2Request | undefined {
  let id = 0n;
  let method = "";
  let path = "";
  let content: Uint8Array = EMPTY_BYTES;
  for (const { number, value } of fieldsOf(data)) {
    if (number === 1 && typeof value === "bigint") id = value;
    else if (number === 2 && value instanceof Uint8Array) method = utf8Text(value);
    else if (number === 3 && value instanceof Uint8Array) path = utf8Text(value);
    else if (number === 4) content = bytesOf(value);
  }
  if (!METHODS.has(method)) return undefined;
  if (method === "QGET") return { id, kind: "read" };
  const text = utf8Text(content);
  const member = ATTRIBUTES.exec(path)?.[1];
  if (method === "PUT" && member !== undefined) {
    const { name = "", clientURLs } = parse(text) as { name?: string; clientURLs?: string[] | null };
    return { id, kind: "attributes", memberId: BigInt(`0x${member}`) as MemberId, name, clientUrls: clientURLs ?? [] };
  }
  if (method === "PUT" && path === "/0/version") return { id, kind: "cluster-version", version: text };
  return { id, kind: "client-write", method, path };
}

/** True if a client of the v2 API writes a key with this entry. @throws ProtoDecodeError */
export function isV2Write(data: Uint8Array): boolean {
  // Only the old form begins with field 1, the id. This spares decoding the others.
  const request = data[0] === 1 * 8 ? decodeV2Request(data) : undefined;
  return request?.kind === "client-write" && request.path.startsWith("/1") && (request.method === "PUT" || request.method === "POST");
}

function parse(json: string): unknown {
  try {
    return JSON.parse(json);
  } catch {
    throw new ProtoDecodeError("invalid-wire-format");
  }
}
