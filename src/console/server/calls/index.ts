/**
 * The console's service. It is loaded on the first call and accesses the member through
 * the same interface as the gRPC services.
 */

import { InvariantError } from "../../../base/assert.ts";
import { EtcdError, GrpcCode } from "../../../base/errors.ts";
import { RowCorruptError } from "../../../mvcc/index.ts";
import type { ConsoleContext, ConsoleService } from "../console.contract.ts";
import { about } from "./about.ts";
import { access } from "./access.ts";
import { keys, tree } from "./browse.ts";
import { activity, changes } from "./changes.ts";
import { collection } from "./collection.ts";
import { compare } from "./compare.ts";
import type { ConsoleCore, ConsoleHandler, ConsoleParts } from "./console-core.ts";
import { deleted, history } from "./history.ts";
import { jobs } from "./jobs.ts";
import { leases } from "./leases.ts";
import { locks } from "./locks.ts";
import { members } from "./members.ts";
import { keyJobs } from "./queues/by-key.ts";
import { cancelKeyCount, cancelKeyTxn } from "./queues/cancel-key.ts";
import { queue } from "./queues/list.ts";
import { job } from "./queues/lookup.ts";
import { deadJobs, jobRevisions } from "./queues/search.ts";
import { discardAllTxn, jobTxn, pauseTxn, retryAllTxn } from "./queues/transactions.ts";
import { series, times } from "./recorded-history.ts";
import { ResponseCache } from "./response-cache.ts";
import { gated, LowPriorityScheduler } from "./scheduler.ts";
import { search } from "./search.ts";
import { storage } from "./storage.ts";

const HANDLERS = {
  about,
  tree,
  keys,
  search,
  history,
  collection,
  deleted,
  changes,
  compare,
  activity,
  locks,
  leases,
  jobs,
  queue,
  job,
  deadJobs,
  jobRevisions,
  keyJobs,
  pauseTxn,
  jobTxn,
  retryAllTxn,
  discardAllTxn,
  cancelKeyCount,
  cancelKeyTxn,
  members,
  storage,
  access,
  times,
  series,
};

/** More than a browser sends by itself, but few enough for quick responses. */
const CALLS = { running: 16, waiting: 200 };
const SEARCHES = { running: 2, waiting: 20 };

/**
 * Cacheable calls: pages poll them, and callers with the same permissions get the same response.
 */
const SHARED: ReadonlySet<ConsoleHandler> = new Set([
  about,
  tree,
  keys,
  search,
  changes,
  activity,
  locks,
  leases,
  jobs,
  queue,
  job,
  keyJobs,
  members,
  storage,
  series,
]);
const SCANNING: ReadonlySet<ConsoleHandler> = new Set([search, compare, deadJobs, keyJobs, cancelKeyCount, cancelKeyTxn]);
const FRESH_MS = 1000;
/**
 * Longer cache lifetimes for the most expensive calls. A new revision does not invalidate these:
 * sizes take a scan of the index, metrics are sampled on a timer, and every page polls the members.
 */
const LASTING_MS: ReadonlyMap<ConsoleHandler, number> = new Map<ConsoleHandler, number>([
  [storage, 5000],
  [series, 2500],
  [members, 1500],
]);

export function createConsole(parts: ConsoleParts): ConsoleService {
  const core: ConsoleCore = { ...parts, scheduler: new LowPriorityScheduler(parts.member) };
  const handlers: ReadonlyMap<string, ConsoleHandler> = new Map(Object.entries(HANDLERS));
  const calls = gated(core.member.scheduler, CALLS);
  /** Searches scan every key, so a separate limit keeps them from blocking other calls. */
  const searches = gated(core.member.scheduler, SEARCHES);
  const shared = new ResponseCache(core.member.clock);
  const work = (handler: ConsoleHandler, request: unknown, context: ConsoleContext): Promise<object> =>
    (SCANNING.has(handler) ? searches : calls)(context, () => handler(core, request, context));
  return {
    async call(name, request, context) {
      const handler = handlers.get(name);
      if (handler === undefined)
        throw new EtcdError("console-unknown-call", GrpcCode.Unimplemented, `unknown console call ${JSON.stringify(name.slice(0, 100))}`);
      try {
        const key = context.seen === undefined || !SHARED.has(handler) ? undefined : await cacheKeyOf(core, name, request, context);
        if (key === undefined) return await work(handler, request, context);
        const lastsMs = LASTING_MS.get(handler);
        const cacheable = {
          key,
          seen: lastsMs === undefined ? (context.seen ?? 0) : 0,
          freshMs: lastsMs ?? FRESH_MS,
          context,
        };
        return await shared.get(cacheable, core.member.state.store.revision, (call) => work(handler, request, call));
      } catch (error) {
        throw toClientError(core, name, error);
      }
    },
  };
}

/**
 * Returns a key that is equal for all callers who would get the same response. Undefined if this
 * caller's response or error must not be shared.
 */
async function cacheKeyOf({ member }: ConsoleCore, name: string, request: unknown, context: ConsoleContext): Promise<string | undefined> {
  const { access, outage } = member;
  if (outage !== undefined) return undefined;
  const requested = JSON.stringify(request);
  if (!access.enabled) return `${name} ${requested}`;
  try {
    const caller = await access.identify(context);
    // The response also shows whether the caller used a token or a certificate.
    const by = [caller?.username, caller?.revision, access.revision, context.token === undefined];
    return caller === undefined ? undefined : `${name} ${JSON.stringify(by)} ${requested}`;
  } catch {
    // The call itself reports the error.
    return undefined;
  }
}

/**
 * Turns a bug in the console into an internal error, so that it does not stop the member. Invariant
 * violations and corruption that the console detects are still fatal.
 */
function toClientError({ member }: ConsoleCore, call: string, error: unknown): unknown {
  if (EtcdError.is(error) || error instanceof InvariantError || error instanceof RowCorruptError) return error;
  member.logger.error(
    { call, error: String(error), stack: Error.isError(error) ? error.stack : undefined },
    "unexpected error in the console",
  );
  return new EtcdError("internal", GrpcCode.Internal, "internal error", { cause: error });
}
