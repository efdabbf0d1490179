/** Passes a state of the model in in-sync.ts to the production code. */
import { nextVote, whyNeeded } from "../../../../src/add-ons/joining/leader/votes.ts";
import { inSyncStep, mayWithdraw, PROMISE_MS, startObstacle, syncedIndex } from "../../../../src/add-ons/recovery/protocol/in-sync-step.ts";
import type { ClusterRecord } from "../../../../src/add-ons/recovery/protocol/record.ts";
import { newestSurvivor, whyNotRecover } from "../../../../src/add-ons/recovery/protocol/recovery-step.ts";
import type { ReplicaData, ReplicaStatus } from "../../../../src/add-ons/recovery/protocol/status.ts";
import { APPLICANT, type Node, observe } from "./handover-state.ts";
import { hasLeader, type InSyncBounds, LOSS_BOUND, PROMISE, type Replica, type State, VOLUME_TIMEOUT } from "./in-sync-state.ts";

const TICK_MS = PROMISE_MS / PROMISE;
const GENERATION = { number: 1, cluster: "0", replaces: [] };
const RECOVERY = { failover: true, bootstrap: true, ephemeral: false, expect: 3, volumeTimeoutMs: VOLUME_TIMEOUT * TICK_MS, command: "" };
const VOTES = { autopilot: true, deadAfterMs: 30_000, stableAfterMs: 0, minVoters: 3, maxVoters: 3, maxLearners: 1 };

const membersOf = ({ replicas }: State): Replica[] => replicas.filter(({ role }) => role !== "removed");
/** One entry per tick, so that an index is also the rest of the permit that it justifies. */
const indexOf = ({ lacks }: Replica): number => LOSS_BOUND - (lacks?.age ?? 0);

/** Unless `noticesLag`, the leader believes that all members keep up. */
export function nextList(state: State, noticesLag: boolean): State["proposal"] {
  const { list, isRecorded, hasBucket } = state;
  const replicas = membersOf(state).map(({ id, link, hasList }) => ({
    id,
    match: Number(hasList),
    isLagging: noticesLag && link !== "connected",
    isEligible: true,
  }));
  return inSyncStep({ list: list && { ...list, index: 1 }, recordedIndex: Number(isRecorded), hasBucket, replicas });
}

export function syncedLeftIn(state: State): number {
  const replicas = membersOf(state).map((one) => ({ id: one.id, match: indexOf(one) }));
  return Math.min(LOSS_BOUND, syncedIndex(state.list && { ...state.list, index: 1 }, replicas));
}

export function withdraws(state: State, bounds: InSyncBounds, { sincePromise }: Replica): boolean {
  return mayWithdraw(recordOf(state, bounds), state.recordAge * TICK_MS, sincePromise * TICK_MS);
}

/** For a new replica that has waited long enough to be listed. */
export function becomesReady({ newcomer, leaseLeft }: State): boolean {
  const bucket = newcomer === "tested" ? "works" : "unavailable";
  return startObstacle({ isNew: true, bucket, hasLease: leaseLeft > 0, isUnlisted: true, waitedMs: Infinity }) === undefined;
}

/** The survivor that claims after this survey, if any. */
export function claimant(state: State, bounds: InSyncBounds, heard: readonly Replica[], empty: number): Replica | undefined {
  const voters: readonly string[] = state.replicas.filter(({ role }) => role === "voter").map(({ id }) => id);
  const survivors = heard.map((one): ReplicaStatus => {
    const notes = { sawQuorumLoss: one.sawQuorumLoss, withdrawnFor: one.isNoteUnseen ? undefined : one.withdrawn };
    const index = LOSS_BOUND - (one.lacks?.span ?? -1);
    return {
      ...emptyReplica(one.id),
      generation: GENERATION,
      data: { term: 1, index, voters, voter: one.id, member: one.id, ...notes } as ReplicaData,
    };
  });
  const survey = { replicas: [...survivors, ...Array.from({ length: empty }, () => emptyReplica("new"))], doubt: undefined, silent: [] };
  if (whyNotRecover(recordOf(state, bounds), state.recordAge * TICK_MS, survey, RECOVERY) !== undefined) return undefined;
  return state.replicas[Number(newestSurvivor(GENERATION, survey, undefined)?.name)];
}

/** Whether three replicas without data restore immediately. */
export function restoresNow(fields: Pick<ClusterRecord, "stop" | "isReleased">): boolean {
  const record = { generation: GENERATION, size: 3, leaseMs: TICK_MS, failover: true, ...fields } as unknown as ClusterRecord;
  return whyNotRecover(record, 0, { replicas: ["a", "b", "c"].map(emptyReplica), doubt: undefined, silent: [] }, RECOVERY) === undefined;
}

/** The leader's next change of the votes, and its consents. Reports reach it immediately. */
export function handoverSteps(state: State): { readonly kind: string; readonly id: string }[] {
  const nodes = state.replicas.map(
    (one): Node => ({
      ...APPLICANT,
      role: one.role,
      link: hasLeader(state, one) ? "connected" : "down",
      report: one.intent ?? "stay",
      closing: one.intent && "overdue",
    }),
  );
  const observation = observe({ nodes, leader: Number(state.leader), budget: {} }, []);
  const vote = nextVote(observation, VOTES);
  const closing = observation.members.filter(({ intent }) => intent !== undefined);
  return [
    ...(vote === undefined ? [] : [{ kind: vote.kind, id: vote.member.name }]),
    ...closing.filter((one) => one.isLearner && one.intent === "leave").map(({ name }) => ({ kind: "remove", id: name })),
    ...closing.filter((one) => whyNeeded(one, observation, VOTES) === undefined).map(({ name }) => ({ kind: "release", id: name })),
  ];
}

function recordOf({ inSync }: State, { lease = 0, promises }: InSyncBounds): ClusterRecord {
  return {
    generation: GENERATION,
    size: 3,
    leaseMs: lease * TICK_MS,
    failover: !promises,
    inSync,
    nonce: "current",
  } as unknown as ClusterRecord;
}

function emptyReplica(name: string): ReplicaStatus {
  return { instance: name, name, hasLeader: false, canRestore: true, isFounding: false };
}
