/** The `lookup` option for outgoing sockets. See `SharedLookups` for what it changes. */
import type { LookupAddress } from "node:dns";
import { readFile } from "node:fs/promises";
import { isIP, type LookupFunction } from "node:net";
import { LookupQueue } from "../net/lookup-queue.ts";
import { SharedLookups } from "../net/shared-lookups.ts";
import { lateBuiltin } from "./builtin.ts";
import { systemClock } from "./clock.ts";
import { realTimers } from "./timers.ts";

let lookups: SharedLookups<LookupAddress[]> | undefined;
let queue: LookupQueue | undefined;

/** Runs a system lookup in this thread's `LookupQueue`. `subject` is its name or address. */
export function queuedLookup<Value>(subject: string, lookUp: () => Promise<Value>): Promise<Value> {
  queue ??= new LookupQueue(systemClock());
  return queue.run(lookUp, () => isPrompt(subject));
}

/** Whether the hosts file has the subject, or the name server responds to it, even with an error. */
async function isPrompt(subject: string): Promise<boolean> {
  const hosts = await readFile("/etc/hosts", "utf8").catch(() => "");
  if (hosts.replace(/#.*/g, "").split(/\s/).includes(subject)) return true;
  const resolver = new (lateBuiltin<typeof import("node:dns")>("node:dns").promises.Resolver)({ timeout: 1000, tries: 1 });
  try {
    await (isIP(subject) === 0 ? resolver.resolve4(subject) : resolver.reverse(subject));
    return true;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== "ETIMEOUT";
  }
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
  const queued = (): Promise<LookupAddress[]> => queuedLookup(host, lookUp);
  lookups.get(`${host} ${options.family ?? 0} ${options.hints ?? 0}`, queued).then(
    (found) =>
      realTimers.setImmediate(() =>
        options.all === true ? callback(null, found) : callback(null, found[0]?.address ?? "", found[0]?.family),
      ),
    (error: NodeJS.ErrnoException) => realTimers.setImmediate(() => callback(error, [])),
  );
};
