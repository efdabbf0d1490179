/**
 * Gathers the facts that the startup decision requests, such as the peers' membership. It changes
 * nothing.
 */
import type { MemberRecord } from "../../api/member-change.ts";
import { hexId, type MemberId } from "../../base/ids.ts";
import { advertisedUrlsMismatch } from "../config/advertised-urls.ts";
import type { ServerConfig } from "../config/config.ts";
import { type Identity, othersOf } from "../directory/identity-file.ts";
import type { Placement } from "../member/add-ons.contract.ts";
import { findBadSector } from "./bad-sector.ts";
import { matchMembers } from "./initial-cluster.ts";
import type { BootstrapOptions } from "./options.ts";
import { clusterToJoin, type RemoteMembers, runningCluster } from "./running-members.ts";

/** A field is undefined until its question or preparation, and null if that found nothing. */
export interface Responses {
  /** From DNS or a discovery service. */
  readonly initialCluster?: ServerConfig["initialCluster"];
  /** Why `--initial-cluster` does not list this member's peer URLs. */
  readonly urlMismatch?: string | null;
  /** A cluster that has had a quorum, at the URLs of the other members. */
  readonly runningCluster?: RemoteMembers | null;
  readonly clusterToJoin?: RemoteMembers | null;
  /** The members of that cluster, with the names from `--initial-cluster`. */
  readonly matchedMembers?: readonly MemberRecord[];
  /** The result of the join protocol. It waits without a time limit. */
  readonly placement?: Placement;
  /** `holdfastutl init` has opened the backup URL for a new store. */
  readonly mayFound?: true;
  /** The other voters, if those that respond are a quorum. */
  readonly quorum?: { readonly running: readonly string[]; readonly others: readonly MemberId[] } | null;
  readonly badSector?: Error | null;
}

export type Question =
  | { readonly for: "urlMismatch" | "clusterToJoin"; readonly config: ServerConfig }
  | { readonly for: "runningCluster"; readonly urls: readonly string[] }
  | { readonly for: "matchedMembers"; readonly configured: readonly MemberRecord[]; readonly remote: RemoteMembers }
  | { readonly for: "quorum" | "badSector"; readonly identity: Identity };

/** @throws BootstrapError if the flags do not match the cluster */
export async function inquire(options: BootstrapOptions, question: Question): Promise<Responses> {
  switch (question.for) {
    case "urlMismatch":
      return { urlMismatch: (await advertisedUrlsMismatch(question.config, options.deps)) ?? null };
    case "runningCluster":
      return { runningCluster: (await runningCluster(options, question.urls)) ?? null };
    case "clusterToJoin":
      return { clusterToJoin: (await clusterToJoin(options, question.config)) ?? null };
    case "matchedMembers":
      return { matchedMembers: await matchMembers(question.configured, question.remote, options.deps) };
    case "quorum":
      return { quorum: await quorumOfOthers(options, question.identity) };
    case "badSector":
      return { badSector: (await findBadSector(options, question.identity)) ?? null };
    default:
      return question satisfies never;
  }
}

async function quorumOfOthers(options: BootstrapOptions, identity: Identity): Promise<NonNullable<Responses["quorum"]> | null> {
  const { memberId, clusterId } = identity;
  const urls = othersOf(identity).flatMap(({ peerUrls }) => peerUrls);
  const remote = await runningCluster(options, urls);
  if (remote?.clusterId !== clusterId) return null;
  const voters = remote.members.filter(({ isLearner }) => !isLearner);
  const isRunning = async ({ id, peerUrls }: MemberRecord): Promise<boolean> =>
    id !== memberId && (await runningCluster(options, peerUrls, id))?.clusterId === clusterId;
  const responses = await Promise.all(voters.map(isRunning));
  const running = voters.filter((_, at) => responses[at]).map(({ id, name }) => name || hexId(id));
  if (2 * running.length <= voters.length) return null;
  return { running: running.sort(), others: remote.members.map(({ id }) => id).filter((id) => id !== memberId) };
}
