/** Chooses the ID of a new lease. */
import { deadlineLeaseId, deadlineOf, isDeadlineRequest, isRpcError } from "../../api/index.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import type { ServiceCore } from "./core.ts";

/** Leases with the same deadline need different IDs, so each attempt adds up to this many ms. */
const SPREADS_MS = [64n, 256n, 1024n, 1024n, 4096n, 16_384n];

/**
 * Calls `grant` with the ID for a request: the client's own, a generated one, or one that holds a
 * deadline.
 * @throws reserved-lease-id, so that an ordinary lease never ends by the wall clock
 */
export async function withLeaseId<T>(
  { ids, quorumClock }: Pick<ServiceCore, "ids" | "quorumClock">,
  { id, ttl }: { id: bigint; ttl: number },
  grant: (id: bigint) => Promise<T>,
): Promise<T> {
  if (deadlineOf(id) !== undefined) {
    const message = `etcdserver: lease ID ${id.toString(16)} is reserved for keys with a TTL; choose another ID, or 0 for a generated one`;
    throw new EtcdError("reserved-lease-id", GrpcCode.InvalidArgument, message);
  }
  if (isDeadlineRequest(id)) {
    const deadlineMs = (await quorumClock.notPassedMs()) + ttl * 1000;
    for (const spreadMs of SPREADS_MS) {
      const chosen = deadlineLeaseId(deadlineMs + Number(ids.next() % spreadMs));
      if (chosen === undefined) break;
      try {
        return await grant(chosen);
      } catch (error) {
        if (!isRpcError(error, "lease-exists")) throw error;
      }
    }
  } else if (id !== 0n) return grant(id);
  const generated = ids.nextPositive() || ids.nextPositive();
  // Without its highest bit, an ID is outside the reserved range.
  return grant(deadlineOf(generated) === undefined ? generated : BigInt.asUintN(62, generated));
}
