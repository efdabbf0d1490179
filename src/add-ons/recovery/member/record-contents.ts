import { hexId, type MemberId } from "../../../base/ids.ts";
import type { ServingMember } from "../../../server/wiring/add-ons.ts";
import { hasPeers } from "../../joining/protocol.ts";
import { nextPair } from "../protocol/pair-step.ts";
import type { ClusterRecord, RecordedPair } from "../protocol/record.ts";
import type { RecoveryContext } from "../replica/context.ts";
import { type Agreement, agreementOf } from "./agreement.ts";
import type { Beat } from "./lease.ts";
import type { LeaseReport, PeerReports } from "./peer-reports.ts";
import type { Permit } from "./permit.ts";

interface Writer {
  readonly failsOver: boolean;
  readonly permit: Permit;
  readonly report: LeaseReport;
  readonly reports: PeerReports;
}

export class RecordContents {
  readonly #context: RecoveryContext;
  readonly #member: ServingMember;
  readonly #own: Writer;

  constructor(context: RecoveryContext, member: ServingMember, own: Writer) {
    this.#context = context;
    this.#member = member;
    this.#own = own;
  }

  failoverFields(previous: ClusterRecord | undefined, isCaughtUp: boolean): Omit<Beat, "ageMs" | "leaseMs"> {
    const { state, deps } = this.#member;
    const id = state.storesInSync ? (previous?.id ?? deps.random.bits64().toString(16)) : undefined;
    const { failsOver, pauses } = this.agreement(id, previous);
    if (!state.storesInSync || !this.#own.failsOver) return { failover: pauses, id };
    // A claim lists the replicas of the replaced cluster.
    const repeated = (previous?.inSync ?? []).filter((one) => state.inSync?.awaited?.includes(one));
    if (!isCaughtUp) return { failover: pauses, id, inSync: failsOver ? repeated : undefined };
    // The list in the log is outdated after a time under a leader without failover.
    const listed = (state.inSync?.listed ?? []).filter((one) => this.#own.permit.isSynced || previous?.inSync?.includes(one));
    return { failover: pauses, id, inSync: failsOver ? listed : undefined, listIndex: state.appliedIndex };
  }

  pair(id: string | undefined, previous: ClusterRecord, isCaughtUp: boolean): RecordedPair | undefined {
    const { appliedTerm: term, appliedIndex: index } = this.#member.state;
    return nextPair(previous.pair, { members: this.#pairMembers(id, previous), applied: { term, index }, isCaughtUp });
  }

  agreement(id: string | undefined, previous: ClusterRecord | undefined): Agreement {
    const { state, memberId } = this.#member;
    const started = state.membership.list().filter((one) => one.id !== memberId && one.name !== "");
    const peers = started.map(({ id: peer, name }) => ({ name, report: this.#own.reports.of(peer) }));
    return agreementOf({ ...this.#own.report, contentId: id }, peers, state.membership.formatLevel, previous);
  }

  members(): Pick<ClusterRecord, "size" | "peerUrls"> {
    const { peers, config } = this.#member;
    const urls = [...config.initialAdvertisePeerUrls, ...peers.ids().flatMap((id) => peers.urlsOf(id))];
    return { size: 1 + peers.ids().filter((id) => peers.isConnected(id)).length, peerUrls: hasPeers(this.#context.replica) ? urls : [] };
  }

  position(previous: ClusterRecord | undefined): Pick<ClusterRecord, "term" | "index" | "revision" | "timeline" | "timeMs"> {
    const { consensus, state, backup, deps } = this.#member;
    const timeline = backup?.timeline ?? previous?.timeline;
    return {
      term: consensus.driver.term,
      index: state.appliedIndex,
      revision: state.store.revision,
      timeline,
      timeMs: deps.clock.wallMs(),
    };
  }

  /** A change of these must not wait for the next regular heartbeat. */
  urgentFacts(id: string | undefined): string {
    const { state, backup } = this.#member;
    const failover = this.#own.failsOver && [state.inSync?.listed, this.agreement(id, undefined), this.#own.permit.isSynced];
    return JSON.stringify([this.members(), state.membership.formatLevel, backup?.timeline, failover, this.#pairMembers(id, undefined)]);
  }

  /** A member that has not reported yet counts as it did in the `previous` heartbeat. */
  #pairMembers(recordId: string | undefined, previous: ClusterRecord | undefined): string[] | undefined {
    const { state, memberId } = this.#member;
    if (state.membership.size !== 2 || !this.agreement(recordId, previous).failsOver) return undefined;
    // Neither could take over yet, and a recorded pair would also keep them from failing over.
    if (state.confState.voters.length === 2 && !state.inSync?.complete?.length) return undefined;
    const ids = state.membership.list().map(({ id }) => id);
    const takesOver = (id: MemberId): boolean => {
      const report = id === memberId ? this.#own.report : this.#own.reports.of(id);
      return (report === undefined ? previous?.pair?.members.includes(hexId(id)) : report.takesOver) === true;
    };
    return ids.every(takesOver) ? ids.map(hexId) : undefined;
  }
}
