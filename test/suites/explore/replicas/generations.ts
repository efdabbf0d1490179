/**
 * Replicas that run the real src/add-ons/recovery/protocol, checked against its invariants.ts.
 *
 * Time passes in ticks, and a quorum sends one heartbeat per tick. A tick waits for all steps of
 * the protocol, unless a fault delays them. A repair may come at any time, or never.
 */
import { ownerStep } from "../../../../src/add-ons/recovery/owner/owner-step.ts";
import { type Generation, latestOf, nextGeneration } from "../../../../src/add-ons/recovery/protocol/generation.ts";
import { heartbeatStep } from "../../../../src/add-ons/recovery/protocol/heartbeat-step.ts";
import type { ClusterRecord } from "../../../../src/add-ons/recovery/protocol/record.ts";
import {
  ABSENT_MS,
  currentGeneration,
  newestSurvivor,
  restorerIn,
  whyNotRecover,
} from "../../../../src/add-ons/recovery/protocol/recovery-step.ts";
import type { ReplicaData, ReplicaStatus } from "../../../../src/add-ons/recovery/protocol/status.ts";
import {
  breachOfClaim,
  breachOfComparison,
  breachOfLeases,
  breachOfWrite,
  clusterOf,
  descends,
  type Fault,
  type GenerationsBounds,
  hasQuorum,
  LOGS,
  latestCluster,
  quorumOf,
  type Replica,
  reachedBy,
  type State,
  servingIn,
  sourceOf,
  VOLUME_TIMEOUT,
  type Write,
} from "./generations-state.ts";
import { type Model, numbering, replaced, type Transition } from "./search.ts";

type Step = Transition<State>;

const TICK_MS = 10_000;
const LEASE = 2;
const EMPTY_DISK = { generation: undefined, successor: undefined, claim: undefined, log: 0, closedEarly: false };
const EMPTY_MEMORY = { leaseLeft: 0, stale: undefined, write: undefined };

export class Generations implements Model<State> {
  readonly initial: State;
  readonly #bounds: GenerationsBounds;
  readonly #failover: boolean;
  /** No decision depends on a longer time. */
  readonly #staleMax: number;
  readonly #numberOf = numbering();

  constructor(bounds: GenerationsBounds) {
    this.#bounds = bounds;
    this.#failover = bounds.mode === "failover";
    this.#staleMax = Math.max(bounds.stop ? VOLUME_TIMEOUT : ABSENT_MS / TICK_MS, ...bounds.machines.map(({ lease = LEASE }) => lease));
    const replicas = bounds.machines.map(({ lease: _, isUnrelated, ...given }, at): Replica => {
      const generation = given.log === undefined ? undefined : nextGeneration(undefined, isUnrelated ? "1" : "0");
      return { at, process: "running", isCutOff: false, lacksBucket: false, ...EMPTY_DISK, ...EMPTY_MEMORY, ...given, generation };
    });
    const clusters = [0, 1].map((id) => ({ ancestors: [], voters: replicas.filter((one) => clusterOf(one) === id).map(({ at }) => at) }));
    const first = this.#record(nextGeneration(undefined, "0"), this.#leaseMs(0), clusters[0]!.voters.length);
    const stoppedAt = bounds.stop === "recorded" ? LOGS.length - 1 : bounds.outdatedStop;
    const record: ClusterRecord = stoppedAt === undefined ? first : { ...first, ...LOGS[stoppedAt], stop: "unsaved" };
    const history = { fenced: [], wasHealthy: false, wasRecordLost: false, volumeWait: bounds.stop ? VOLUME_TIMEOUT : 0, faults: 0 };
    this.initial = { replicas, clusters, record, backup: { cluster: 0, log: bounds.backup ?? 0 }, late: [], renewed: [], ...history };
  }

  keyOf({ replicas, clusters, record, backup, late, ...rest }: State): string {
    return [...[...replicas, clusters, record ?? [], backup, late].map(this.#numberOf), ...Object.values(rest)].join(" ");
  }

  transitions(state: State): Step[] {
    const steps = state.replicas.flatMap((one) => [...this.#protocol(state, one), ...this.#surroundings(state, one)]);
    if (steps.some(({ isFair }) => isFair))
      steps.push(...this.#fault(state, "delay", () => fair("time passes early", tick(state, this.#staleMax, false))));
    // Heartbeats never end, so the check of liveness stops the clock in a finished state.
    else steps.push({ label: "time passes", next: tick(state, this.#staleMax, true), isFair: this.whyUnfinished(state) !== undefined });
    for (const write of state.late) steps.push({ ...swap(state, write), isFair: false });
    steps.push(...this.#offer(state));
    const lose = (record?: ClusterRecord): State => ({ ...withRecord(state, record), fenced: [], wasHealthy: false, wasRecordLost: true });
    const { record, backup } = this.initial;
    steps.push(...this.#fault(state, "deletion", () => fair("the record is deleted", lose())));
    steps.push(...this.#fault(state, "rollback", () => fair("the bucket is rolled back", { ...lose(record), backup })));
    return steps.map(({ label, next, isFair, breach }) => ({ label, next, isFair, breach: breach ?? breachOfLeases(next) }));
  }

  /** The exceptions are a network fault that continues, and the cases that need an operator. */
  whyUnfinished(state: State): string | undefined {
    const { replicas, record } = state;
    const running = replicas.filter((one) => one.process === "running");
    if (running.some((one) => one.isCutOff || one.lacksBucket) || replicas.some((one) => one.process === "starting")) return undefined;
    const serving = servingIn(state, this.#bounds);
    if (serving.length > 0) return serving.every((one) => clusterOf(one) === clusterOf(record)) ? undefined : "the wrong cluster serves";
    if (record === undefined) return running.some((one) => hasQuorum(state, one)) ? "the record stays missing" : undefined;
    const current = latestCluster(state, running);
    const surviving = running.map(clusterOf).filter((id) => id >= 0);
    if (surviving.some((id) => id !== current && !descends(state, current, id))) return undefined;
    if (this.#failover && surviving.length > 0) return "the survivors never fail over";
    const hasProof = this.#failover || record.offer !== undefined;
    const mayRestore = hasProof && this.#bounds.bootstrap !== false && !surviving.includes(current) && 2 * running.length > record.size;
    return mayRestore ? "the replicas never restore" : undefined;
  }

  /** `holdfastutl recover URL`, which has seen the lease end. */
  #offer(state: State): Step[] {
    const { record, replicas } = state;
    if (this.#failover || record === undefined || record.offer !== undefined) return [];
    if (!replicas.some(({ stale = 0 }) => stale * TICK_MS >= record.leaseMs)) return [];
    const next = withRecord(state, { ...record, offer: "heir", isReleased: true });
    return [{ label: "an operator offers the record", next, isFair: false }];
  }

  *#protocol(state: State, replica: Replica): Iterable<Step> {
    const { at, generation, successor, claim, write } = replica;
    if (replica.process !== "running") return;
    if (write !== undefined) return yield this.#completion(state, replica, write);
    if (claim !== undefined) return yield fair(`${at} founds cluster ${claim.cluster}`, admit({ ...state, volumeWait: 0 }, replica, claim));
    const peers = reachedBy(state, replica);
    // An applicant also names the generation that it has read.
    const named = peers.flatMap((one) => [one.generation, one.successor, one.stale === undefined ? undefined : state.record?.generation]);
    const compared = compare(state, replica, named, `${at} compares generations with its peers`);
    if (compared.breach !== undefined || compared.next.replicas[at]!.successor !== successor) yield compared;
    if (generation === undefined || successor !== undefined) {
      const hosts = servingIn(state, this.#bounds).filter((one) => peers.includes(one));
      const host = hosts.find(
        (one) => successor === undefined || latestOf(successor, [one.generation]).cluster === one.generation?.cluster,
      );
      if (host !== undefined) return yield fair(`${at} joins ${host.at}`, admit(state, replica, host.generation!, host.log));
    }
    if (replica.lacksBucket) return;
    if (hasQuorum(state, replica)) return yield* this.#heartbeat(state, replica);
    if (replica.stale === undefined)
      return yield compare(state, { ...replica, stale: 0 }, [state.record?.generation], `${at} reads the record`);
    const subsets = peers.reduce<Replica[][]>((found, peer) => found.flatMap((one) => [[...one, peer], one]), [[]]);
    for (const heard of subsets.filter((one) => one.includes(replica))) {
      const recover = (): Step | undefined => this.#recovery(state, replica, heard);
      yield* heard.length < peers.length ? this.#fault(state, "survey", recover) : [recover() ?? []].flat();
    }
  }

  *#heartbeat(state: State, replica: Replica): Iterable<Step> {
    const { record } = state;
    const { at, stale = 0 } = replica;
    const quorum = quorumOf(state, replica);
    if (state.renewed.includes(clusterOf(replica)) || quorum.some((one) => one.write !== undefined)) return;
    const facts = { own: replica.generation!, leaseMs: this.#leaseMs(at), record, staleMs: stale * TICK_MS };
    const step = heartbeatStep(facts);
    if (step.outcome === "write") {
      const write = this.#write(step.generation, step.leaseMs, quorum.length);
      return yield fair(`${at} sends a heartbeat for ${step.leaseMs} ms`, change(state, replica, { stale, write }));
    }
    if (step.outcome === "superseded")
      return yield fair(`${at} is superseded`, change(state, replica, { successor: record?.generation, leaseLeft: 0, stale }));
    if (takesRecord(facts.own, record, facts.staleMs)) {
      const leaseMs = Math.max(facts.leaseMs, (record?.leaseMs ?? 0) - facts.staleMs);
      return yield fair(`${at} takes the record`, change(state, replica, { stale, write: this.#write(facts.own, leaseMs, quorum.length) }));
    }
    const breach = breachOfComparison(state, replica, [record?.generation]);
    if (replica.stale === undefined) yield fair(`${at} waits for the record`, change(state, replica, { stale }), breach);
  }

  #recovery(state: State, replica: Replica, heard: readonly Replica[]): Step | undefined {
    const { record, replicas, backup, clusters } = state;
    if (record === undefined) return undefined;
    const silent = replicas.filter((one) => !heard.includes(one)).map(({ at }) => String(at));
    const doubt = replicas.find((one) => one.process === "starting")?.process;
    const survey = { replicas: heard.map((one) => statusOf(state, one)), silent, doubt };
    const { bootstrap = true } = this.#bounds;
    const policy = {
      failover: this.#failover,
      bootstrap,
      ephemeral: false,
      expect: replicas.length,
      volumeTimeoutMs: VOLUME_TIMEOUT * TICK_MS,
      command: "",
    };
    if (whyNotRecover(record, replica.stale! * TICK_MS, survey, policy) !== undefined) return undefined;
    const current = currentGeneration(record.generation, survey);
    const survivor = newestSurvivor(current, survey, { cluster: String(backup.cluster), ...LOGS[backup.log]! });
    if ((survivor ?? restorerIn(survey))?.instance !== String(replica.at)) return undefined;
    // Concurrent claims may share an ID, because at most one takes effect.
    const generation = nextGeneration(current, String(clusters.length));
    const write = this.#write(generation, Math.max(record.leaseMs, this.#leaseMs(replica.at)), record.size);
    // It keeps `stop` and the log position, in case its owner dies before the founding.
    const claimed = { ...record, ...write.record };
    const parent = latestCluster(state, heard);
    const next = change(state, replica, { write: { ...write, record: claimed, ancestors: [...clusters[parent]!.ancestors, parent] } });
    const label = `${replica.at} hears [${heard.map(({ at }) => at)}] and claims with ${survivor ? "its data" : "the backup"}`;
    return fair(label, next, breachOfClaim(state, this.#bounds, heard, survivor ? sourceOf(replica) : backup));
  }

  /** The write takes effect, and its sender learns that from the response or from a read. */
  #completion(state: State, { at }: Replica, write: Write): Step {
    const { label, next, breach } = swap(state, write);
    const { generation } = write.record;
    const { leaseLeft } = write;
    const sender = next.replicas[at]!;
    if (write.ancestors !== undefined)
      return fair(`${label}, and ${at} notes it`, change(next, sender, { claim: generation, successor: generation, leaseLeft }), breach);
    const informed = [sender, ...quorumOf(next, sender)];
    const renew = (one: Replica): Replica => ({ ...one, generation, leaseLeft: Math.max(leaseLeft, one.leaseLeft), closedEarly: false });
    const replicas = next.replicas.map((one) => (informed.includes(one) ? renew(one) : one));
    const renewed = union(state.renewed, [clusterOf(sender)]);
    return fair(`${label}, and ${at} shares the lease`, change({ ...next, replicas, renewed }, replicas[at]!, { stale: 0 }), breach);
  }

  /** Repairs, uploads and faults. */
  *#surroundings(state: State, replica: Replica): Iterable<Step> {
    const { at, process, write, isCutOff, lacksBucket } = replica;
    const event = (label: string, changes: Partial<Replica>, from = state): Step => ({
      label: `${at} ${label}`,
      next: change(from, replica, changes),
      isFair: false,
    });
    if (process !== "running") return yield event("returns", { process: "running" });
    if (isCutOff) yield event("reaches its peers", { isCutOff: false });
    if (lacksBucket) yield event("reaches the bucket", { lacksBucket: false });
    else if (clusterOf(replica) === clusterOf(state.record) && clusterOf(replica) !== state.backup.cluster && hasQuorum(state, replica)) {
      yield event("uploads a backup", {}, { ...state, backup: sourceOf(replica) });
    }
    const abandoned = write === undefined ? state : { ...state, late: [...state.late, { ...write, leaseLeft: 0 }] };
    yield* this.#fault(state, "pause", () => event("pauses", { process: "paused" }));
    yield* this.#fault(state, "crash", () => event("crashes", { ...EMPTY_MEMORY, process: "down" }, abandoned));
    yield* this.#fault(state, "disk", () => event("loses its disk", { ...EMPTY_MEMORY, ...EMPTY_DISK }, abandoned));
    if (write !== undefined) yield* this.#fault(state, "timeout", () => event("gets no response", { write: undefined }, abandoned));
    if (!isCutOff) yield* this.#fault(state, "partition", () => event("is cut off", { isCutOff: true }));
    if (!lacksBucket) yield* this.#fault(state, "bucket", () => event("loses the bucket", { lacksBucket: true }));
  }

  #fault({ faults }: State, kind: Fault, take: () => Step | undefined): Step[] {
    const step = faults < this.#bounds.faultsMax && this.#bounds.faults.includes(kind) ? take() : undefined;
    return step === undefined ? [] : [{ ...step, isFair: false, next: { ...step.next, faults: faults + 1 } }];
  }

  #leaseMs(at: number): number {
    return (this.#bounds.machines[at]?.lease ?? LEASE) * TICK_MS;
  }

  #write(generation: Generation, leaseMs: number, size: number): Write {
    return { record: this.#record(generation, leaseMs, size), leaseLeft: this.#failover ? leaseMs / TICK_MS : 0 };
  }

  #record(generation: Generation, leaseMs: number, size: number): ClusterRecord {
    return { generation, leaseMs, size, failover: this.#failover } as ClusterRecord;
  }
}

/** The model has no timelines, so only the record and the store can prove anything. */
function takesRecord({ cluster, replaces }: Generation, record: ClusterRecord | undefined, staleMs: number): boolean {
  const store = { name: cluster, history: cluster, formerName: undefined, replaces, replacement: undefined };
  const surroundings = { timelines: [], earlier: undefined, wasAccepted: true, mayBeUnmounted: false };
  return ownerStep({ store, record, staleMs, ephemeral: false, isStarting: false, surroundings }) === "take";
}

function fair(label: string, next: State, breach?: string): Step {
  return { label, next, isFair: true, breach };
}

function change(state: State, replica: Replica, changes: Partial<Replica>): State {
  return { ...state, replicas: replaced(state.replicas, replica.at, { ...replica, ...changes }) };
}

function union(a: readonly number[], b: readonly number[]): number[] {
  return [...new Set([...a, ...b])].sort();
}

function tick(state: State, staleMax: number, isOnTime: boolean): State {
  const less = (ticks: number): number => Math.max(0, ticks - 1);
  const replicas = state.replicas.map((one) => ({
    ...one,
    leaseLeft: less(one.leaseLeft),
    stale: one.stale === undefined ? undefined : Math.min(one.stale + 1, staleMax),
    write: one.write && { ...one.write, leaseLeft: less(one.write.leaseLeft) },
  }));
  const isHealthy = (one: Replica): boolean => clusterOf(one) === clusterOf(state.record) && !one.lacksBucket && hasQuorum(state, one);
  return { ...state, replicas, renewed: [], wasHealthy: isOnTime && state.replicas.some(isHealthy), volumeWait: less(state.volumeWait) };
}

function withRecord(state: State, record: ClusterRecord | undefined): State {
  return { ...state, record, late: [], replicas: state.replicas.map((one) => ({ ...one, stale: undefined, write: undefined })) };
}

function swap(state: State, write: Write): Step {
  const { record, ancestors } = write;
  const clusters = ancestors === undefined ? state.clusters : [...state.clusters, { ancestors, voters: [] }];
  const fenced = union(state.fenced, clusters[clusterOf(record)]!.ancestors);
  const next = { ...withRecord(state, record), clusters, fenced, volumeWait: ancestors === undefined ? 0 : state.volumeWait };
  return fair(`the ${ancestors ? "claim" : "heartbeat"} of cluster ${clusterOf(record)} takes effect`, next, breachOfWrite(state, write));
}

function compare(state: State, replica: Replica, others: readonly (Generation | undefined)[], label: string): Step {
  const own = replica.successor ?? replica.generation;
  const latest = own && latestOf(own, others);
  const next = change(state, replica, latest === own ? {} : { successor: latest, leaseLeft: 0 });
  return fair(label, next, breachOfComparison(state, next.replicas[replica.at]!, others));
}

/** A new cluster has the oldest of `LOGS`, so that only its generation makes it newer. */
function admit(state: State, replica: Replica, generation: Generation, log = 0): State {
  const id = clusterOf({ generation });
  const { ancestors, voters } = state.clusters[id]!;
  const clusters = replaced(state.clusters, id, { ancestors, voters: union(voters, [replica.at]) });
  return change({ ...state, clusters }, replica, { ...EMPTY_DISK, generation, log, stale: undefined });
}

function statusOf(state: State, replica: Replica): ReplicaStatus {
  const { generation, successor, claim, log, closedEarly, lacksBucket } = replica;
  const name = String(replica.at);
  const voters: readonly string[] | undefined = state.clusters[clusterOf(replica)]?.voters.map(String);
  const data = voters && ({ voters, voter: name, closedEarly, hasEarlierRelease: false, ...LOGS[log] } as ReplicaData);
  const hasLeader = hasQuorum(state, replica);
  return { instance: name, name, generation, successor, data, hasLeader, canRestore: !lacksBucket, isFounding: claim !== undefined };
}
