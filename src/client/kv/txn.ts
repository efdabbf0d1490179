/**
 * Transactions: a set of comparisons selects one of two lists of operations, all applied atomically
 * at one revision. Nothing is sent until `commit`. A builder is not a promise, so awaiting one by
 * mistake does nothing.
 *
 * `compare` and `op` check their options when they are called. A mistake then throws at its own
 * line, and cannot fail a commit that a recipe shares between callers.
 */

import * as api from "../../api/index.ts";
import { equalBytes, utf8Text } from "../../base/bytes/bytes.ts";
import type { CallOptions } from "../deadline.ts";
import { BadAnswerError, InvalidUseError } from "../errors.ts";
import { type LeaseInput, leaseId } from "../ids.ts";
import { checkOneLease, type TtlWriter, ttlsIn, withLeases } from "../leases/time-to-live.ts";
import { CALL_OPTIONS, checkValue, choice } from "../option-names.ts";
import type { Caller } from "../transports/retrying-caller.ts";
import type { CodecOption } from "../values/codec.ts";
import type { Coding, KeyInput, KeySelection, KeyValue, ValueInput } from "../values/coding.ts";
import { KV_OPTIONS, TXN_OPTIONS } from "./call-options.ts";
import { duplicateKeyOf } from "./duplicate-key.ts";
import { mayBeFolder, rejectFolder, requireSelection } from "./missing-selection.ts";
import {
  type DeleteOptions,
  deleteRequest,
  type GetOptions,
  getRequest,
  type PutOptions,
  putRequest,
  type RangeOptions,
  rangeRequest,
  touchRequest,
} from "./requests.ts";
import {
  type DeleteResult,
  deleteResult,
  headerOf,
  type PutResult,
  putResult,
  type RangeResult,
  type ResponseHeader,
  rangeResult,
} from "./results.ts";
import { type Veto, vetoesIn, withVetoes } from "./txn-veto.ts";

export type Relation = "=" | "!=" | ">" | "<";
const RELATIONS = choice(["=", "!=", ">", "<"]);
type Target = "version" | "createRevision" | "modRevision" | "value" | "lease";

/** A transaction condition. On a range, it must hold for every key. See {@link compare}. */
export interface Compare<V = unknown, K = unknown> {
  readonly target: Target;
  readonly key: KeyInput<K>;
  readonly relation: Relation;
  readonly to: number | bigint | ValueInput<V>;
  readonly selection: KeySelection<K> | undefined;
}

/**
 * Every client accepts strings and bytes as keys, and bytes as values. Other types need a matching
 * codec.
 */
type OwnValue<V> = V extends Uint8Array ? never : V;
type OwnKey<K> = K extends string | Uint8Array ? never : K;

/** Builds transaction conditions. */
export const compare = {
  /** True if the key does not exist or, with a selection, if no selected key exists. */
  absent: <K>(key: KeyInput<K>, selection?: KeySelection<K>): Compare<never, OwnKey<K>> =>
    condition<never, K>("createRevision", key, "=", 0, selection),
  exists: <K>(key: KeyInput<K>): Compare<never, OwnKey<K>> => condition<never, K>("createRevision", key, "!=", 0, undefined),
  /** A missing key has version 0. */
  version: <K>(key: KeyInput<K>, relation: Relation, to: number, selection?: KeySelection<K>): Compare<never, OwnKey<K>> =>
    condition<never, K>("version", key, relation, to, selection),
  /** A missing key has create revision 0. */
  createRevision: <K>(key: KeyInput<K>, relation: Relation, to: number, selection?: KeySelection<K>): Compare<never, OwnKey<K>> =>
    condition<never, K>("createRevision", key, relation, to, selection),
  /** A missing key has mod revision 0. */
  modRevision: <K>(key: KeyInput<K>, relation: Relation, to: number, selection?: KeySelection<K>): Compare<never, OwnKey<K>> =>
    condition<never, K>("modRevision", key, relation, to, selection),
  /** Always false for a missing key, whatever the relation. */
  value: compareValue,
  /** A missing key, or a key without a lease, has lease 0n. */
  lease: <K>(key: KeyInput<K>, relation: Relation, to: LeaseInput, selection?: KeySelection<K>): Compare<never, OwnKey<K>> =>
    condition<never, K>("lease", key, relation, typeof to === "number" ? to : leaseId(to), selection),
} as const;

function compareValue<T, K, Given extends ValueInput<T>>(
  key: KeyInput<K>,
  relation: Relation,
  to: Given,
  options: KeySelection<K> & CodecOption<T>,
): Compare<never, OwnKey<K>>;
function compareValue<V, K>(key: KeyInput<K>, relation: Relation, to: V, selection?: KeySelection<K>): Compare<OwnValue<V>, OwnKey<K>>;
function compareValue(key: unknown, relation: Relation, to: unknown, selection?: KeySelection<unknown>): Compare {
  return condition("value", key, relation, to, selection);
}

function condition<V, K>(
  target: Target,
  key: KeyInput<K>,
  relation: Relation,
  to: number | bigint | ValueInput<V>,
  selection: KeySelection<K> | undefined,
): Compare<V, OwnKey<K>> {
  checkValue("the operator of a comparison", relation, RELATIONS);
  TXN_OPTIONS.compare.check("compare", selection);
  return { target, key, relation, to, selection } as Compare<V, OwnKey<K>>;
}

export interface GetOp<K = unknown> {
  readonly op: "get";
  readonly key: KeyInput<K>;
  readonly options: Omit<GetOptions, keyof CallOptions> | undefined;
}
export interface RangeOp<K = unknown> {
  readonly op: "range";
  readonly key: KeyInput<K>;
  readonly options: Omit<RangeOptions<K>, keyof CallOptions>;
}
export interface PutOp<V = unknown, K = unknown> {
  readonly op: "put";
  readonly key: KeyInput<K>;
  readonly value: ValueInput<V>;
  readonly options: Omit<PutOptions, keyof CallOptions> | undefined;
  /**
   * In a nested transaction: it is left out if the request would have too many operations.
   * @internal
   */
  readonly isOptional?: true;
  /**
   * It keeps the key's value and lease.
   * @internal
   */
  readonly isTouch?: true;
}
export interface DeleteOp<K = unknown> {
  readonly op: "delete";
  readonly key: KeyInput<K>;
  readonly options: Omit<DeleteOptions<K>, keyof CallOptions> | undefined;
}
/**
 * A nested transaction. Its lists hold operations. {@link op} enforces that, since this type cannot
 * refer to itself.
 */
export interface TxnOp<S extends readonly unknown[] = readonly unknown[], F extends readonly unknown[] = readonly unknown[]> {
  readonly op: "txn";
  readonly if: readonly Compare[];
  readonly do: S;
  readonly else: F;
  /**
   * The client of the queue that made the operation. The keys are in that client's namespace.
   * @internal
   */
  readonly origin?: { readonly coding: Coding<unknown, unknown>; readonly caller: Caller };
  /**
   * Its `else` branch enforces this: see txn-veto.ts.
   * @internal
   */
  readonly veto?: Veto | undefined;
}
export type Op<V = unknown, K = unknown> = GetOp<K> | RangeOp<K> | PutOp<V, K> | DeleteOp<K> | TxnOp;

/** An operation with its own codec. It fits into the transactions of any client. */
export interface Coded<T> {
  readonly options: CodecOption<T>;
}

/** The overloads with this type come first, so that options of type `any` imply no codec. */
interface NoCodec {
  readonly codec: undefined;
}

function getOp<K>(key: KeyInput<K>, options: GetOp["options"] & NoCodec): GetOp<OwnKey<K>>;
function getOp<T, K>(key: KeyInput<K>, options: GetOp["options"] & CodecOption<T>): GetOp<OwnKey<K>> & Coded<T>;
function getOp<K>(key: KeyInput<K>, options?: GetOp["options"]): GetOp<OwnKey<K>>;
function getOp(key: unknown, options?: GetOp["options"]): GetOp {
  TXN_OPTIONS.get.check("op.get", options);
  return { op: "get", key, options };
}

function rangeOp<K>(key: KeyInput<K>, options: RangeOp<K>["options"] & NoCodec): RangeOp<OwnKey<K>>;
function rangeOp<T, K>(key: KeyInput<K>, options: RangeOp<K>["options"] & CodecOption<T>): RangeOp<OwnKey<K>> & Coded<T>;
function rangeOp<K>(key: KeyInput<K>, options?: RangeOp<K>["options"]): RangeOp<OwnKey<K>>;
function rangeOp(key: unknown, options: RangeOp["options"] = {}): RangeOp {
  TXN_OPTIONS.range.check("op.range", options);
  KV_OPTIONS.sort.check("sort", options.sort);
  if (mayBeFolder(key, options)) requireSelection("op.range", key, options);
  return { op: "range", key, options };
}

function putOp<V, K>(key: KeyInput<K>, value: V, options: PutOp["options"] & NoCodec): PutOp<OwnValue<V>, OwnKey<K>>;
// `Given` keeps the value from widening the type that is inferred from the codec.
function putOp<T, K, Given extends ValueInput<T>>(
  key: KeyInput<K>,
  value: Given,
  options: PutOp["options"] & CodecOption<T>,
): PutOp<never, OwnKey<K>> & Coded<T>;
function putOp<V, K>(key: KeyInput<K>, value: V, options?: PutOp["options"]): PutOp<OwnValue<V>, OwnKey<K>>;
function putOp(key: unknown, value: unknown, options?: PutOp["options"]): PutOp {
  TXN_OPTIONS.put.check("op.put", options);
  checkOneLease(options);
  return { op: "put", key, value, options };
}

function deleteOp<K>(key: KeyInput<K>, options: DeleteOp<K>["options"] & NoCodec): DeleteOp<OwnKey<K>>;
function deleteOp<T, K>(key: KeyInput<K>, options: DeleteOp<K>["options"] & CodecOption<T>): DeleteOp<OwnKey<K>> & Coded<T>;
function deleteOp<K>(key: KeyInput<K>, options?: DeleteOp<K>["options"]): DeleteOp<OwnKey<K>>;
function deleteOp(key: unknown, options?: DeleteOp["options"]): DeleteOp {
  TXN_OPTIONS.delete.check("op.delete", options);
  return { op: "delete", key, options };
}

/** Builds transaction operations. The `codec` option replaces the client's value codec. */
export const op = {
  get: getOp,
  range: rangeOp,
  put: putOp,
  delete: deleteOp,
  /** A nested transaction. Its conditions also see the state before the outermost transaction. */
  txn: <const S extends readonly Op[] = [], const F extends readonly Op[] = []>(inner: {
    readonly if?: readonly Compare[];
    readonly do?: S;
    readonly else?: F;
  }): TxnOp<S, F> => {
    TXN_OPTIONS.txn.check("op.txn", inner);
    return { op: "txn", if: inner.if ?? [], do: (inner.do ?? []) as unknown as S, else: (inner.else ?? []) as unknown as F };
  },
} as const;

/** The result type of an operation. */
export type OpResult<O, V, K> = O extends { readonly op: "get" }
  ? KeyValue<V, K> | undefined
  : O extends { readonly op: "range" }
    ? RangeResult<V, K>
    : O extends { readonly op: "put" }
      ? PutResult<V, K>
      : O extends { readonly op: "delete" }
        ? DeleteResult<V, K>
        : O extends {
              readonly op: "txn";
              readonly do: infer S extends readonly unknown[];
              readonly else: infer F extends readonly unknown[];
            }
          ? TxnResult<S, F, V, K>
          : never;
export type OpResults<List extends readonly unknown[], V, K> = { readonly [I in keyof List]: OpResult<List[I], V, K> };

/** Which branch ran, and the results of its operations in order. */
export type TxnResult<S extends readonly unknown[], F extends readonly unknown[], V = string, K = string> = {
  /** The store's revision after the transaction; 0 for a nested transaction. */
  readonly revision: number;
  readonly header: ResponseHeader;
} & (
  | { readonly succeeded: true; readonly results: OpResults<S, V, K> }
  | { readonly succeeded: false; readonly results: OpResults<F, V, K> }
);

/** The operations with their own codec, at any depth. An operation of type `any` has none. */
type CodedIn<O> = unknown extends O
  ? never
  : O extends TxnOp<infer S, infer F>
    ? CodedIn<S[number] | F[number]>
    : Extract<O, Coded<unknown>>;
type MixedResult<O, V, K> =
  O extends TxnOp<infer S, infer F> ? MixedTxnResult<S, F, V, K> : OpResult<O, O extends Coded<infer T> ? T : V, K>;

/**
 * A {@link TxnResult} in which some values have the type of their operation's codec. It is a
 * separate type, because code that is generic in its operations relies on every value being a `V`.
 */
export type MixedTxnResult<S extends readonly unknown[], F extends readonly unknown[], V = string, K = string> = Pick<
  TxnResult<[], []>,
  "revision" | "header"
> &
  (
    | { readonly succeeded: true; readonly results: { readonly [I in keyof S]: MixedResult<S[I], V, K> } }
    | { readonly succeeded: false; readonly results: { readonly [I in keyof F]: MixedResult<F[I], V, K> } }
  );

/**
 * Builds a transaction: see `client.txn()`. Each method returns a new builder, so partial
 * transactions can be reused.
 */
export class TxnBuilder<V, K, S extends readonly Op<V, K>[] = [], F extends readonly Op<V, K>[] = []> {
  readonly #run: TxnRunner<V, K>;
  readonly #if: readonly Compare<V, K>[];
  readonly #do: S;
  readonly #else: F;

  /** @internal */
  constructor(run: TxnRunner<V, K>, conditions: readonly Compare<V, K>[], success: S, failure: F) {
    this.#run = run;
    this.#if = conditions;
    this.#do = success;
    this.#else = failure;
  }

  /** Adds conditions, all of which must hold. Without any, the transaction always succeeds. */
  if(...conditions: readonly Compare<V, K>[]): TxnBuilder<V, K, S, F> {
    return new TxnBuilder(this.#run, [...this.#if, ...conditions], this.#do, this.#else);
  }

  /** Adds operations to run if the conditions hold. */
  do<const More extends readonly Op<V, K>[]>(...ops: More): TxnBuilder<V, K, [...S, ...More], F> {
    return new TxnBuilder<V, K, [...S, ...More], F>(this.#run, this.#if, [...this.#do, ...ops], this.#else);
  }

  /** Adds operations to run if they do not. */
  else<const More extends readonly Op<V, K>[]>(...ops: More): TxnBuilder<V, K, S, [...F, ...More]> {
    return new TxnBuilder<V, K, S, [...F, ...More]>(this.#run, this.#if, this.#do, [...this.#else, ...ops]);
  }

  /** Sends a transaction in which an operation has its own codec. */
  commit(
    this: [CodedIn<S[number] | F[number]>] extends [never] ? never : unknown,
    options?: CallOptions,
  ): Promise<MixedTxnResult<S, F, V, K>>;
  /**
   * Sends the transaction. A read-only transaction is retried like a read. Any other is retried
   * only if it certainly had no effect, or with `retry: "always"`.
   */
  commit(options?: CallOptions): Promise<TxnResult<S, F, V, K>>;
  async commit(options?: CallOptions): Promise<unknown> {
    CALL_OPTIONS.check("commit", options);
    return await this.#run(this.#if, this.#do, this.#else, options);
  }
}

export type AnyTxnResult<V, K> = TxnResult<readonly Op<V, K>[], readonly Op<V, K>[], V, K>;
export type TxnRunner<V, K> = (
  conditions: readonly Compare<V, K>[],
  success: readonly Op<V, K>[],
  failure: readonly Op<V, K>[],
  options: CallOptions | undefined,
) => Promise<AnyTxnResult<V, K>>;

/** Returns the function that runs a client's transactions. */
export function txnRunner<V, K>(coding: Coding<V, K>, caller: Caller, ttlWriter: TtlWriter): TxnRunner<V, K> {
  const send: TxnRunner<V, K> = async (conditions, success, failure, options) => {
    const request = txnRequest(coding, caller, conditions, success, failure);
    const kind = success.every(reads) && failure.every(reads) ? "read" : "write";
    try {
      return txnResult(coding, await caller.unary(api.KvService.txn, request, options, kind), success, failure);
    } catch (error) {
      const duplicate = api.isRpcError(error, "duplicate-key") ? duplicateKeyOf(request) : undefined;
      if (duplicate !== undefined)
        throw Object.assign(api.rpcError("duplicate-key"), { message: `${(error as Error).message}: ${coding.nameOf(duplicate)}` });
      // A veto needs more operations than the optional ones, so it is left out first.
      if (!api.isRpcError(error, "too-many-ops") || vetoesIn(success).length + vetoesIn(failure).length > 0) throw error;
      const dropped: Op[] = [];
      const shorter = [required(success, dropped), required(failure, dropped)] as const;
      if (dropped.length === 0) throw error;
      return send(conditions, ...shorter, options);
    }
  };
  const run = withVetoes(send);
  const runWithTtls: TxnRunner<V, K> = (conditions, success, failure, options) => {
    const ttls = ttlsIn(failure, ttlsIn(success, []));
    if (ttls.length === 0) return run(conditions, success, failure, options);
    return ttlWriter.write(
      ttls.map(({ key, ttl }) => ({ key: coding.key(key as KeyInput<K>), ttl })),
      options,
      (leaseFor, call) => run(conditions, withLeases(success, leaseFor), withLeases(failure, leaseFor), call),
    );
  };
  return (conditions, success, failure, options) => {
    const doubtful = folderDeletesIn(failure, coding, folderDeletesIn(success, coding, []));
    if (doubtful.length === 0) return runWithTtls(conditions, success, failure, options);
    // Before the commit, because a rejected transaction must have no effect.
    const checks = doubtful.map(([own, key]) => rejectFolder("op.delete", own, caller, key, options));
    return Promise.all(checks).then(() => runWithTtls(conditions, success, failure, options));
  };
}

/** Appends the keys of the deletes that may lack a `prefix` option to `found`. */
function folderDeletesIn<V, K>(ops: readonly Op<V, K>[], coding: Coding<V, K>, found: [Coding<V, K>, string][]): [Coding<V, K>, string][] {
  for (const one of ops) {
    if (one.op === "delete" && mayBeFolder(one.key, one.options)) found.push([coding, one.key]);
    if (one.op !== "txn") continue;
    folderDeletesIn(one.do as Op<V, K>[], codingOf(one, coding), found);
    folderDeletesIn(one.else as Op<V, K>[], codingOf(one, coding), found);
  }
  return found;
}

/** Moves the optional operations to `dropped`. */
function required<O extends Op>(ops: readonly O[], dropped: Op[]): O[] {
  return ops.flatMap((one) => {
    if (one.op === "txn") return { ...one, do: required(one.do as Op[], dropped), else: required(one.else as Op[], dropped) };
    if ((one as PutOp).isOptional !== true) return one;
    dropped.push(one);
    return [];
  });
}

function reads(operation: Op): boolean {
  if (operation.op === "txn") return (operation.do as Op[]).every(reads) && (operation.else as Op[]).every(reads);
  return operation.op === "get" || operation.op === "range";
}

export function txnRequest<V, K>(
  coding: Coding<V, K>,
  caller: Caller,
  conditions: readonly Compare<V, K>[],
  success: readonly Op<V, K>[],
  failure: readonly Op<V, K>[],
): api.TxnRequest {
  return {
    compare: conditions.map((one) => compareMessage(coding, one)),
    success: success.map((one) => opMessage(coding, caller, one)),
    failure: failure.map((one) => opMessage(coding, caller, one)),
  };
}

const RESULTS: Readonly<Record<Relation, number>> = {
  "=": api.CompareResult.EQUAL,
  "!=": api.CompareResult.NOT_EQUAL,
  ">": api.CompareResult.GREATER,
  "<": api.CompareResult.LESS,
};
const TARGETS: Readonly<Record<Target, number>> = {
  version: api.CompareTarget.VERSION,
  createRevision: api.CompareTarget.CREATE,
  modRevision: api.CompareTarget.MOD,
  value: api.CompareTarget.VALUE,
  lease: api.CompareTarget.LEASE,
};

function compareMessage<V, K>(coding: Coding<V, K>, { target, key, relation, to, selection }: Compare<V, K>): api.Compare {
  const range = coding.range(key, selection);
  // Spreads and computed names would make this function ten times as slow.
  return {
    result: RESULTS[relation],
    target: TARGETS[target],
    key: range.key,
    version: target === "version" ? (to as number) : undefined,
    createRevision: target === "createRevision" ? (to as number) : undefined,
    modRevision: target === "modRevision" ? (to as number) : undefined,
    value: target === "value" ? coding.forOperation(selection).value(to as ValueInput<V>) : undefined,
    lease: target === "lease" ? (to as bigint) : undefined,
    rangeEnd: range.rangeEnd,
  };
}

function codingOf<V, K>(operation: Op<V, K>, standard: Coding<V, K>): Coding<V, K> {
  return operation.op === "txn" ? ((operation.origin?.coding as Coding<V, K>) ?? standard) : standard.forOperation(operation.options);
}

/** Another connection may lead to another cluster, where the queue's namespace means nothing. */
function checkOrigin({ origin }: TxnOp, namespace: Uint8Array, caller: Caller): void {
  if (origin === undefined || origin.caller === caller || equalBytes(origin.coding.prefix, namespace)) return;
  const [actual, own] = [namespace, origin.coding.prefix].map((prefix) => JSON.stringify(utf8Text(prefix)));
  const finding = `addOp of a queue in the namespace ${own} was used on another connection, in the namespace ${actual}`;
  throw new InvalidUseError(`${finding}; derive the clients of the queue and of the transaction from one client`);
}

function opMessage<V, K>(standard: Coding<V, K>, caller: Caller, operation: Op<V, K>): api.RequestOp {
  const coding = codingOf(operation, standard);
  const message: api.RequestOp = { requestRange: undefined, requestPut: undefined, requestDeleteRange: undefined, requestTxn: undefined };
  switch (operation.op) {
    case "get":
      message.requestRange = getRequest(coding, operation.key, operation.options);
      return message;
    case "range":
      message.requestRange = rangeRequest(coding, operation.key, operation.options);
      return message;
    case "put":
      message.requestPut = operation.isTouch
        ? touchRequest(coding, operation.key, undefined)
        : putRequest(coding, operation.key, operation.value, operation.options);
      return message;
    case "delete":
      message.requestDeleteRange = deleteRequest(coding, operation.key, operation.options);
      return message;
    case "txn":
      checkOrigin(operation, standard.prefix, caller);
      message.requestTxn = txnRequest(
        coding,
        caller,
        operation.if as Compare<V, K>[],
        operation.do as Op<V, K>[],
        operation.else as Op<V, K>[],
      );
      return message;
    default:
      return operation satisfies never;
  }
}

function txnResult<V, K>(
  coding: Coding<V, K>,
  response: api.TxnResponse,
  success: readonly Op<V, K>[],
  failure: readonly Op<V, K>[],
): AnyTxnResult<V, K> {
  const ran = response.succeeded ? success : failure;
  if (response.responses.length !== ran.length)
    throw new BadAnswerError("the number of results in the transaction response does not match the number of operations");
  const header = headerOf(response);
  return {
    succeeded: response.succeeded,
    results: response.responses.map((one, i) => opResult(coding, one, ran[i] as Op<V, K>)),
    revision: header.revision,
    header,
  };
}

function opResult<V, K>(standard: Coding<V, K>, response: api.ResponseOp, operation: Op<V, K>): OpResult<Op<V, K>, V, K> {
  const coding = codingOf(operation, standard);
  const { responseRange, responsePut, responseDeleteRange, responseTxn } = response;
  switch (operation.op) {
    case "get":
      if (responseRange !== undefined) return coding.pairOrNone(responseRange.kvs[0]);
      break;
    case "range":
      if (responseRange !== undefined) return rangeResult(coding, responseRange);
      break;
    case "put":
      if (responsePut !== undefined) return putResult(coding, responsePut);
      break;
    case "delete":
      if (responseDeleteRange !== undefined) return deleteResult(coding, responseDeleteRange);
      break;
    case "txn":
      if (responseTxn !== undefined) {
        const inner: unknown = txnResult(coding, responseTxn, operation.do as Op<V, K>[], operation.else as Op<V, K>[]);
        return inner as OpResult<Op<V, K>, V, K>;
      }
      break;
    default:
      return operation satisfies never;
  }
  throw new BadAnswerError(`the transaction response has no result for a ${operation.op} operation`);
}
