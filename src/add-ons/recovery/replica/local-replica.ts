/** Tracks this replica's generation and any known successor, and builds its recovery status. */
import * as api from "../../../api/index.ts";
import { utf8Text } from "../../../base/bytes/bytes.ts";
import { type ClusterId, hexId } from "../../../base/ids.ts";
import { openRow } from "../../../server/state/checked-row.ts";
import { GENERATION_KEY } from "../../../server/state/meta-rows.ts";
import type { ServingMember } from "../../../server/wiring/add-ons.ts";
import { clusterDigest } from "../../continuous-backup/format/names.ts";
import { historyIdentityDigest } from "../../continuous-backup/upload/evidence.ts";
import type { MemberView, ReplicaSite } from "../../joining/recovery.contract.ts";
import { type Generation, isSameCluster, latestOf, mergeGenerations, replaces } from "../protocol/generation.ts";
import type { ReplicaData, ReplicaStatus } from "../protocol/status.ts";
import { noteKeptData } from "./kept-writes.ts";
import { notesOf, writeNotes } from "./notes.ts";
import type { QuorumObserver } from "./quorum-observer.ts";

/** For a hexadecimal cluster ID. */
export function digestOf(clusterId: string): string {
  return clusterDigest(BigInt(`0x${clusterId}`) as ClusterId);
}

export class LocalReplica {
  /** These are as in {@link ReplicaStatus}. */
  successor: Generation | undefined;
  order: ReplicaStatus["order"];
  isFounding = false;
  canRestore = false;
  isRestoring = false;
  lacksSpace = false;
  readonly observer: QuorumObserver;
  /** Undefined until the replica runs as a member. */
  member: ServingMember | undefined;
  #view: MemberView | undefined;
  readonly #site: ReplicaSite;
  #lineage: Omit<Generation, "cluster"> = { number: 1, replaces: [] };
  #hasReadRow = false;

  constructor(site: ReplicaSite, observer: QuorumObserver) {
    this.observer = observer;
    this.#site = site;
  }

  attach(member: ServingMember, view: MemberView): void {
    const known = [notesOf(this.#site.file).successor, this.successor];
    this.member = member;
    this.#view = view;
    this.isFounding = false;
    this.successor = undefined;
    for (const generation of known) this.learn(generation);
  }

  get generation(): Generation | undefined {
    const { member } = this;
    if (member === undefined) return undefined;
    const history = member.consensus.guard.historyIdentity;
    // Until its history is settled, a recovered cluster has the name from its claim. An offline
    // restore may repeat the ID of a replaced cluster, so it needs a name that matches no other.
    const unsettled = history === undefined || this.#lineage.replaces.length > 0 ? "" : "-new";
    const suffix = history?.settled === true ? `-${historyIdentityDigest(member)}` : unsettled;
    return { ...this.#lineage, cluster: clusterDigest(member.clusterId) + suffix };
  }

  get isServing(): boolean {
    return this.#view?.hasLeader === true && this.member?.publisher.published === true && this.member.whyFenced() === undefined;
  }

  /** A new member has the row once it is healed. @throws the store's error */
  async readRow(): Promise<void> {
    const { member } = this;
    if (this.#hasReadRow || member === undefined || member.state.appliedIndex === 0) return;
    const row = await member.requests.core.reading(undefined, ({ backend }) => backend.get(GENERATION_KEY));
    this.#hasReadRow = true;
    if (row === undefined) return;
    this.#lineage = mergeGenerations(this.generation as Generation, JSON.parse(utf8Text(openRow(GENERATION_KEY, row, "generation"))));
  }

  /** Compares a generation from the record or from a response with its own. */
  learn(other: Generation | undefined): void {
    const { member, generation: own, successor } = this;
    if (other === undefined) return;
    if (member === undefined || own === undefined) this.successor = latestOf(successor ?? other, [other]);
    else if (isSameCluster(other.cluster, own.cluster)) this.#lineage = mergeGenerations(own, other);
    else if (replaces(other, (successor ?? own).cluster)) {
      this.successor = other;
      member.deps.logger.warn({ generation: other.number }, "a recovery has replaced this member's cluster; it no longer serves");
      const notes = [writeNotes(this.#site.file, { successor: other }), noteKeptData(this.#site, member, own.cluster)];
      Promise.all(notes).catch((error: unknown) => member.shutdown.onError(error));
    }
  }

  status(): ReplicaStatus {
    const { client, config } = this.#site;
    const { generation, successor, canRestore, isRestoring, isFounding, order } = this;
    const hasLeader = this.#view?.hasLeader === true;
    return {
      instance: client.instance,
      name: config.name,
      generation,
      successor,
      data: this.#data(),
      hasLeader,
      canRestore,
      isRestoring,
      isFounding,
      order,
    };
  }

  #data(): ReplicaData | undefined {
    if (this.member === undefined) return undefined;
    const { state, consensus, memberId, quarantine } = this.member;
    const { log, driver } = consensus;
    if (log.last === 0 || state.alarms.list(api.AlarmType.CORRUPT).some((alarm) => alarm.memberId === memberId)) return undefined;
    const { voters } = state.confState;
    return {
      ...{ term: log.lastTerm, index: log.last, commit: driver.commit, currentTerm: driver.term, revision: state.store.revision },
      voters: voters.map(hexId),
      voter: quarantine.healer === undefined && voters.includes(memberId) ? hexId(memberId) : undefined,
      closedEarly: notesOf(this.#site.file).closedEarly === true,
      hasEarlierRelease: state.membership.formatLevel === 0,
      member: quarantine.healer === undefined ? hexId(memberId) : undefined,
      sawQuorumLoss: this.observer.sawQuorumLoss,
      withdrawnFor: notesOf(this.#site.file).withdrawnFor,
      lacksSpace: this.lacksSpace && state.appliedIndex >= driver.commit,
    };
  }
}
