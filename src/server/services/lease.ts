import * as api from "../../api/index.ts";
import { rpcError } from "../../api/rpc-errors.ts";
import { checkLeaseRead, checkLeaseWrite, type Permissions, requireRange } from "../../auth/index.ts";
import { type AnySignal, signalOf } from "../../base/async/abort-listeners.ts";
import { inSlices, mapInSteps, STEP_ITEMS, type Steps } from "../../base/async/steps.ts";
import { bytesOfKey, EMPTY_BYTES } from "../../base/bytes/bytes.ts";
import { type LeaseId, NO_MEMBER } from "../../base/ids.ts";
import type { Random } from "../../base/random.ts";
import { minimumTtlSeconds } from "../../lease/index.ts";
import type { CallContext, LeaseService } from "../calls/services.contract.ts";
import { raftRequest } from "../consensus/raft-request.ts";
import type { Applied } from "../state/state-machine.ts";
import type { ServiceCore } from "./core.ts";
import { forwardToLeader, type LeaderCall, mayRetryOnNextLeader, onLeader } from "./forward-to-leader.ts";
import { withLeaseTerms } from "./lease-grants.ts";
import { listableLeases, requireGrantable, requireTimeToLive } from "./lease-permissions.ts";

/** The parts of the member that this service uses. */
export type LeaseCore = Pick<
  ServiceCore,
  | "config"
  | "clock"
  | "memberId"
  | "ids"
  | "leases"
  | "quorumClock"
  | "access"
  | "state"
  | "leader"
  | "tenure"
  | "requireServing"
  | "propose"
  | "requestPeer"
  | "deadline"
  | "caughtUp"
  | "linearizable"
  | "header"
  | "space"
  | "scheduler"
>;

const GRANT_COST_BYTES = 64;

/** The Lease service (docs/reference/semantics.md, "Leases"). */
export function createLeaseService(core: LeaseCore, random: Random): LeaseService {
  const { electionMs, heartbeatMs } = core.config;
  /**
   * The TTL is raised to this minimum before replication, because members with different timeouts
   * must grant the same TTL.
   */
  const ttlMin = minimumTtlSeconds(Math.floor(electionMs / heartbeatMs), heartbeatMs);

  async function leaseGrant(request: api.LeaseGrantRequest, context: CallContext): Promise<api.LeaseGrantResponse> {
    core.requireServing(context);
    const space = core.space.checkWrite(GRANT_COST_BYTES, context);
    if (space !== undefined) await space;
    const caller = await core.access.requireUser(context);
    if (caller !== undefined && request.id !== 0n) await requireGrantable(core, request.id as LeaseId, context);
    const ttl = Math.max(request.ttl, ttlMin);
    const { response, revision } = await withLeaseTerms(core, random, { id: request.id, ttl }, (id, deadlineMs) => {
      const grant = raftRequest("lease-grant", api.LeaseGrantRequest.create({ id, ttl }), { deadlineMs });
      return core.propose<Applied<{ id: LeaseId; ttl: number }>>(grant, context);
    });
    return api.LeaseGrantResponse.create({ header: core.header(revision), id: response.id, ttl: response.ttl });
  }

  async function leaseRevoke(request: api.LeaseRevokeRequest, context: CallContext): Promise<api.LeaseRevokeResponse> {
    core.requireServing(context);
    await core.access.requireUser(context);
    const { revision } = await core.propose<Applied<undefined>>(raftRequest("lease-revoke", request), context);
    return api.LeaseRevokeResponse.create({ header: core.header(revision) });
  }

  async function leaseKeepAlive(request: api.LeaseKeepAliveRequest, context: CallContext): Promise<api.LeaseKeepAliveResponse> {
    core.requireServing(context);
    if (core.access.enabled) {
      const caller = await core.access.requireUser(context);
      // The lease's keys can be checked only after its grant has been applied here.
      if (!core.state.lessor.exists(request.id as LeaseId)) await core.caughtUp(context.signal);
      const { lessor } = core.state;
      await inSlices(checkLeaseWrite(core.access.leasePermissions(caller), request.id as LeaseId, lessor), core.scheduler.slicer(context));
    }
    // Taken before the keep-alive: a client may resume watches from it.
    const revision = core.state.store.revision;
    const ttl = (await keepAliveDirectly(request, context)) ?? (await onLeader(core, LEASE_RENEW, request, context)).ttl;
    return api.LeaseKeepAliveResponse.create({ header: core.header(revision), id: request.id, ttl });
  }

  /**
   * The first attempt, without the AbortSignal that `onLeader` needs for its retries. Undefined:
   * retry.
   */
  async function keepAliveDirectly(request: api.LeaseKeepAliveRequest, context: CallContext): Promise<number | undefined> {
    const { leader } = core;
    if (leader === NO_MEMBER) return undefined;
    // Every wait of the lease keeper has a deadline of its own.
    const deadline = leader === core.memberId ? undefined : core.deadline(context);
    try {
      if (deadline === undefined) return await core.leases.renew(request.id as LeaseId, signalOf(context));
      return (await forwardToLeader(core, leader, LEASE_RENEW, request, deadline, context.flow)).ttl;
    } catch (error) {
      if (mayRetryOnNextLeader(error) && deadline?.signal.aborted !== true) return undefined;
      throw error;
    } finally {
      deadline?.done();
    }
  }

  async function leaseTimeToLive(request: api.LeaseTimeToLiveRequest, context: CallContext): Promise<api.LeaseTimeToLiveResponse> {
    core.requireServing(context);
    const id = request.id as LeaseId;
    // First, because it may wait for a newer auth revision.
    if (!request.keys && core.access.enabled) await requireTimeToLive(core, id, context);
    const caller = await core.access.requireUser(context);
    const { revision } = core.access;
    const permissions = core.access.leasePermissions(caller);
    if (request.keys) await inSlices(checkLeaseRead(permissions, id, core.state.lessor), core.scheduler.slicer(context));
    const response = await onLeader(core, LEASE_TIME_TO_LIVE, request, context);
    if (core.access.enabled && core.access.revision !== revision) throw rpcError("auth-old-revision");
    // The leader may know of more keys than this member did (test/failure-catalogue.md:
    // BA7).
    if (request.keys && !permissions.unlimited) await inSlices(checkKeys(permissions, response.keys), core.scheduler.slicer(context));
    response.header = core.header(core.state.store.revision);
    return response;
  }

  async function leaseLeases(_request: api.LeaseLeasesRequest, context: CallContext): Promise<api.LeaseLeasesResponse> {
    core.requireServing(context);
    const caller = await core.access.requireUser(context);
    const leases = await core.scheduler.scan(context, core.state.lessor.size, async () => {
      const slicer = core.scheduler.slicer(context);
      const ids = await listableLeases(core, caller, await inSlices(core.state.lessor.idsInSteps(), slicer), slicer);
      return inSlices(
        mapInSteps(ids, (id) => api.LeaseStatus.create({ id })),
        slicer,
      );
    });
    return api.LeaseLeasesResponse.create({ header: core.header(core.state.store.revision), leases });
  }

  return { leaseGrant, leaseRevoke, leaseKeepAlive, leaseTimeToLive, leaseLeases };
}

function* checkKeys(permissions: Permissions, keys: readonly Uint8Array[]): Steps<void> {
  let visited = 0;
  for (const key of keys) {
    requireRange(permissions, { key, rangeEnd: EMPTY_BYTES });
    visited += 1;
    if (visited % STEP_ITEMS === 0) yield;
  }
}

/** The leader's end of a forwarded keep-alive. Unlike `handleAsLeader`, it needs no AbortSignal. */
export async function keepAliveForPeer(core: LeaseCore, body: Uint8Array, signal: AnySignal | undefined): Promise<Uint8Array> {
  const id = api.LeaseKeepAliveRequest.decode(body).id as LeaseId;
  return api.LeaseKeepAliveResponse.encode({ header: undefined, id, ttl: await core.leases.renew(id, signal) });
}

const LEASE_RENEW: LeaderCall<api.LeaseKeepAliveRequest, api.LeaseKeepAliveResponse, LeaseCore> = {
  kind: "lease-renew",
  request: api.LeaseKeepAliveRequest,
  response: api.LeaseKeepAliveResponse,
  async handle(core, request, { signal }) {
    const id = request.id as LeaseId;
    return api.LeaseKeepAliveResponse.create({ id, ttl: await core.leases.renew(id, signal) });
  },
};

export const LEASE_TIME_TO_LIVE: LeaderCall<api.LeaseTimeToLiveRequest, api.LeaseTimeToLiveResponse, LeaseCore> = {
  kind: "lease-time-to-live",
  request: api.LeaseTimeToLiveRequest,
  response: api.LeaseTimeToLiveResponse,
  async handle(core, request, context) {
    const { signal } = context;
    const id = request.id as LeaseId;
    await core.leases.awaitCurrent(id, signal);
    await core.leases.revokeIfOverdue(id, signal);
    // Any entry can attach or detach a key.
    if (request.keys) await core.caughtUp(signal);
    const { lessor } = core.state;
    await lessor.detaching;
    const grantedTtl = lessor.grantedTtl(id);
    if (grantedTtl === undefined) return api.LeaseTimeToLiveResponse.create({ id, ttl: -1 });
    const ttl = lessor.remainingTtl(id, core.leases.nowMs());
    // Demoted between the check and here: a follower knows no remaining time
    // (test/failure-catalogue.md: BL4).
    if (ttl === undefined) throw rpcError("leader-changed");
    if (!request.keys) return api.LeaseTimeToLiveResponse.create({ id, ttl, grantedTtl });
    const keys = await core.scheduler.scan(context, lessor.keyCountOf(id), async () => {
      const slicer = core.scheduler.slicer(context);
      return inSlices(mapInSteps(await inSlices(lessor.keysInSteps(id), slicer), bytesOfKey), slicer);
    });
    return api.LeaseTimeToLiveResponse.create({ id, ttl, grantedTtl, keys });
  },
};
