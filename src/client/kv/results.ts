/** The result types of KV calls. */

import type * as api from "../../api/index.ts";
import { stringifiable } from "../ids.ts";
import type { Coding, KeyInfo, KeyValue } from "../values/coding.ts";

/** Identifies the responding member and the store's revision. */
export interface ResponseHeader {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly revision: number;
  readonly raftTerm: number;
}

export interface PutResult<V = string, K = string> {
  /** The store's revision after the put. */
  readonly revision: number;
  /** The previous key-value, if it was requested and existed. */
  readonly previous: KeyValue<V, K> | undefined;
  readonly header: ResponseHeader;
}

export interface RangeResult<V = string, K = string> {
  readonly kvs: readonly KeyValue<V, K>[];
  /** The number of keys in the range, ignoring the limit and the revision filters. */
  readonly count: number;
  /** Whether the limit truncated the result. */
  readonly more: boolean;
  /** The store's current revision at the time of the read, even when reading an older revision. */
  readonly revision: number;
  readonly header: ResponseHeader;
}

/** Like {@link RangeResult}, without values. */
export interface KeysResult<K = string> extends Omit<RangeResult<unknown, K>, "kvs"> {
  readonly keys: readonly KeyInfo<K>[];
}

export interface DeleteResult<V = string, K = string> {
  readonly deleted: number;
  /** The deleted key-values in key order, if they were requested. */
  readonly previous: readonly KeyValue<V, K>[];
  readonly revision: number;
  readonly header: ResponseHeader;
}

const NO_HEADER: ResponseHeader = Object.freeze(stringifiable({ clusterId: 0n, memberId: 0n, revision: 0, raftTerm: 0 }));

export function headerOf(message: { header: api.ResponseHeader | undefined }): ResponseHeader {
  if (message.header === undefined) return NO_HEADER;
  const { clusterId, memberId, revision, raftTerm } = message.header;
  return stringifiable({ clusterId, memberId, revision, raftTerm });
}

export function putResult<V, K>(coding: Coding<V, K>, response: api.PutResponse): PutResult<V, K> {
  const header = headerOf(response);
  return { revision: header.revision, previous: coding.pairOrNone(response.prevKv), header };
}

export function rangeResult<V, K>(coding: Coding<V, K>, response: api.RangeResponse): RangeResult<V, K> {
  const header = headerOf(response);
  return {
    kvs: response.kvs.map((kv) => coding.pair(kv)),
    count: response.count,
    more: response.more,
    revision: header.revision,
    header,
  };
}

export function keysResult<V, K>(coding: Coding<V, K>, response: api.RangeResponse): KeysResult<K> {
  const header = headerOf(response);
  return {
    keys: response.kvs.map(({ key, createRevision, modRevision, version }) => ({
      key: coding.keyOf(key),
      createRevision,
      modRevision,
      version,
    })),
    count: response.count,
    more: response.more,
    revision: header.revision,
    header,
  };
}

export function deleteResult<V, K>(coding: Coding<V, K>, response: api.DeleteRangeResponse): DeleteResult<V, K> {
  const header = headerOf(response);
  return { deleted: response.deleted, previous: response.prevKvs.map((kv) => coding.pair(kv)), revision: header.revision, header };
}
