/**
 * Empty replicas that run the real `applicantStep`, checked against the invariants in its header.
 *
 * Each round has any DNS view, and loses any of its responses. A replica keeps only its record
 * between rounds, so each round may also be the first after a restart.
 */
import { type ApplicantStep, applicantStep, founderOf, type Round } from "../../../../src/add-ons/joining/applicant/applicant-step.ts";
import type { JoinResponse } from "../../../../src/add-ons/joining/protocol.ts";
import type { ReplicaRecord } from "../../../../src/add-ons/joining/replica-record.ts";
import type { IdentityJson } from "../../../../src/server/directory/identity-file.ts";
import { type Model, numbering, replaced, type Transition } from "./search.ts";

export interface FoundingBounds {
  readonly replicas: number;
  /** `bootstrapExpect`. */
  readonly expect: number;
  /** How many responses may be in flight concurrently while their senders continue. */
  readonly delayed: number;
  readonly diskLosses: number;
  /** These replicas were restored from one backup. */
  readonly restored?: readonly number[];
}

interface Replica {
  readonly record: ReplicaRecord;
  readonly restored: string | undefined;
  readonly memberOf?: string | undefined;
}

interface State {
  readonly replicas: readonly Replica[];
  /** Each arrives in its receiver's next round. */
  readonly delayed: readonly { readonly from: number; readonly to: number; readonly response: JoinResponse }[];
  /** The data directories that have taken part in a founding. */
  readonly founders: readonly string[];
  readonly diskLosses: number;
}

interface Outcome extends ApplicantStep {
  readonly label: string;
  readonly isFair: boolean;
  readonly hasSeenCluster: boolean;
  /** The data directories with which it founds. Undefined for one that has not responded. */
  readonly founders: readonly (string | undefined)[];
}

const SILENT: JoinResponse = { outcome: "silent", reason: "no response" };

export class Founding implements Model<State> {
  readonly initial: State;
  readonly #bounds: FoundingBounds;
  readonly #numberOf = numbering();
  readonly #outcomes = new Map<string, readonly Outcome[]>();

  constructor(bounds: FoundingBounds) {
    this.#bounds = bounds;
    const replicas = Array.from({ length: bounds.replicas }, (_, at) => ({
      record: { id: `disk-${at}`, clusters: [] },
      restored: bounds.restored?.includes(at) === true ? "backup" : undefined,
    }));
    this.initial = { replicas, delayed: [], founders: [], diskLosses: 0 };
  }

  keyOf({ replicas, delayed, founders }: State): string {
    return [...replicas, delayed, founders].map(this.#numberOf).join();
  }

  *transitions(state: State): Iterable<Transition<State>> {
    const { replicas, delayed, diskLosses } = state;
    const current = replicas.map(responseOf);
    for (const [at, replica] of replicas.entries()) {
      const { record } = replica;
      const rest = { ...state, delayed: delayed.filter(({ to }) => to !== at) };
      const become = (next: Replica): State => ({ ...rest, replicas: replaced(replicas, at, next) });
      if (diskLosses < this.#bounds.diskLosses) {
        const next = become({ record: { id: `${record.id}+`, clusters: [] }, restored: undefined });
        yield { label: `${at} loses its disk`, isFair: false, next: { ...next, diskLosses: diskLosses + 1 } };
      }
      if (replica.memberOf !== undefined) continue;
      if (record.founding !== undefined) {
        yield { label: `${at} serves`, isFair: true, next: become({ ...replica, memberOf: record.founding }) };
        continue;
      }
      const responses = replaced<JoinResponse>(current, at, { outcome: "self" });
      for (const { from, to, response } of delayed) if (to === at) responses[from] = response;
      for (const [from, response] of current.entries()) {
        if (delayed.length === this.#bounds.delayed || responses[from] !== response) continue;
        const more = [...delayed, { from, to: at, response }].sort((a, b) => a.to - b.to || a.from - b.from);
        yield { label: `${from} sends a slow response to ${at}`, isFair: false, next: { ...state, delayed: more } };
      }
      for (const outcome of this.#outcomesOf(replica, responses, unusedNonce(state, record.id))) {
        const { label, isFair, action, applyTo } = outcome;
        const stored = action.outcome === "found" ? { ...outcome.record, founding: `cluster-of-${record.id}` } : outcome.record;
        const next = become({ ...replica, record: stored, memberOf: action.outcome === "join" ? applyTo : undefined });
        const founders = action.outcome === "found" ? [...state.founders, ...outcome.founders.map(String)].sort() : state.founders;
        yield { label, isFair, next: { ...next, founders }, breach: breachOf(state, record, outcome) };
      }
    }
  }

  /** The exceptions are the documented cases that need an operator. */
  whyUnfinished({ replicas }: State): string | undefined {
    const running = new Set(replicas.flatMap(({ memberOf }) => memberOf ?? []));
    const hasLostFounder = replicas.some(
      ({ record: { pledge, clusters } }) =>
        clusters.some((id) => !running.has(id)) || (pledge !== undefined && !replicas.some(({ record }) => record.id === pledge.to)),
    );
    const waiting = replicas.findIndex(({ memberOf }) => memberOf === undefined);
    return waiting < 0 || hasLostFounder || running.size > 1 ? undefined : `${waiting} never becomes a member`;
  }

  /** The distinct results of all rounds in which the replicas would respond like this. */
  #outcomesOf(replica: Replica, responses: readonly JoinResponse[], nonce: string): readonly Outcome[] {
    const key = [replica, ...responses].map(this.#numberOf).join() + nonce;
    const known = this.#outcomes.get(key);
    if (known !== undefined) return known;
    const { record, restored } = replica;
    const own = String(responses.findIndex(({ outcome }) => outcome === "self"));
    const distinct = new Map<string, Outcome>();
    for (const { founders: urls, responses: received, contactedBy, hasListened } of roundsWith(responses, own)) {
      const { expect } = this.#bounds;
      const round = {
        founders: urls,
        responses: received,
        contactedBy,
        hasListened,
        ownUrls: [own],
        expect,
        bootstrap: true,
        restored,
        nonce,
      };
      const step = applicantStep(record, round);
      const founders = step.action.outcome === "found" ? urls.map((url) => (url === own ? record.id : diskOf(received.get(url)))) : [];
      const hasSeenCluster = contactedBy.length > 0 || [...received.values()].some((one) => "cluster" in one);
      const result = `${step.action.outcome} ${step.applyTo ?? ""} [${step.record.clusters}] ${step.record.pledge?.attempt ?? ""}`;
      const identity = `${result} ${founders} ${hasSeenCluster}`;
      if (distinct.has(identity)) continue;
      const label = `${own} resolves [${urls}], hears [${[...received.keys()].filter((url) => received.get(url) !== SILENT)}]: ${result}`;
      distinct.set(identity, { ...step, label, isFair: distinct.size === 0, hasSeenCluster, founders });
    }
    const outcomes = [...distinct.values()];
    this.#outcomes.set(key, outcomes);
    return outcomes;
  }
}

/** The first round has no fault. A replica's URL is its position. */
function* roundsWith(
  all: readonly JoinResponse[],
  own: string,
): Iterable<Pick<Round, "founders" | "responses" | "contactedBy" | "hasListened">> {
  const urls = all.map((_, at) => String(at));
  const contacts = [[], ...[...new Set(all.flatMap((one) => ("cluster" in one ? one.cluster.id : [])))].map((id) => [id])];
  const subsets = urls.reduce<string[][]>((found, url) => found.flatMap((one) => [[...one, url], one]), [[]]);
  for (const founders of subsets) {
    for (const heard of subsets.filter((one) => one.includes(own))) {
      const responses = new Map(founders.map((url) => [url, SILENT]));
      for (const url of heard) responses.set(url, all[Number(url)] as JoinResponse);
      for (const contactedBy of contacts) for (const hasListened of [true, false]) yield { founders, responses, contactedBy, hasListened };
    }
  }
}

function responseOf({ record, restored, memberOf }: Replica): JoinResponse {
  if (memberOf === undefined) return { outcome: "no-cluster", founder: founderOf(record, restored) };
  return { outcome: "join", identity: {} as IdentityJson, cluster: { id: memberOf, peerUrls: [], fromLeader: true } };
}

function diskOf(response: JoinResponse | undefined): string | undefined {
  return response?.outcome === "no-cluster" ? response.founder.id : undefined;
}

/** A value that appears nowhere is as good as a random one, and needs no bound on the attempts. */
function unusedNonce({ replicas, delayed }: State, id: string): string {
  const used = [
    ...replicas.map(({ record }) => record.pledge?.attempt),
    ...delayed.map(({ response }) => ("founder" in response ? response.founder.pledge?.attempt : undefined)),
  ];
  for (let count = 0; ; count += 1) if (!used.includes(`${id}/${count}`)) return `${id}/${count}`;
}

function breachOf(state: State, before: ReplicaRecord, { record, action, applyTo, founders, hasSeenCluster }: Outcome): string | undefined {
  const stored = (id: string): ReplicaRecord | undefined => state.replicas.find((one) => one.record.id === id)?.record;
  const { pledge, clusters } = before;
  if (hasSeenCluster || clusters.length > 0) {
    if (action.outcome === "found" || record.pledge !== undefined) return "a replica founds or pledges after it has seen a cluster";
    if (record.clusters.length === 0 || (clusters.length > 0 && `${clusters}` !== `${record.clusters}`))
      return "a replica forgets its cluster";
    return applyTo === undefined || record.clusters.includes(applyTo) ? undefined : "a replica joins a second cluster";
  }
  if (pledge !== undefined && pledge.to !== before.id && record.pledge?.attempt !== pledge.attempt) {
    if (stored(pledge.to)?.pledge?.attempt === pledge.attempt) return "a pledge ends while its attempt continues";
  }
  for (const id of founders) {
    if (id === undefined) return "a replica founds with a silent founder";
    if (state.founders.includes(id)) return `${id} is a founder of two clusters`;
    // Since its response, it may have lost its disk or seen a cluster.
    const founder = stored(id);
    if (founder?.clusters.length === 0 && (pledge === undefined || founder.pledge?.attempt !== pledge.attempt)) {
      return `a replica founds without the pledge of ${id}`;
    }
  }
  return undefined;
}
