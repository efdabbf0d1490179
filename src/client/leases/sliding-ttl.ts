/**
 * `touch` with a TTL. A put stores the value again and conflicts with every transaction that has
 * read the key. So a touch writes a little more time than asked for, and later ones write nothing
 * while enough is left. No lease is ever extended, because other keys may share it.
 *
 * Invariant: after a touch, the key lives for at least the TTL, and for at most two hundredths of it
 * plus two seconds longer.
 */
import * as api from "../../api/index.ts";
import type { CallOptions } from "../deadline.ts";
import type { Caller } from "../transports/retrying-caller.ts";
import { lifetimeOf } from "./time-to-live.ts";

const HEADROOM_PARTS = 100;

/** The TTL that a touch writes. */
export function withHeadroom(seconds: number): number {
  const { ttlSeconds } = lifetimeOf(seconds);
  return ttlSeconds + Math.ceil(ttlSeconds / HEADROOM_PARTS);
}

/** Returns the response of a put that changed nothing if the key's lease already ends in time. */
export async function unchangedIfInTime(
  caller: Caller,
  key: Uint8Array,
  seconds: number,
  options: CallOptions,
): Promise<api.PutResponse | undefined> {
  const { ttlSeconds, slackSeconds } = lifetimeOf(seconds);
  let found: api.RangeResponse;
  try {
    found = await caller.unary(api.KvService.range, api.RangeRequest.create({ key, keysOnly: true }), options, "read");
  } catch (error) {
    // A user who may only write can still touch.
    if (api.isRpcError(error, "permission-denied")) return undefined;
    throw error;
  }
  const id = found.kvs[0]?.lease ?? 0n;
  // Any other lease has an owner, who may keep it alive or revoke it.
  if (!api.isDeadlineRequest(id) && api.deadlineOf(id) === undefined) return undefined;
  const { ttl } = await caller.unary(api.LeaseService.leaseTimeToLive, { id, keys: false }, options, "read");
  const isInTime = ttl >= ttlSeconds && ttl <= withHeadroom(seconds) + slackSeconds;
  return isInTime ? { header: found.header, prevKv: undefined } : undefined;
}
