/**
 * Notes the writes that an `stm` function makes through its client instead of its transaction. If
 * one of them changes a key that the commit compares, every attempt would have a conflict and
 * repeat it. So after such a conflict, the next attempt may not send a write to that key. Browsers
 * cannot see such writes, because they have no `AsyncLocalStorage`.
 */
import type { DeleteRangeRequest, PutRequest, TxnRequest, TxnResponse } from "../../api/index.ts";
import { EMPTY_BYTES, equalBytes } from "../../base/bytes/bytes.ts";
import { builtin } from "../../base/system/builtin.ts";
import type { Caller, Interceptor } from "../transports/retrying-caller.ts";
import type { KeyRange } from "../values/coding.ts";

const WRITES_MAX = 10_000;

export interface OutsideWrite extends KeyRange {
  readonly revision: number;
}

/** The write that has caused the previous attempt's conflict. */
export interface Culprit {
  readonly key: Uint8Array;
  /** For a repetition. */
  readonly error: Error;
}

interface Run {
  readonly culprit: Culprit | undefined;
  readonly caller: Caller;
  readonly writes: OutsideWrite[];
  /** Timers and connections inherit the context, and can outlive the function. */
  isOver: boolean;
}

interface Context {
  run<Result>(run: Run | undefined, body: () => Result): Result;
  getStore(): Run | undefined;
}

const hooks = builtin<{ readonly AsyncLocalStorage: new () => Context }>("node:async_hooks");
const context = hooks && new hooks.AsyncLocalStorage();

/** Calls `fn`, and adds the keys that it writes through `caller` to `writes`. */
export async function noteWrites<Result>(
  caller: Caller,
  writes: OutsideWrite[],
  culprit: Culprit | undefined,
  fn: () => Result | Promise<Result>,
): Promise<Result> {
  if (context === undefined) return fn();
  caller.interceptor = intercept;
  const run: Run = { caller, writes, culprit, isOver: false };
  try {
    return await context.run(run, fn);
  } finally {
    run.isOver = true;
  }
}

/** For work that an `stm` function may start, but that is not its own. */
export function outsideStm<Result>(work: () => Result): Result {
  return context === undefined ? work() : context.run(undefined, work);
}

const intercept: Interceptor = (caller, method, request, send) => {
  const run = context?.getStore();
  if (run === undefined || run.isOver) return send();
  // An embedded member would pass the context on to the callbacks of watches.
  if (run.caller !== caller || !["Put", "DeleteRange", "Txn"].includes(method.name)) return outsideStm(send);
  const { culprit } = run;
  const keysIn = (response?: object): KeyRange[] =>
    method.name === "Txn" ? writesOf(request as TxnRequest, response as TxnResponse | undefined) : [keysOf(request as PutRequest)];
  if (culprit !== undefined && keysIn().some(({ key }) => equalBytes(key, culprit.key))) return Promise.reject(culprit.error);
  return outsideStm(send).then((response) => {
    const revision = (response as TxnResponse).header?.revision ?? 0;
    if (run.writes.length < WRITES_MAX) run.writes.push(...keysIn(response).map((keys) => ({ ...keys, revision })));
    return response;
  });
};

function keysOf(request: PutRequest | DeleteRangeRequest): KeyRange {
  return { key: request.key, rangeEnd: "rangeEnd" in request ? request.rangeEnd : EMPTY_BYTES };
}

/** Those of the branches that ran, or without a response, of all. */
function writesOf({ success, failure }: TxnRequest, response: TxnResponse | undefined): KeyRange[] {
  const ops = response === undefined ? [...success, ...failure] : response.succeeded ? success : failure;
  return ops.flatMap(({ requestPut, requestDeleteRange, requestTxn }, at) => {
    const write = requestPut ?? requestDeleteRange;
    return write ? [keysOf(write)] : requestTxn ? writesOf(requestTxn, response?.responses[at]?.responseTxn) : [];
  });
}
