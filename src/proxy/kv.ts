/** The proxy's KV service. Serializable reads are cached, and everything else is forwarded. */
import * as api from "../api/index.ts";
import { EMPTY_BYTES, keyStringOf } from "../base/bytes/bytes.ts";
import { EtcdError, GrpcCode } from "../base/errors.ts";
import { LIMITS_FOLDER } from "../layouts/prefix-limit.ts";
import type { Services } from "../server/index.ts";
import type { Namespace } from "./namespace.ts";
import type { RangeCache } from "./range-cache.ts";
import type { Reads } from "./reads.ts";
import type { Upstream } from "./upstream.ts";

const LIMIT_IN_NAMESPACE = `holdfast: a proxy with --namespace cannot set a limit; set it on a member, with the whole prefix. When you copy keys, leave out those under ${LIMITS_FOLDER}`;

export interface KvParts {
  readonly upstream: Upstream;
  readonly namespace: Namespace;
  readonly cache: RangeCache;
  readonly reads: Reads;
}

export function createKvProxy({ upstream, namespace, cache, reads }: KvParts): Services["kv"] {
  /** Invalidates the keys even if the write fails, since it may still have been applied. */
  const writing = async <Response extends { readonly header: api.ResponseHeader | undefined }>(
    keys: readonly Keys[],
    write: () => Promise<Response>,
  ): Promise<Response> => {
    let revision = 0;
    try {
      const response = await write();
      revision = response.header?.revision ?? 0;
      reads.saw(response.header);
      return response;
    } finally {
      for (const one of keys) cache.invalidate(one, revision);
    }
  };
  return {
    async range(request, context) {
      const inside = namespace.request(request);
      const cached = request.serializable ? cache.get(inside, context.token) : undefined;
      if (cached !== undefined) return cached;
      const reading = request.serializable ? cache.begin(inside) : undefined;
      let response: api.RangeResponse | undefined;
      try {
        response = namespace.rangeResponse(await reads.range(inside, context));
        return response;
      } finally {
        if (reading !== undefined) cache.end(reading, context.token, response);
      }
    },
    async *rangeStream(request, context) {
      for await (const part of upstream.stream(api.KvService.rangeStream, namespace.request(request), context)) {
        if (part.rangeResponse !== undefined) namespace.rangeResponse(part.rangeResponse);
        yield part;
      }
    },
    async put(request, context) {
      if (!namespace.empty) rejectLimit(request);
      const inside = namespace.request(request);
      const write = (): Promise<api.PutResponse> => upstream.call(api.KvService.put, inside, context, "write");
      return namespace.putResponse(await writing([{ key: inside.key, rangeEnd: EMPTY_BYTES }], write));
    },
    async deleteRange(request, context) {
      const inside = namespace.request(request);
      const write = (): Promise<api.DeleteRangeResponse> => upstream.call(api.KvService.deleteRange, inside, context, "write");
      return namespace.deleteResponse(await writing([inside], write));
    },
    async txn(request, context) {
      if (!namespace.empty) for (const { requestPut } of request.success) rejectLimit(requestPut);
      const inside = namespace.txn(request);
      const keys = [...writtenBy(inside)];
      const write = (): Promise<api.TxnResponse> => upstream.call(api.KvService.txn, inside, context, keys.length === 0 ? "read" : "write");
      return namespace.txnResponse(await writing(keys, write));
    },
    async compact(request, context) {
      try {
        return await upstream.call(api.KvService.compact, request, context, "write");
      } finally {
        cache.clear();
      }
    },
  };
}

/** Translating the key instead would let a client raise the limit of its own namespace. */
function rejectLimit(put: api.PutRequest | undefined): void {
  if (put !== undefined && keyStringOf(put.key).startsWith(LIMITS_FOLDER))
    throw new EtcdError("invalid-use", GrpcCode.InvalidArgument, LIMIT_IN_NAMESPACE);
}

type Keys = Pick<api.DeleteRangeRequest, "key" | "rangeEnd">;

/** Yields the keys and ranges that either branch may modify. */
function* writtenBy({ success, failure }: api.TxnRequest): Generator<Keys> {
  for (const { requestPut, requestDeleteRange, requestTxn } of [...success, ...failure]) {
    if (requestPut !== undefined) yield { key: requestPut.key, rangeEnd: EMPTY_BYTES };
    if (requestDeleteRange !== undefined) yield requestDeleteRange;
    if (requestTxn !== undefined) yield* writtenBy(requestTxn);
  }
}
