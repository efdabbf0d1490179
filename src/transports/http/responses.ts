/** Response headers as Go's HTTP server, and therefore etcd, writes them. */
import { type OutgoingHttpHeader, type OutgoingHttpHeaders, ServerResponse } from "node:http";

/** Alternating names and values. */
export type FlatHeaders = readonly string[];

export const PLAIN_TEXT = "text/plain; charset=utf-8";
export const JSON_TYPE: FlatHeaders = ["Content-Type", "application/json"];
/** The headers of a response from a gateway call. */
export const JSON_FROM_RPC: FlatHeaders = [...JSON_TYPE, "Grpc-Metadata-Content-Type", "application/grpc"];

type AnyHeaders = Readonly<Record<string, OutgoingHttpHeader | undefined>>;

/** Bounded, because the names of response headers never come from a client. */
const CANONICAL_NAMES = new Map<string, string>();

/** Converts one of fastify's lowercase header names to Go's form, such as `Content-Type`. */
function canonicalName(name: string): string {
  let canonical = CANONICAL_NAMES.get(name);
  if (canonical === undefined) {
    canonical = name.replace(/\b[a-z]/g, (letter) => letter.toUpperCase());
    CANONICAL_NAMES.set(name, canonical);
  }
  return canonical;
}

export function canonicalHeaders(headers: AnyHeaders): string[] {
  const flat: string[] = [];
  for (const name of Object.keys(headers)) flat.push(canonicalName(name), String(headers[name]));
  return flat;
}

/**
 * A response with canonical header names. It omits `Connection: keep-alive` in HTTP/1.1, which Node
 * adds and Go does not. Headers in an array are written as they are.
 */
export class GoStyleResponse extends ServerResponse {
  override setHeader(name: string, value: number | string | readonly string[]): this {
    return super.setHeader(canonicalName(name), value);
  }

  override writeHead(
    status: number,
    second?: string | OutgoingHttpHeaders | OutgoingHttpHeader[],
    third?: OutgoingHttpHeaders | OutgoingHttpHeader[],
  ): this {
    if (this.shouldKeepAlive && this.req.httpVersionMinor === 1 && this.req.httpVersionMajor === 1) this.removeHeader("connection");
    const headers = typeof second === "object" ? second : third;
    return super.writeHead(status, headers === undefined || Array.isArray(headers) ? headers : canonicalHeaders(headers));
  }
}
