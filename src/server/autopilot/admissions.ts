/**
 * Responds to standby requests. The leader queues an applicant, a later round adds it as a learner,
 * and its next request is admitted.
 *
 * Invariant: a process with data is admitted only if the cluster has the same history and has
 * committed at least as much. It moves its data aside only after it was admitted.
 */
import type { MemberChange } from "../../api/member-change.ts";
import { EtcdError } from "../../base/errors.ts";
import { hexId, type MemberId } from "../../base/ids.ts";
import { compareHistories } from "../history/compare.ts";
import { parseStamp } from "../history/history.ts";
import type { Member } from "../member.ts";
import { checkMemberUrls } from "../services/member-urls.ts";
import { settledHistory } from "../start/heal.ts";
import { identityToJson } from "../start/identity-file.ts";
import { type Applicant, describe, sharesUrl } from "./decide.ts";
import type { StandbyRequest, StandbyResponse } from "./standby-request.ts";

/** The member name in a removal that autopilot proposed. Applying a removal ignores the name. */
export const REMOVED_BY_AUTOPILOT = "autopilot";

const APPLICANTS_MAX = 16;
const DISMISSED_MAX = 256;
const NAME_LENGTH_MAX = 256;

export class Admissions {
  readonly #member: Member;
  /** An applicant that has not repeated its request for this long is gone. */
  readonly #goneAfterMs: number;
  #applicants: (Applicant & { seenMs: number })[] = [];
  /** Members that an operator removed, as far as this instance has applied the removals. */
  #dismissed: readonly MemberId[] = [];

  constructor(member: Member) {
    this.#member = member;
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

  respond(json: string): StandbyResponse {
    const request = parseRequest(json);
    if (typeof request === "string") return { outcome: "rejected", reason: `invalid standby request: ${request}` };
    const { state, consensus, clusterId, config } = this.#member;
    const { previous } = request;
    if (previous !== undefined && previous.clusterId !== hexId(clusterId)) return { outcome: "rejected", reason: "cluster ID mismatch" };
    if (previous !== undefined && this.isDismissed(idOf(previous)))
      return { outcome: "rejected", reason: "an operator removed this member" };
    // A new leader may not have applied all that is committed.
    if (!consensus.driver.isLeader || state.appliedTerm !== consensus.driver.term) return this.#wait("the leader has not responded", false);
    const obstacle = previous === undefined ? undefined : this.#checkData(previous);
    if (obstacle !== undefined) return obstacle;

    const members = state.membership.list();
    const holder = members.find((member) => sharesUrl(member, request));
    // A member publishes its name when it has started.
    if (holder?.isLearner === true && holder.name === "" && holder.peerUrls.join() === request.peerUrls.join()) {
      const history = settledHistory(consensus.guard);
      return { outcome: "admitted", identity: identityToJson({ memberId: holder.id, clusterId, members, history }) };
    }
    this.#enqueue(request);
    if (holder !== undefined) {
      return this.#wait(`member ${describe(holder)} has this peer URL; it is removed once it has been dead for --autopilot-dead-after`);
    }
    const isFull = members.filter(({ isLearner }) => isLearner).length >= config.maxLearners;
    return this.#wait(isFull ? `the cluster has reached --max-learners (${config.maxLearners})` : "the leader is adding this member");
  }

  #checkData(previous: NonNullable<StandbyRequest["previous"]>): StandbyResponse | undefined {
    const { state, consensus } = this.#member;
    if (!state.membership.isRemoved(idOf(previous))) return this.#wait("this member has not been removed");
    const { history } = parseStamp(previous.stamp) ?? {};
    if (compareHistories(consensus.guard.history, history) === "other") {
      return { outcome: "rejected", reason: "the cluster has another history, so this member may have the only copy of its data" };
    }
    if (previous.commitIndex <= consensus.driver.commit) return undefined;
    const reason = `this member has committed index ${previous.commitIndex}, but the cluster only ${consensus.driver.commit}`;
    return { outcome: "rejected", reason };
  }

  #enqueue({ name, peerUrls }: Applicant): void {
    const seenMs = this.#member.deps.clock.monotonicMs();
    const known = this.#applicants.find((applicant) => applicant.peerUrls.join() === peerUrls.join());
    if (known !== undefined) known.seenMs = seenMs;
    else if (this.applicants().length < APPLICANTS_MAX) this.#applicants.push({ name, peerUrls, seenMs });
  }

  #wait(reason: string, fromLeader = true): StandbyResponse {
    return { outcome: "wait", reason, fromLeader, peerUrls: this.#member.state.membership.list().flatMap(({ peerUrls }) => peerUrls) };
  }
}

function idOf({ memberId }: { readonly memberId: string }): MemberId {
  return BigInt(`0x${memberId}`) as MemberId;
}

/** Returns the problem as a string. */
function parseRequest(json: string): StandbyRequest | string {
  try {
    const { name, peerUrls, previous } = JSON.parse(json) as Partial<StandbyRequest>;
    if (typeof name !== "string" || name.length > NAME_LENGTH_MAX) return `name must be a string of up to ${NAME_LENGTH_MAX} characters`;
    if (!Array.isArray(peerUrls) || !peerUrls.every((url) => typeof url === "string")) return "peerUrls must be an array of strings";
    const applicant = { name, peerUrls: checkMemberUrls(peerUrls) };
    if (previous === undefined) return applicant;
    const isValid =
      /^[0-9a-f]{1,16}$/.test(previous.memberId) && Number.isSafeInteger(previous.commitIndex) && typeof previous.stamp === "string";
    return isValid ? { ...applicant, previous } : "previous must have a memberId, a commitIndex and a stamp";
  } catch (error) {
    return EtcdError.is(error) ? error.message : "it is not a JSON object of the expected form";
  }
}
