/** Chooses the ID and the deadline of a new lease. */
import { deadlineLeaseId, deadlineOf, FIXED_DEADLINE_FROM_SECONDS, isDeadlineRequest, isRpcError } from "../../api/index.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import type { LeaseId } from "../../base/ids.ts";
import type { Random } from "../../base/random.ts";
import { LEASE_TTL_SECONDS_MAX } from "../../lease/index.ts";
import type { ServiceCore } from "./core.ts";

type GrantCore = Pick<ServiceCore, "access" | "ids" | "quorumClock" | "state">;

/** `deadlineMs` is the deadline to store beside the ID, or 0. */
type Grant<T> = (id: bigint, deadlineMs: number) => Promise<T>;

/** Leases with the same fixed deadline need different IDs, so it is up to this many ms later. */
const SPREAD_MS = 256n;

/**
 * Calls `grant` for a request. The kinds of IDs are listed in src/storage/formats.md.
 * @throws reserved-lease-id, for an ID that holds a deadline, unless the cluster stores deadlines
 */
export async function withLeaseTerms<T>(
  core: GrantCore,
  random: Random,
  { id, ttl }: { id: bigint; ttl: number },
  grant: Grant<T>,
): Promise<T> {
  if (id === 0n) return grant(generatedId(core, random), 0);
  const holdsDeadline = deadlineOf(id) !== undefined;
  if (!(holdsDeadline || isDeadlineRequest(id)) || ttl > LEASE_TTL_SECONDS_MAX) return grant(id, 0);
  const deadlineMs = await core.quorumClock.deadlineAfter(ttl);
  const { storesDeadlines, lessor, membership } = core.state;
  // A single node raises its level as it starts, so that entry is ahead of this one in the log.
  const storedMs = storesDeadlines || membership.size === 1 ? deadlineMs : 0;
  if (holdsDeadline && !storesDeadlines) {
    const message = `etcdserver: lease ID ${id.toString(16)} is reserved until all members run holdfast; choose another ID, or 0 for a generated one`;
    throw new EtcdError("reserved-lease-id", GrpcCode.InvalidArgument, message);
  }
  if (holdsDeadline || ttl < FIXED_DEADLINE_FROM_SECONDS) return grant(id, storedMs);
  const fixed = deadlineLeaseId(deadlineMs + Number(core.ids.next() % SPREAD_MS));
  if (fixed !== undefined && !lessor.exists(fixed as LeaseId)) {
    try {
      return await grant(fixed, 0);
    } catch (error) {
      if (!isRpcError(error, "lease-exists")) throw error;
    }
  }
  return grant(generatedId(core, random), storedMs);
}

function generatedId({ access, ids }: GrantCore, random: Random): bigint {
  // Any user who knows its ID can revoke a lease without keys, or take the ID before the grant.
  // These IDs are below the reserved range.
  if (access.enabled) return (1n << 61n) | BigInt.asUintN(61, random.bits64());
  const generated = ids.nextPositive() || ids.nextPositive();
  // Without its highest bit, an ID is outside the reserved range.
  return deadlineOf(generated) === undefined ? generated : BigInt.asUintN(62, generated);
}
