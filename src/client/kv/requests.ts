/** Builds KV requests from call options. */
import * as api from "../../api/index.ts";
import { EMPTY_BYTES } from "../../base/bytes/bytes.ts";
import type { CallOptions } from "../deadline.ts";
import { InvalidUseError } from "../errors.ts";
import { describeNumber, type LeaseInput, leaseId } from "../ids.ts";
import type { Coding, KeyInput, KeySelection, ValueInput } from "../values/coding.ts";
import { KV_OPTIONS } from "./call-options.ts";

export interface GetOptions extends CallOptions {
  /** The revision to read at. If 0 or absent, the current one. */
  readonly revision?: number | undefined;
  /** Reads the member's local state without a quorum, which is faster but may be stale. */
  readonly serializable?: boolean | undefined;
}

export type SortBy = "key" | "version" | "createRevision" | "modRevision" | "value";

export interface RangeOptions<K = string> extends GetOptions, KeySelection<K> {
  /** The maximum number of key-values to return. If 0 or absent, there is no limit. */
  readonly limit?: number | undefined;
  /** Default: ascending by key. */
  readonly sort?: { readonly by: SortBy; readonly order?: "ascending" | "descending" | undefined } | undefined;
  /** Returns only the count and leaves `kvs` empty. */
  readonly countOnly?: boolean | undefined;
  /** Only keys last modified at or after this revision. */
  readonly minModRevision?: number | undefined;
  /** Only keys last modified at or before this revision. */
  readonly maxModRevision?: number | undefined;
  /** Only keys created at or after this revision. */
  readonly minCreateRevision?: number | undefined;
  /** Only keys created at or before this revision. */
  readonly maxCreateRevision?: number | undefined;
}

export interface PutOptions extends CallOptions {
  /** The lease to attach. If absent, any current lease is detached. */
  readonly lease?: LeaseInput | undefined;
  /**
   * Deletes the key after this time, unless it is written again. Downtime counts, except on etcd.
   * The client attaches a lease, so the cluster's minimum TTL applies (2 s by default).
   */
  readonly ttlSeconds?: number | undefined;
  /** Returns the previous key-value. */
  readonly previous?: boolean | undefined;
  /** Keeps the key's current lease. The key must exist. */
  readonly keepLease?: boolean | undefined;
}

export interface DeleteOptions<K = string> extends CallOptions, KeySelection<K> {
  /** Returns the deleted key-values. */
  readonly previous?: boolean | undefined;
}

const SORT_TARGETS: Readonly<Record<SortBy, number>> = {
  key: api.SortTarget.KEY,
  version: api.SortTarget.VERSION,
  createRevision: api.SortTarget.CREATE,
  modRevision: api.SortTarget.MOD,
  value: api.SortTarget.VALUE,
};

/** Validates a non-negative integer such as a revision or limit. Undefined becomes 0. */
export function counter(value: number | undefined, what: string): number {
  if (value === undefined) return 0;
  if (!Number.isSafeInteger(value) || value < 0) throw new InvalidUseError(`${what} must be a whole number, not ${describeNumber(value)}`);
  return value;
}

export function getRequest<V, K>(coding: Coding<V, K>, key: KeyInput<K>, options: GetOptions | undefined): api.RangeRequest {
  return {
    key: coding.key(key),
    rangeEnd: EMPTY_BYTES,
    limit: 0,
    revision: options === undefined ? 0 : counter(options.revision, "revision"),
    sortOrder: api.SortOrder.NONE,
    sortTarget: api.SortTarget.KEY,
    serializable: options?.serializable === true,
    keysOnly: false,
    countOnly: false,
    minModRevision: 0,
    maxModRevision: 0,
    minCreateRevision: 0,
    maxCreateRevision: 0,
  };
}

export function rangeRequest<V, K>(coding: Coding<V, K>, key: KeyInput<K>, options: RangeOptions<K> = {}): api.RangeRequest {
  const request = coding.range(key, options);
  const { sort } = options;
  KV_OPTIONS.sort.check("sort", sort);
  return {
    key: request.key,
    rangeEnd: request.rangeEnd,
    limit: counter(options.limit, "limit"),
    revision: counter(options.revision, "revision"),
    sortOrder: sort === undefined ? api.SortOrder.NONE : sort.order === "descending" ? api.SortOrder.DESCEND : api.SortOrder.ASCEND,
    sortTarget: SORT_TARGETS[sort?.by ?? "key"],
    serializable: options.serializable === true,
    keysOnly: false,
    countOnly: options.countOnly === true,
    minModRevision: counter(options.minModRevision, "minModRevision"),
    maxModRevision: counter(options.maxModRevision, "maxModRevision"),
    minCreateRevision: counter(options.minCreateRevision, "minCreateRevision"),
    maxCreateRevision: counter(options.maxCreateRevision, "maxCreateRevision"),
  };
}

export function putRequest<V, K>(
  coding: Coding<V, K>,
  key: KeyInput<K>,
  value: ValueInput<V>,
  options: PutOptions | undefined,
): api.PutRequest {
  return {
    key: coding.key(key),
    value: coding.value(value, key),
    lease: leaseId(options?.lease),
    prevKv: options?.previous === true,
    ignoreValue: false,
    ignoreLease: options?.keepLease === true,
  };
}

export function deleteRequest<V, K>(coding: Coding<V, K>, key: KeyInput<K>, options: DeleteOptions<K> | undefined): api.DeleteRangeRequest {
  const { key: first, rangeEnd } = coding.range(key, options);
  return { key: first, rangeEnd, prevKv: options?.previous === true };
}

/**
 * A put that keeps the value and changes only the revision and, optionally, the lease. The key must
 * exist.
 */
export function touchRequest<V, K>(coding: Coding<V, K>, key: KeyInput<K>, lease: LeaseInput | undefined): api.PutRequest {
  return {
    key: coding.key(key),
    value: EMPTY_BYTES,
    lease: leaseId(lease),
    prevKv: false,
    ignoreValue: true,
    ignoreLease: lease === undefined,
  };
}
