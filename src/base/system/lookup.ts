/** The `lookup` option for outgoing sockets. See `SharedLookups` for what it changes. */
import type { LookupAddress } from "node:dns";
import type { Resolver } from "node:dns/promises";
import type { LookupFunction } from "node:net";
import { LookupQueue } from "../net/lookup-queue.ts";
import { SharedLookups } from "../net/shared-lookups.ts";
import { lateBuiltin } from "./builtin.ts";
import { systemClock } from "./clock.ts";
import { realTimers } from "./timers.ts";

let lookups: SharedLookups<LookupAddress[]> | undefined;
let queue: LookupQueue | undefined;

/** Runs a system lookup in this thread's `LookupQueue`. `query` asks the name server for the same name. */
export function queuedLookup<Value>(lookUp: () => Promise<Value>, query: (resolver: Resolver) => Promise<unknown>): Promise<Value> {
  queue ??= new LookupQueue(systemClock());
  return queue.run(lookUp, async () => {
    try {
      await query(new (lateBuiltin<typeof import("node:dns")>("node:dns").promises.Resolver)({ timeout: 1000, tries: 2 }));
      return true;
    } catch (error) {
      // The system may still find the name, with a search domain or in the hosts file.
      return ["ENOTFOUND", "ENODATA"].includes((error as NodeJS.ErrnoException).code ?? "");
    }
  });
}

/** Calls back in a later event-loop iteration, when the socket has its listeners. */
export const sharedLookup: LookupFunction = (host, options, callback) => {
  const lookUp = (): Promise<LookupAddress[]> =>
    new Promise((resolve, reject) => {
      lateBuiltin<typeof import("node:dns")>("node:dns").lookup(host, { ...options, all: true }, (error, found) =>
        error === null ? resolve(found) : reject(error),
      );
    });
  lookups ??= new SharedLookups(systemClock());
  const queued = (): Promise<LookupAddress[]> => queuedLookup(lookUp, (resolver) => resolver.resolve4(host));
  lookups.get(`${host} ${options.family ?? 0} ${options.hints ?? 0}`, queued).then(
    (found) =>
      realTimers.setImmediate(() =>
        options.all === true ? callback(null, found) : callback(null, found[0]?.address ?? "", found[0]?.family),
      ),
    (error: NodeJS.ErrnoException) => realTimers.setImmediate(() => callback(error, [])),
  );
};
