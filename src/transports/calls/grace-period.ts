/** Gives the calls on a closing server's connections time to finish, over any protocol. */
import { settlesWithin } from "../../base/async/waiting.ts";
import type { Clock } from "../../base/clock.ts";

/** A response of this size may still be on its way long after the member has produced it. */
export const LARGE_RESPONSE_BYTES = 64 * 1024;

/** Both times count from the start of the shutdown. */
export interface GracePeriod {
  /** How long any call may continue. */
  readonly graceMs: number;
  /** How long lists, RangeStreams, backups and large responses may continue. Default: `graceMs`. */
  readonly longReadsMs?: number | undefined;
}

export interface ClosingConnection {
  /** Ends every other call. Closes the connection if it carries no long read. */
  keepOnlyLongReads(): void;
  destroy(): void;
}

/** A connection leaves `connections` when it closes, and `empty` resolves after the last one. */
export async function closeConnections(
  clock: Clock,
  { graceMs, longReadsMs = graceMs }: GracePeriod,
  connections: ReadonlySet<ClosingConnection>,
  empty: Promise<void>,
): Promise<void> {
  if (await settlesWithin(clock, graceMs, empty)) return;
  if (longReadsMs > graceMs) {
    for (const connection of connections) connection.keepOnlyLongReads();
    if (await settlesWithin(clock, longReadsMs - graceMs, empty)) return;
  }
  for (const connection of connections) connection.destroy();
  await empty;
}
