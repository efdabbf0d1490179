/**
 * The state machine of a process that is not a member yet. It is a pure function from the durable
 * record and one round of responses to the next record. The process stores that record before it
 * acts or responds by it.
 *
 * Invariants:
 * 1. A replica that has seen a cluster of its service never founds or pledges, and joins no other.
 * 2. A replica founds only if all its founders, itself included, have pledged to this attempt.
 * 3. A pledge ends only when its receiver shows that it has given that attempt up. Silence ends
 *    nothing.
 * 4. A replica founds or pledges only if a founder has an operator's word, or a restored store.
 *
 * So two clusters can arise only from founders that have no data directory in common.
 *
 * The steps of founding:
 * 1. Voters contact every listed address at which they have no connected member, once a second.
 * 2. A replica records the first cluster of its service that responds or makes contact. It never
 *    founds after that, and joins no other cluster.
 * 3. Otherwise it listens for 1.5 s. Every address that it knows must then respond as an empty
 *    replica of its service. An address counts for 10 s after it has left DNS.
 * 4. The first founder records an attempt. The others record a pledge to it.
 * 5. With all pledges, it creates a cluster as its only member, with a random suffix on the token.
 *
 * A replica that was restored as a single-node cluster is a founder with data, and comes first. The
 * leader admits another one only if the cluster began with the same backup. Any other single-node
 * directory serves in a service for the first time only if no other cluster of it responds. Without
 * a backup, another replica must also have joined it (`member/join-loop.ts`).
 */
import { type Decision, type Founder, fromMembers, type JoinResponse, mostDecisive, type Responses } from "../protocol.ts";
import { type ReplicaRecord, SOME_CLUSTER } from "../replica-record.ts";

export interface Round {
  readonly ownUrls: readonly string[];
  /** The peer URLs of the founders. The first one founds. */
  readonly founders: readonly string[];
  /** The fewest founders of a cluster. */
  readonly expect: number;
  /** From the founders, and from every other address at which a member may run. */
  readonly responses: Responses;
  /** Clusters of this service whose members have contacted this process. */
  readonly contactedBy: readonly string[];
  /** Running members have had the time to contact this process. */
  readonly hasListened: boolean;
  /** An empty cluster may start. Otherwise `advice` may say how to permit that. */
  readonly bootstrap: boolean;
  readonly advice?: string | undefined;
  /** See `JoinRequest.restored`. */
  readonly restored: string | undefined;
  /** Random, for a new attempt. */
  readonly nonce: string;
}

export interface ApplicantStep {
  readonly record: ReplicaRecord;
  /** A wait without a reason is an ordinary part of the start. */
  readonly action:
    | Extract<Decision, { outcome: "join" | "reject" }>
    | { readonly outcome: "found" }
    | { readonly outcome: "wait"; readonly reason?: string };
  /** The cluster that the next request names. */
  readonly applyTo?: string | undefined;
}

type Listed = Founder & { readonly url: string };

export function applicantStep(record: ReplicaRecord, round: Round): ApplicantStep {
  const seen = [...new Set([...round.contactedBy, ...fromMembers(round.responses).map(({ cluster }) => cluster.id)])];
  const isFirstSight = seen.length > 0 && record.clusters.every((id) => id === SOME_CLUSTER);
  if (isFirstSight) return join({ id: record.id, clusters: seen }, round);
  return record.clusters.length > 0 ? join(record, round) : found(record, round);
}

/** What a replica with that record states about itself. */
export function founderOf({ id, clusters, pledge }: ReplicaRecord, restored: string | undefined): Founder {
  return { id, knowsCluster: clusters.length > 0, restored, pledge };
}

function join(record: ReplicaRecord, { responses }: Round): ApplicantStep {
  const known = fromMembers(responses).filter(({ cluster }) => record.clusters.includes(cluster.id));
  const response = mostDecisive(known);
  if (response === undefined) {
    const advice = "if it is gone for good, empty this replica's data directory and restart it";
    return wait(record, `this replica knows cluster ${record.clusters}, but no member of it responds (${listOf(responses)}); ${advice}`);
  }
  const ids = new Set(known.map(({ cluster }) => cluster.id));
  const origins = new Set(known.flatMap(({ cluster }) => cluster.origin ?? []));
  if (ids.size > 1 || origins.size > 1) {
    return wait(record, `the peers belong to different clusters (${listOf(responses)}); stop the members of the wrong one`);
  }
  const action = response.outcome === "resume" || response.outcome === "stop" ? { outcome: "wait" as const } : response;
  return { record, action, applyTo: response.cluster.id };
}

function found(record: ReplicaRecord, round: Round): ApplicantStep {
  const { id, pledge } = record;
  const free: ReplicaRecord = { id, clusters: [] };
  if (pledge !== undefined && pledge.to !== id) {
    const receiver = [...round.responses.values()].flatMap((one) =>
      "founder" in one && one.founder.id === pledge.to ? one.founder : [],
    )[0];
    if (receiver === undefined || receiver.knowsCluster) {
      const advice = "if it is gone for good, empty the data directories of all replicas and restart them";
      return wait(record, `the first founder may have created the cluster, but no member responds; ${advice}`);
    }
    return wait(receiver.pledge?.attempt === pledge.attempt ? record : free);
  }
  const founders = foundersIn(record, round);
  if (typeof founders === "string") return wait(free, lacksWord(round) ? `${founders}; ${round.advice}` : founders);
  const first = founders.find(({ restored }) => restored !== undefined) ?? (founders[0] as Listed);
  if (!round.bootstrap && first.restored === undefined)
    return wait(free, round.advice ?? "no member of a cluster responds, and bootstrap is disabled");
  if (!round.hasListened) return wait(free);
  if (first.id !== id) {
    if (first.pledge?.to === first.id) return wait({ ...free, pledge: first.pledge });
    return wait(free, `the first founder, ${first.url}, has not created the cluster yet`);
  }
  if (pledge === undefined) return wait({ ...free, pledge: { to: id, attempt: round.nonce } });
  const missing = founders.filter((founder) => founder.pledge?.attempt !== pledge.attempt).map(({ url }) => url);
  if (missing.length === 0) return { record, action: { outcome: "found" } };
  return wait(record, `these members do not agree that the founders are ${round.founders}, in this order: ${missing.join(", ")}`);
}

/**
 * Nothing speaks against a first deployment, so the operator need not wait for the other founders.
 */
function lacksWord({ bootstrap, advice, restored, responses }: Round): boolean {
  const mayBeEmpty = (one: JoinResponse): boolean =>
    "founder" in one ? !one.founder.knowsCluster && one.founder.restored === undefined : ["self", "silent"].includes(one.outcome);
  return !bootstrap && advice !== undefined && restored === undefined && responses.values().every(mayBeEmpty);
}

/** The founders in their order, or why no cluster can be founded now. */
function foundersIn(record: ReplicaRecord, { ownUrls, founders, expect, responses, restored }: Round): readonly Listed[] | string {
  const doubts = new Map<string, JoinResponse>();
  for (const [url, response] of responses) {
    // A firewall may keep a process from reaching itself, so only a response counts against it.
    if (response.outcome === "self" || (response.outcome === "silent" && ownUrls.includes(url))) continue;
    if (ownUrls.includes(url)) return `another process responds at this member's URL ${url}`;
    const isEmpty = "founder" in response && !response.founder.knowsCluster;
    // Among the founders, a stranger may be this service under its previous name or token.
    const isStranger = response.outcome === "other-service" && !founders.includes(url);
    if (!isEmpty && !isStranger) doubts.set(url, response);
  }
  if (doubts.size > 0) return `these members are not in a cluster and have not confirmed that they have no data: ${listOf(doubts)}`;
  const listed = founders.map((url): Listed => {
    const response = responses.get(url);
    return { ...(response !== undefined && "founder" in response ? response.founder : founderOf(record, restored)), url };
  });
  const count = new Set(listed.map(({ id }) => id)).size;
  if (count < expect) return `the founders are ${count} of the ${expect} replicas that a new cluster needs (bootstrapExpect)`;
  if (new Set(listed.flatMap((founder) => founder.restored ?? [])).size > 1) {
    return "the replicas were restored from different backups; keep one of those data directories and empty the others";
  }
  return listed;
}

function wait(record: ReplicaRecord, reason?: string): ApplicantStep {
  return { record, action: reason === undefined ? { outcome: "wait" } : { outcome: "wait", reason } };
}

function listOf(responses: Responses): string {
  const texts = [...responses].flatMap(([url, response]) => {
    if (response.outcome === "self") return [];
    if ("cluster" in response) return `${url} is in cluster ${response.cluster.id}`;
    if ("founder" in response) return `${url} ${response.founder.knowsCluster ? "waits for a cluster that it knows" : "has no data"}`;
    return response.outcome === "other-service" ? `${url} belongs to another service: ${response.reason}` : `${url}: ${response.reason}`;
  });
  return texts.sort().join(", ") || "there is no other address";
}
