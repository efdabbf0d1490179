/** The keys of locks and elections, as etcd's recipes and our client write them. */

/** "sole" is the claim of a mutex or an election. The others belong to a read-write lock. */
export type ClaimMode = "sole" | "read" | "write";

const MODE_DIGITS = /\/(read|write)\/\d{19}$/;
/** The length of `/write/` and the nanoseconds. */
const MODE_LENGTH = 26;
/** The workers of a queue or a schedule have keys of the same form, but hold no lock. */
const WORKER = /holdfast\/(?:queues|schedules)\/[^/]+\/(?:workers|stop)$/;
/** The last line of the value, which only holdfast's embedded client writes. */
const EMBEDDED = /^member [0-9a-f]+ client \S+$/m;

/** The lock that a leased key claims. `leaseSuffix` is a slash and the key's lease in hexadecimal. */
export function claimIn(key: string, leaseSuffix: string): { readonly name: string; readonly mode: ClaimMode } | undefined {
  if (key.endsWith(leaseSuffix)) {
    const name = key.slice(0, -leaseSuffix.length);
    return WORKER.test(name) ? undefined : { name, mode: "sole" };
  }
  const match = MODE_DIGITS.exec(key.slice(-MODE_LENGTH));
  return match === null ? undefined : { name: key.slice(0, -match[0].length), mode: match[1] as ClaimMode };
}

export function isEmbeddedClaim(value: string): boolean {
  return EMBEDDED.test(value);
}

/** How many claims at the front of a queue hold the lock: all leading readers, or else one. */
export function holdersAmong(queue: Iterable<{ readonly mode: ClaimMode }>): number {
  let readers = 0;
  for (const { mode } of queue) {
    if (mode !== "read") return Math.max(1, readers);
    readers += 1;
  }
  return readers;
}
