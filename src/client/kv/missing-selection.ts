/** Detects a forgotten `prefix` option, with which a call would silently select nothing. */
import * as api from "../../api/index.ts";
import { equalBytes } from "../../base/bytes/bytes.ts";
import type { CallOptions } from "../deadline.ts";
import { InvalidUseError } from "../errors.ts";
import type { Caller } from "../transports/retrying-caller.ts";
import type { Coding, KeySelection } from "../values/coding.ts";

type Selection = KeySelection<unknown> | undefined;

/** `prefix: false` counts, because it says that one key is intended. */
function hasSelection(options: Selection): boolean {
  return options?.prefix !== undefined || options?.end !== undefined || options?.fromKey !== undefined;
}

function missingSelection(call: string, key: unknown): InvalidUseError {
  const remedy = "pass { prefix: true } for the keys that begin with it, or { prefix: false } for that one key";
  return new InvalidUseError(`${call} would select only the key${typeof key === "string" ? ` ${JSON.stringify(key)}` : ""}; ${remedy}`);
}

export function requireSelection(call: string, key: unknown, options: Selection): void {
  if (!hasSelection(options)) throw missingSelection(call, key);
}

/** A key that ends with a slash is often a prefix, but so ends one base64 token in 64. */
export function mayBeFolder(key: unknown, options: Selection): key is string {
  return typeof key === "string" && key.endsWith("/") && !hasSelection(options);
}

/** Rejects if `key` is absent and has keys below it. That takes one read. */
export async function rejectFolder<V, K>(
  call: string,
  coding: Coding<V, K>,
  caller: Caller,
  key: string,
  options: CallOptions | undefined,
): Promise<void> {
  const range = coding.range(key, { prefix: true });
  const request = api.RangeRequest.create({ ...range, limit: 1, keysOnly: true });
  try {
    const [first] = (await caller.unary(api.KvService.range, request, options, "read")).kvs;
    if (first !== undefined && !equalBytes(first.key, range.key)) throw missingSelection(call, key);
  } catch (error) {
    // The user may have a permission for this key alone, or only for writing.
    if (!api.isRpcError(error, "permission-denied")) throw error;
  }
}
