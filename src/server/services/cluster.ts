import * as api from "../../api/index.ts";
import { type MemberRecord, toMessage } from "../../api/member-change.ts";
import { rpcError } from "../../api/rpc-errors.ts";
import { signalOf } from "../../base/async/abort-listeners.ts";
import { pause } from "../../base/async/waiting.ts";
import { EMPTY_BYTES } from "../../base/bytes/bytes.ts";
import { EtcdError } from "../../base/errors.ts";
import { type MemberId, NO_MEMBER } from "../../base/ids.ts";
import { CallDeadline } from "../calls/call-deadline.ts";
import type { CallContext, ClusterService } from "../calls/services.contract.ts";
import { memberIdOf } from "../config/ids.ts";
import { checkMemberUrls } from "../config/member-urls.ts";
import type { ServiceCore } from "./core.ts";
import { awaitCurrentState, requireCurrentRoot } from "./current-state.ts";
import { type LeaderCall, onLeader } from "./forward-to-leader.ts";
import { checkAdd, checkPromote, checkRemove } from "./reconfiguration-check.ts";

/** The parts of the member that this service uses. */
export type ClusterCore = Pick<
  ServiceCore,
  | "config"
  | "clock"
  | "logger"
  | "memberId"
  | "access"
  | "state"
  | "leader"
  | "tenure"
  | "isLeader"
  | "raftStatus"
  | "requireServing"
  | "linearizable"
  | "proposeMemberChange"
  | "requestPeer"
  | "caughtUp"
  | "activeSince"
  | "diskProblem"
  | "deadline"
  | "header"
  | "onPromotion"
>;

const PROMOTE_SHARE = 0.9;
/** How long the response to a promotion waits for the promoted member to know of it. */
const PROMOTED_THERE_MS = 1000;
const PROMOTED_THERE_POLL_MS = 10;

/** The Cluster service (docs/reference/semantics.md, "Members"). Its headers carry no revision. */
export function createClusterService(core: ClusterCore): ClusterService {
  async function memberAdd(request: api.MemberAddRequest, context: CallContext): Promise<api.MemberAddResponse> {
    core.requireServing(context);
    const peerUrls = checkMemberUrls(request.peerUrls);
    await checkChange(context, () => checkAdd(core, request.isLearner, context));
    const id = memberIdOf(peerUrls, String(Math.floor(core.clock.wallMs() / 1000)));
    const member: MemberRecord = { id, name: "", peerUrls, clientUrls: [], isLearner: request.isLearner };
    const members = await core.proposeMemberChange({ action: "add", member, learnersMax: core.config.maxLearners }, context);
    return api.MemberAddResponse.create({ header: core.header(0), member: toMessage(member), members: members.map(toMessage) });
  }

  async function memberRemove(request: api.MemberRemoveRequest, context: CallContext): Promise<api.MemberRemoveResponse> {
    core.requireServing(context);
    const id = request.id as MemberId;
    let isConclusive = false;
    const check = async (): Promise<void> => {
      isConclusive = await checkRemove(core, id, context);
    };
    await checkChange(context, check);
    // This member may have been cut off during the check. Now it has reached a quorum.
    if (!isConclusive) await check();
    if (!isConclusive && core.config.strictReconfigCheck) throw rpcError("unhealthy-cluster");
    rejectZeroId(id);
    const members = await core.proposeMemberChange({ action: "remove", member: bare(id) }, context);
    return api.MemberRemoveResponse.create({ header: core.header(0), members: members.map(toMessage) });
  }

  async function memberUpdate(request: api.MemberUpdateRequest, context: CallContext): Promise<api.MemberUpdateResponse> {
    core.requireServing(context);
    await requireCurrentRoot(core, context);
    rejectZeroId(request.id as MemberId);
    // Any strings are stored as they are: etcd checks no syntax here.
    const member = { ...bare(request.id as MemberId), peerUrls: request.peerUrls };
    const members = await core.proposeMemberChange({ action: "update", member }, context);
    return api.MemberUpdateResponse.create({ header: core.header(0), members: members.map(toMessage) });
  }

  async function memberList(request: api.MemberListRequest, context: CallContext): Promise<api.MemberListResponse> {
    core.requireServing(context);
    if (request.linearizable) {
      const barrier = core.linearizable(signalOf(context));
      if (barrier !== undefined) await barrier;
    } else {
      // A committed change waits for one more fsync before it is applied. A stuck member returns
      // its current list.
      await core.caughtUp(context.signal).catch(() => undefined);
    }
    await core.access.requireUser(context);
    return api.MemberListResponse.create({ header: core.header(0), members: core.state.membership.list().map(toMessage) });
  }

  async function memberPromote(request: api.MemberPromoteRequest, context: CallContext): Promise<api.MemberPromoteResponse> {
    core.requireServing(context);
    await core.access.requireRoot(context);
    const response = await onLeader(core, MEMBER_PROMOTE, request, context, ({ reason }) =>
      reason === "member-not-learner" ? memberList(api.MemberListRequest.create({ linearizable: true }), context) : undefined,
    );
    response.header = core.header(0);
    return response;
  }

  /**
   * `check` first runs on the local state, because its error is more useful than a timeout when
   * there is no quorum.
   */
  async function checkChange(context: CallContext, check: () => Promise<void>): Promise<void> {
    await core.access.requireRoot(context);
    const checked = core.state.confState;
    await check();
    await requireCurrentRoot(core, context);
    if (core.state.confState !== checked) await check();
  }

  return { memberAdd, memberRemove, memberUpdate, memberList, memberPromote };
}

/**
 * Id 0 stands for "none" everywhere, so it cannot be a member, and raft must never be asked about
 * it.
 */
function rejectZeroId(id: MemberId): void {
  if (id === NO_MEMBER) throw rpcError("member-not-found");
}

function bare(id: MemberId): MemberRecord {
  return { id, name: "", peerUrls: [], clientUrls: [], isLearner: false };
}

/** Promotion is judged by the leader, which alone knows how far the learner is. */
export const MEMBER_PROMOTE: LeaderCall<api.MemberPromoteRequest, api.MemberPromoteResponse, ClusterCore> = {
  kind: "member-promote",
  request: api.MemberPromoteRequest,
  response: api.MemberPromoteResponse,
  async handle(core, request, context) {
    if (!core.isLeader) throw rpcError("not-leader");
    try {
      const members = await promote(core, request.id as MemberId, context);
      core.onPromotion(undefined);
      return api.MemberPromoteResponse.create({ members: members.map(toMessage) });
    } catch (error) {
      if (EtcdError.is(error)) core.onPromotion(error);
      throw error;
    }
  },
};

async function promote(core: ClusterCore, id: MemberId, context: CallContext): Promise<readonly MemberRecord[]> {
  // A follower may have acknowledged the learner's addition before this leader applied it.
  if (core.state.membership.get(id) === undefined) await awaitCurrentState(core, context);
  if (!core.isLeader) throw rpcError("not-leader");
  const member = core.state.membership.get(id);
  if (member === undefined) throw rpcError("member-not-found");
  const { progress } = core.raftStatus();
  const own = progress.find((peer) => peer.id === core.memberId)?.match ?? 0;
  const theirs = progress.find((peer) => peer.id === id);
  if (member.isLearner && (theirs === undefined || theirs.match < own * PROMOTE_SHARE)) throw rpcError("learner-not-ready");
  await checkPromote(core, member, context);
  const members = await core.proposeMemberChange({ action: "promote", member: bare(id) }, context);
  await untilPromotedThere(core, id, context.signal);
  return members;
}

/**
 * Waits briefly, best effort, until the promoted member has applied its promotion. Until then it
 * rejects clients as a learner, which would surprise a caller that promotes it and then uses it.
 */
async function untilPromotedThere(core: ClusterCore, id: MemberId, signal: AbortSignal | undefined): Promise<void> {
  if (id === core.memberId) return;
  const { clock } = core;
  const deadline = new CallDeadline(clock, PROMOTED_THERE_MS, signal);
  try {
    for (;;) {
      const status = api.StatusResponse.decode(await core.requestPeer(id, "status", EMPTY_BYTES, deadline));
      if (!status.isLearner) return;
      await pause(clock, PROMOTED_THERE_POLL_MS, deadline.signal);
    }
  } catch (error) {
    // It cannot be reached, which does not undo the promotion.
    core.logger.debug({ error: String(error) }, "the promotion was not applied on this member in time");
  } finally {
    deadline.done();
  }
}
