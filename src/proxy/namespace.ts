/** `--namespace`: adds a prefix to the keys in requests and strips it from responses. */
import * as api from "../api/index.ts";
import { concatBytes, EMPTY_BYTES } from "../base/bytes/bytes.ts";
import { prefixEnd } from "../client/values/coding.ts";

/** A key range with the prefix applied. */
export interface UpstreamRange {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  /** Strips the prefix from a key in this range. */
  shown(key: Uint8Array): Uint8Array;
}

const same = (key: Uint8Array): Uint8Array => key;

export class Namespace {
  readonly #prefix: Uint8Array;
  readonly #end: Uint8Array;

  constructor(prefix: Uint8Array) {
    this.#prefix = prefix;
    this.#end = prefix.length === 0 ? EMPTY_BYTES : prefixEnd(prefix);
  }

  /** True if no namespace is configured, so keys pass through unchanged. */
  get empty(): boolean {
    return this.#prefix.length === 0;
  }

  range(key: Uint8Array, rangeEnd: Uint8Array): UpstreamRange {
    if (this.empty) return { key, rangeEnd, shown: same };
    return { key: this.#addPrefix(key), rangeEnd: this.#endOf(rangeEnd), shown: this.shown };
  }

  /** Strips the prefix. Returns undefined if the key is outside the namespace. */
  keyIn(key: Uint8Array): Uint8Array | undefined {
    const prefix = this.#prefix;
    return key.length >= prefix.length && prefix.every((byte, at) => key[at] === byte) ? this.shown(key) : undefined;
  }

  readonly shown = (key: Uint8Array): Uint8Array => (this.empty ? key : key.subarray(this.#prefix.length));

  /** @throws RpcError key-not-provided for an empty key, which would address the prefix itself */
  request<Request extends { readonly key: Uint8Array; readonly rangeEnd?: Uint8Array }>(request: Request): Request {
    if (this.empty) return request;
    if (request.key.length === 0) throw api.rpcError("key-not-provided");
    const { key, rangeEnd } = request;
    return { ...request, key: this.#addPrefix(key), ...(rangeEnd === undefined ? {} : { rangeEnd: this.#endOf(rangeEnd) }) };
  }

  txn(request: api.TxnRequest): api.TxnRequest {
    if (this.empty) return request;
    const operation = (one: api.RequestOp): api.RequestOp => ({
      requestRange: one.requestRange === undefined ? undefined : this.request(one.requestRange),
      requestPut: one.requestPut === undefined ? undefined : this.request(one.requestPut),
      requestDeleteRange: one.requestDeleteRange === undefined ? undefined : this.request(one.requestDeleteRange),
      requestTxn: one.requestTxn === undefined ? undefined : this.txn(one.requestTxn),
    });
    return {
      compare: request.compare.map((one) => ({ ...one, key: this.#addPrefix(one.key), rangeEnd: this.#endOf(one.rangeEnd) })),
      success: request.success.map(operation),
      failure: request.failure.map(operation),
    };
  }

  // The proxy owns these responses, so it strips their keys in place.

  rangeResponse(response: api.RangeResponse): api.RangeResponse {
    this.#stripPrefix(response.kvs);
    return response;
  }

  putResponse(response: api.PutResponse): api.PutResponse {
    if (response.prevKv !== undefined) this.#stripPrefix([response.prevKv]);
    return response;
  }

  deleteResponse(response: api.DeleteRangeResponse): api.DeleteRangeResponse {
    this.#stripPrefix(response.prevKvs);
    return response;
  }

  txnResponse(response: api.TxnResponse): api.TxnResponse {
    if (this.empty) return response;
    for (const { responseRange, responsePut, responseDeleteRange, responseTxn } of response.responses) {
      if (responseRange !== undefined) this.rangeResponse(responseRange);
      if (responsePut !== undefined) this.putResponse(responsePut);
      if (responseDeleteRange !== undefined) this.deleteResponse(responseDeleteRange);
      if (responseTxn !== undefined) this.txnResponse(responseTxn);
    }
    return response;
  }

  #stripPrefix(pairs: readonly api.KeyValue[]): void {
    if (!this.empty) for (const pair of pairs) pair.key = this.shown(pair.key);
  }

  #addPrefix(key: Uint8Array): Uint8Array {
    return concatBytes([this.#prefix, key]);
  }

  /**
   * A single zero byte means "to the end of the key space", which becomes the end of the namespace.
   */
  #endOf(rangeEnd: Uint8Array): Uint8Array {
    if (rangeEnd.length === 0) return rangeEnd;
    return rangeEnd.length === 1 && rangeEnd[0] === 0 ? this.#end : this.#addPrefix(rangeEnd);
  }
}
