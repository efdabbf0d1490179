/** The `lookup` option for outgoing sockets. See `SharedLookups` for what it changes. */
import type { LookupAddress } from "node:dns";
import type { LookupFunction } from "node:net";
import { SharedLookups } from "../net/shared-lookups.ts";
import { lateBuiltin } from "./builtin.ts";
import { systemClock } from "./clock.ts";
import { realTimers } from "./timers.ts";

let lookups: SharedLookups<LookupAddress[]> | undefined;

/** Calls back in a later event-loop iteration, when the socket has its listeners. */
export const sharedLookup: LookupFunction = (host, options, callback) => {
  const lookUp = (): Promise<LookupAddress[]> =>
    new Promise((resolve, reject) => {
      lateBuiltin<typeof import("node:dns")>("node:dns").lookup(host, { ...options, all: true }, (error, found) =>
        error === null ? resolve(found) : reject(error),
      );
    });
  lookups ??= new SharedLookups(systemClock());
  lookups.get(`${host} ${options.family ?? 0} ${options.hints ?? 0}`, lookUp).then(
    (found) =>
      realTimers.setImmediate(() =>
        options.all === true ? callback(null, found) : callback(null, found[0]?.address ?? "", found[0]?.family),
      ),
    (error: NodeJS.ErrnoException) => realTimers.setImmediate(() => callback(error, [])),
  );
};
