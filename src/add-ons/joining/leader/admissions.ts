/**
 * Responds to join requests. The leader queues an applicant, a step adds it as a learner, and its
 * next request is admitted.
 *
 * Invariant: a process with data is admitted only if the cluster has the same history and has
 * committed at least as much.
 *
 * Invariant: a returning member never gives up the only copy of data. It keeps its data until it is
 * admitted, and its addition is a committed entry, so a quorum holds that data. Even then the data
 * is only moved aside, and is deleted after the next admission.
 *
 * Invariant: a standby acknowledges nothing from an earlier incarnation. It gets a new id, and
 * starts in quarantine.
 */

import type { MemberChange } from "../../../api/member-change.ts";
import { hexId, type MemberId } from "../../../base/ids.ts";
import { shellWord } from "../../../base/text/shell-word.ts";
import { memberIdOf } from "../../../server/config/ids.ts";
import { identityToJson, idFromHex } from "../../../server/directory/identity-file.ts";
import { compareHistories, hasCommitted } from "../../../server/history-identity/compare.ts";
import { parseStamp, settledHistoryIdentity } from "../../../server/history-identity/history-identity.ts";
import type { ContinuousBackup } from "../../../server/member/add-ons.contract.ts";
import type { Parts } from "../../../server/member/parts.ts";
import type { Peers } from "../../../server/member/peers.ts";
import {
  type Decision,
  type JoinRequest,
  type JoinResponse,
  MEMBERS_MAX,
  type MemberResponse,
  type ReplicaConfig,
  type RequestingMember,
} from "../protocol.ts";
import { serviceMismatch, tokenDigest } from "../service.ts";
import { type Applicant, describe, sharesUrl } from "./observation.ts";

interface AdmissionsParts extends Parts<"startup" | "consensus"> {
  readonly peers: Peers;
  readonly backup?: ContinuousBackup | undefined;
}

/** The member name in a removal that autopilot proposed. Applying a removal ignores the name. */
export const REMOVED_BY_AUTOPILOT = "autopilot";

const DISMISSED_MAX = 256;
const FORK_ADVICE =
  "This member's data is unchanged. If it is the right data, stop the other members and empty their data directories. " +
  "If not, empty this member's data directory";

/** The parts of the leader that decide on current members. */
export interface Steering {
  /** Takes the next step without waiting for the round. */
  hurry(): void;
  decideOnMember(id: MemberId, request: JoinRequest): Decision;
}

export class Admissions {
  readonly #member: AdmissionsParts;
  readonly #replica: ReplicaConfig | undefined;
  readonly #steering: Steering;
  /** An applicant that has not repeated its request for this long is gone. */
  readonly #goneAfterMs: number;
  #applicants: (Applicant & { readonly seenMs: number })[] = [];
  /** Members that an operator removed, as far as this instance has applied the removals. */
  #dismissed: readonly MemberId[] = [];

  constructor(member: AdmissionsParts, replica: ReplicaConfig | undefined, steering: Steering) {
    this.#replica = replica;
    this.#member = member;
    this.#steering = steering;
    this.#goneAfterMs = 3 * member.config.electionMs + 2000;
  }

  /** In order of arrival. */
  applicants(): readonly Applicant[] {
    const nowMs = this.#member.deps.clock.monotonicMs();
    this.#applicants = this.#applicants.filter(({ seenMs }) => nowMs - seenMs < this.#goneAfterMs);
    return this.#applicants;
  }

  onMembersChanged({ action, member }: MemberChange): void {
    if (action === "add") this.#applicants = this.#applicants.filter((applicant) => !sharesUrl(applicant, member));
    if (action === "remove" && member.name !== REMOVED_BY_AUTOPILOT)
      this.#dismissed = [...this.#dismissed, member.id].slice(-DISMISSED_MAX);
  }

  isDismissed(id: MemberId): boolean {
    return this.#dismissed.includes(id);
  }

  respond(request: JoinRequest): JoinResponse {
    const { config, peers, state, memberId, clusterId } = this.#member;
    const { service, member } = request;
    const isOwnCluster = request.clusterId === hexId(clusterId);
    const isForked = member !== undefined && this.#isForked(member);
    // Data proves more than a name, so a service with volumes can be renamed. A member that an
    // operator has configured has no service, and relies on the replica that has named its cluster.
    const isProven = isOwnCluster && ((member !== undefined && !isForked) || this.#replica === undefined);
    const own = this.#replica?.service ?? { token: tokenDigest(config.initialClusterToken) };
    const mismatch = isProven || service === undefined ? undefined : serviceMismatch(service, own, peers.runningUrls());
    if (mismatch !== undefined) return { outcome: "other-service", reason: mismatch };
    if (request.clusterId !== undefined && !isOwnCluster)
      return { outcome: "other-cluster", reason: `it is in cluster ${hexId(clusterId)}` };
    if (member === undefined) return this.decide(request);
    const id = idFromHex(member.id);
    if (id === memberId) return { outcome: "other-cluster", reason: "it runs on a copy of this member's data" };
    if (isForked && !state.membership.isRemoved(id)) return { outcome: "other-cluster", reason: "it has another history" };
    if (service !== undefined) peers.onAnnounced(id, request.peerUrls);
    return this.decide(request);
  }

  /** A member of a replaced cluster admits no process, and is no founder either. */
  respondAsSuperseded({ service, clusterId }: JoinRequest): JoinResponse {
    const { peers, memberId } = this.#member;
    const own = this.#replica?.service;
    const reason = service && own && serviceMismatch(service, own, peers.runningUrls());
    if (reason !== undefined && clusterId !== hexId(this.#member.clusterId)) return { outcome: "other-service", reason };
    return { outcome: "no-cluster", founder: { id: hexId(memberId), knowsCluster: true } };
  }

  /** For a request that belongs to this cluster. */
  decide(request: JoinRequest): MemberResponse {
    const { state, consensus, clusterId, memberId, config, peers } = this.#member;
    // A new leader may not have applied all that is committed.
    const fromLeader = consensus.driver.isLeader && state.appliedTerm === consensus.driver.term;
    const cluster = {
      id: hexId(clusterId),
      origin: settledHistoryIdentity(consensus.guard.historyIdentity)?.origin,
      peerUrls: [...config.initialAdvertisePeerUrls, ...state.confState.voters.flatMap((id) => (id === memberId ? [] : peers.urlsOf(id)))],
      fromLeader,
      hasAuthentication: fromLeader ? state.auth.enabled : undefined,
      hasBackup: fromLeader && this.#member.backup !== undefined && this.#member.backup.owner?.rejection === undefined,
      responder: { id: hexId(memberId), peerUrls: this.#replica === undefined ? [] : config.initialAdvertisePeerUrls },
    };
    return { ...this.#decide(request, fromLeader), cluster };
  }

  #decide(request: JoinRequest, fromLeader: boolean): Decision {
    const { state, consensus, startup } = this.#member;
    const { member, restored } = request;
    const isRemoved = member !== undefined && state.membership.isRemoved(idFromHex(member.id));
    if (isRemoved) {
      if (this.#isForked(member)) return fork("the cluster has another history, so this member may have the only copy of its data");
      if (member.intent !== undefined) return { outcome: "stop", term: consensus.driver.term, hasLeft: true };
      if (member.returns !== true && this.isDismissed(idFromHex(member.id)))
        return { outcome: "reject", reason: "an operator removed this member" };
    }
    if (!fromLeader) return wait(consensus.driver.leader === 0n ? `a member reports: ${startup.obstacle}` : "the leader has not responded");
    if (request.clusterId === undefined) return wait("the leader is adding this member");
    if (member !== undefined && !isRemoved) return this.#steering.decideOnMember(idFromHex(member.id), request);
    if (member !== undefined && member.commitIndex > consensus.driver.commit) {
      return fork(`this member has committed index ${member.commitIndex}, but the cluster only ${consensus.driver.commit}`);
    }
    if (restored !== undefined && restored !== consensus.guard.historyIdentity?.origin) {
      return fork("this member was restored from a backup, but a cluster of its service runs with other data");
    }
    return this.#admit(request);
  }

  #admit({ name, peerUrls, instance, isStandby, member: previous }: JoinRequest): Decision {
    const { state, consensus, clusterId, config, peers, deps } = this.#member;
    if (config.autopilot !== true && isStandby === true) return { outcome: "wait", reason: "the leader does not run with --autopilot" };
    const members = state.membership.list();
    const admission = (memberId: MemberId): Decision => ({
      outcome: "join",
      identity: identityToJson({
        memberId,
        clusterId,
        members,
        history: settledHistoryIdentity(consensus.guard.historyIdentity),
      }),
    });
    // A removed member has shown by its history that it had the data.
    if (state.auth.enabled && config.hasOpenPeerPort === true && previous === undefined) {
      const approved = members.find((one) => one.isLearner && one.name === "" && sharesUrl(one, { peerUrls }));
      if (approved !== undefined && isStandby === true) return admission(approved.id);
      const remedy = `use a cluster secret, or run as root: holdfastctl member add ${shellWord(name)} --learner --peer-urls=${shellWord(peerUrls.join())}`;
      return {
        outcome: "wait",
        reason: `authentication is enabled, and the peer port is not restricted to members; ${remedy}`,
        needsRoot: true,
      };
    }
    const id = this.#idFor(peerUrls, instance);
    if (state.membership.get(id) !== undefined) return admission(id);
    const applicant = { id, name, peerUrls, isReplica: isStandby !== true, seenMs: deps.clock.monotonicMs() };
    const at = this.applicants().findIndex((other) => sharesUrl(other, applicant));
    if (at >= 0) this.#applicants[at] = applicant;
    else if (this.#applicants.length < MEMBERS_MAX) this.#applicants.push(applicant);
    if (applicant.isReplica) this.#steering.hurry();

    const holder = members.find((member) => sharesUrl(member, applicant));
    if (holder !== undefined) {
      const has = `member ${describe(holder)} has this peer URL`;
      if (peers.isConnected(holder.id)) return wait(`${has} and is running; give each member its own address`);
      return wait(
        applicant.isReplica ? `${has} and was running just now` : `${has}; it is removed once it has been dead for --autopilot-dead-after`,
      );
    }
    if (members.length >= MEMBERS_MAX) return wait(`the cluster has reached ${MEMBERS_MAX} members`);
    const isFull = !applicant.isReplica && members.filter(({ isLearner }) => isLearner).length >= config.maxLearners;
    return wait(isFull ? `the cluster has reached --max-learners (${config.maxLearners})` : "the leader is adding this member");
  }

  /** Every leader computes the same id for one process, until a member has started under it. */
  #idFor(peerUrls: readonly string[], instance: string): MemberId {
    const { membership } = this.#member.state;
    for (let attempt = 0; ; attempt += 1) {
      const id = memberIdOf(peerUrls, `${instance}/${attempt}`);
      if (!membership.isRemoved(id) && !membership.get(id)?.name) return id;
    }
  }

  #isForked({ stamp }: RequestingMember): boolean {
    const { guard, log } = this.#member.consensus;
    const { history, recent } = parseStamp(stamp) ?? {};
    return compareHistories(guard.historyIdentity, history) === "other" || hasCommitted(log, recent) === false;
  }
}

function wait(reason: string): Decision {
  return { outcome: "wait", reason };
}

function fork(finding: string): Decision {
  return { outcome: "reject", reason: `${finding}. ${FORK_ADVICE}`, isForked: true };
}
