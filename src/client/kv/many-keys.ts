/** Reads any number of keys at one revision, in as many read-only transactions as the server needs. */
import * as api from "../../api/index.ts";
import { BadAnswerError, InvalidUseError } from "../errors.ts";
import { describe } from "../ids.ts";
import type { Caller } from "../transports/retrying-caller.ts";
import type { Coding, KeyInput } from "../values/coding.ts";
import { counter, type GetOptions, getRequest } from "./requests.ts";
import { headerOf } from "./results.ts";

/** The default of `--max-txn-ops`. */
const OPS_MAX = 128;
/** A compaction can overtake the revision of the first transaction. */
const RESTARTS_MAX = 3;

/** `convert` receives bytes that the response may share. */
export async function readMany<V, K, Result>(
  coding: Coding<V, K>,
  caller: Caller,
  keys: readonly KeyInput<K>[],
  options: GetOptions | undefined,
  convert: (kv: api.KeyValue | undefined) => Result,
): Promise<Result[]> {
  if (!Array.isArray(keys)) throw new InvalidUseError(`getMany needs an array of keys, not ${describe(keys)}`);
  const requests = keys.map((key) => getRequest(coding, key, options));
  const chosen = counter(options?.revision, "revision");
  let kvs: Result[] = [];
  let [revision, opsMax, restarts] = [chosen, OPS_MAX, 0];
  let serializable = options?.serializable === true;
  while (kvs.length < requests.length) {
    const success = requests.slice(kvs.length, kvs.length + opsMax).map((request) => ({
      requestRange: { ...request, revision, serializable },
      requestPut: undefined,
      requestDeleteRange: undefined,
      requestTxn: undefined,
    }));
    try {
      const response = await caller.unary(api.KvService.txn, { compare: [], success, failure: [] }, options, "read");
      if (response.responses.length !== success.length) throw new BadAnswerError("the response does not have a result for each key");
      revision ||= headerOf(response).revision;
      for (const { responseRange } of response.responses) kvs.push(convert(responseRange?.kvs[0]));
    } catch (error) {
      const isPinned = revision !== chosen;
      if (api.isRpcError(error, "too-many-ops") && success.length > 1) opsMax = success.length >> 1;
      // Another member has responded, and it lags behind the first.
      else if (api.isRpcError(error, "future-revision") && isPinned && serializable) serializable = false;
      else if (api.isRpcError(error, "compacted") && isPinned && restarts++ < RESTARTS_MAX) [kvs, revision] = [[], 0];
      else throw error;
    }
  }
  return kvs;
}
