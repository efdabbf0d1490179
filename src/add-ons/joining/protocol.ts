/**
 * The messages of the join protocol (docs/internals/adr/0017-joining.md). A process repeats one
 * request, and the leader responds with what it may do. Ids are hexadecimal.
 *
 * Invariant: a replica without data joins only a cluster of its own service. An address is only a
 * place to send a request.
 */
import { EtcdError } from "../../base/errors.ts";
import type { LogIndex, Term } from "../../base/ids.ts";
import type { ConfigProblem } from "../../config/config-error.ts";
import { checkMemberUrls } from "../../server/config/member-urls.ts";
import type { IdentityJson } from "../../server/directory/identity-file.ts";
import type { Intent } from "../../server/member/add-ons.contract.ts";
import type { Service } from "./service.ts";

/** The settings of a member that `joinCluster` or `holdfast join` runs. */
export interface ReplicaConfig {
  readonly service: Service;
  /** Without it, the replicas are at `service.peers`. `url` has the name as its host. */
  readonly dns?: { readonly url: string; readonly expect: number } | undefined;
  /** Whether it may found an empty cluster. Undefined: after `holdfastutl init`. */
  readonly bootstrap: boolean | undefined;
  readonly maxVoters: number;
  /** Its disk does not outlive it. Otherwise only leaving lowers the number of voters. */
  readonly ephemeral: boolean;
  readonly failover: boolean;
  /** `autopilotMinVoters` is the default of `joinCluster`, and not the user's setting. */
  readonly impliesMinVoters?: boolean | undefined;
  /** The cluster that this process has used before. */
  readonly knownCluster?: string | undefined;
  /** An operator runs it as a server, so `member remove` stops it and `member update` holds. */
  readonly isStandalone: boolean;
  /** Only authentication can protect its client port, so it neither joins nor founds a cluster without it. */
  readonly openClientPort?: ConfigProblem | undefined;
}

/** False for a store that only one machine uses. */
export function hasPeers({ dns, service }: ReplicaConfig): boolean {
  return dns !== undefined || service.peers.length > 0;
}

/** The number of replicas that the settings name. 0 for a store that only one machine uses. */
export function expectedReplicas({ dns, service }: ReplicaConfig): number {
  return dns?.expect ?? service.peers.length;
}

export interface JoinRequest {
  readonly name: string;
  readonly peerUrls: readonly string[];
  /** Random, and new with each start. */
  readonly instance: string;
  /** Absent unless the process is a replica. */
  readonly service?: Service | undefined;
  /** It votes only to replace a dead voter. */
  readonly isStandby?: boolean | undefined;
  /** The cluster that it knows. A request without one changes nothing. */
  readonly clusterId?: string | undefined;
  /** The origin of its data, if that is a restored backup from which it has not served yet. */
  readonly restored?: string | undefined;
  /** Present if it runs as a member. */
  readonly member?: RequestingMember | undefined;
  /** A replica's status (src/add-ons/recovery). Its responses have the same field. */
  readonly recovery?: unknown;
}

export interface RequestingMember {
  readonly id: string;
  readonly commitIndex: LogIndex;
  /** Its history stamp. */
  readonly stamp: string;
  /** It joins again even if an operator has removed it. */
  readonly returns?: boolean | undefined;
  /** It is a learner that has caught up. */
  readonly awaitsVote?: boolean | undefined;
  readonly intent?: Intent | undefined;
}

/** A founder's durable promise to one attempt at founding. */
export interface Pledge {
  /** The `id` of the founder that makes the attempt. */
  readonly to: string;
  readonly attempt: string;
}

/** The state of a replica that is not a member yet. */
export interface Founder {
  /** Identifies its data directory. */
  readonly id: string;
  readonly knowsCluster: boolean;
  readonly restored?: string | undefined;
  readonly pledge?: Pledge | undefined;
  /** It has an operator's word that a new cluster may start. */
  readonly hasWord?: boolean | undefined;
}

export interface ClusterView {
  readonly id: string;
  /** The origin of its history, if that is known. */
  readonly origin?: string | undefined;
  readonly peerUrls: readonly string[];
  readonly fromLeader: boolean;
  /** Absent if the responder does not say. */
  readonly hasAuthentication?: boolean | undefined;
  /** The leader's store was accepted at a backup URL. */
  readonly hasBackup?: boolean | undefined;
  readonly responder?: { readonly id: string; readonly peerUrls: readonly string[] } | undefined;
  /** Never sent. The responder does not speak this protocol, and so has not compared the services. */
  readonly unchecked?: true | undefined;
}

export type Decision =
  /** Continue as this member. */
  | { readonly outcome: "resume" }
  /** Start as this new member. `byLog`: the leader may be etcd, which cannot heal a member. */
  | { readonly outcome: "join"; readonly identity: IdentityJson; readonly byLog?: boolean }
  /**
   * `needsRoot`: only a client with the root role may add a member. `isUnsupported`: the responder
   * admits no process by itself.
   */
  | { readonly outcome: "wait"; readonly reason: string; readonly needsRoot?: boolean; readonly isUnsupported?: boolean }
  /** `isForked`: the process has data that the cluster lacks. */
  | { readonly outcome: "reject"; readonly reason: string; readonly isForked?: boolean }
  /**
   * The quorum does not depend on this member. Valid in that term, or for good once it has left.
   * `isLast`: all other members have stopped, or may.
   */
  | { readonly outcome: "stop"; readonly term: Term; readonly hasLeft: boolean; readonly isLast?: boolean };

export type MemberResponse = Decision & { readonly cluster: ClusterView };

export type JoinResponse =
  | MemberResponse
  | { readonly outcome: "no-cluster"; readonly founder: Founder }
  /** The request has reached its own sender. */
  | { readonly outcome: "self" }
  /** "silent" is never sent. It stands for a request without a usable response, by `isTls` because of TLS. */
  | { readonly outcome: "other-service" | "other-cluster" | "invalid" | "silent"; readonly reason: string; readonly isTls?: boolean };

/** Responses by the peer URL that they came from. */
export type Responses = ReadonlyMap<string, JoinResponse>;

/** How a member reaches processes that may not be members. */
export interface JoinNetwork {
  /** Rejects only when this member is closed. */
  request(url: string, request: JoinRequest, timeoutMs: number): Promise<JoinResponse>;
  /** The peer URLs behind a URL with a DNS name. Empty if it does not resolve. */
  resolve(url: string): Promise<readonly string[]>;
}

/** The most members of a cluster of replicas: 30, their successors in a deploy, and some dead ones. */
export const MEMBERS_MAX = 64;
export const MAX_VOTERS_DEFAULT = 7;
export const MOVE_TO_TLS = 'to move a running cluster to TLS, first deploy with allowPlaintext: "all" (--allow-plaintext=all)';
const TEXT_LENGTH_MAX = 1024;

const isText = (value: unknown): boolean => typeof value === "string" && value.length <= TEXT_LENGTH_MAX;
const isTexts = (value: unknown): boolean => Array.isArray(value) && value.every(isText);
const isId = (value: unknown): boolean => typeof value === "string" && /^[0-9a-f]{1,16}$/.test(value);

/** Returns the problem as a string. */
export function parseRequest(json: string): JoinRequest | string {
  try {
    const request = JSON.parse(json) as JoinRequest;
    const { name, instance, peerUrls, service, clusterId, member } = request;
    if (!isText(name) || !isText(instance) || !isTexts(peerUrls)) return "it needs a name, an instance and peerUrls";
    if (service !== undefined && !(isText(service.token) && isTexts(service.names) && isTexts(service.peers)))
      return "service needs a token, names and peers";
    if ((clusterId !== undefined || member !== undefined) && !isId(clusterId)) return "clusterId is not a hexadecimal id";
    if (member !== undefined && !(isId(member.id) && Number.isSafeInteger(member.commitIndex) && isText(member.stamp)))
      return "member needs an id, a commitIndex and a stamp";
    return { ...request, peerUrls: checkMemberUrls(peerUrls) };
  } catch (error) {
    return EtcdError.is(error) ? error.message : "it is not a JSON object of the expected form";
  }
}

/** A stale address can respond with anything. @throws if it is not a response */
export function parseResponse(json: string): JoinResponse {
  const response = JSON.parse(json) as JoinResponse;
  const isValid =
    "cluster" in response
      ? isId(response.cluster.id) && isTexts(response.cluster.peerUrls) && isId(response.cluster.responder?.id)
      : response.outcome === "no-cluster"
        ? isText(response.founder.id)
        : ["self", "other-service", "other-cluster", "invalid"].includes(response.outcome);
  if (!isValid) throw new Error("the response is not from a holdfast member");
  return response;
}

/** Serves a request, from JSON to JSON. */
export function serveJoin(
  json: string,
  instance: string,
  respond: (request: JoinRequest) => JoinResponse,
  recovery?: { status(): unknown; onRequest(status: unknown): void },
): string {
  const request = parseRequest(json);
  if (typeof request === "string") return JSON.stringify({ outcome: "invalid", reason: `invalid join request: ${request}` });
  if (request.instance === instance) return JSON.stringify({ outcome: "self" });
  recovery?.onRequest(request.recovery);
  return JSON.stringify({ ...respond(request), recovery: recovery?.status() });
}

export function fromMembers(responses: Responses): MemberResponse[] {
  return [...responses.values()].filter((response) => "cluster" in response);
}

/** A rejection comes first, because it protects data. */
export function mostDecisive(responses: readonly MemberResponse[]): MemberResponse | undefined {
  return (
    responses.find(({ outcome }) => outcome === "reject") ??
    responses.find(({ outcome }) => outcome !== "wait") ??
    responses.find(({ cluster }) => cluster.fromLeader) ??
    responses[0]
  );
}
