/** Gathers the facts from outside the data directory, each only when the decision needs it. */
import type { MemberRecord } from "../../api/member-change.ts";
import { hexId, type MemberId } from "../../base/ids.ts";
import { advertisedUrlsMismatch } from "../config/advertised-urls.ts";
import type { ServerConfig } from "../config/config.ts";
import { type Identity, othersOf } from "../directory/identity-file.ts";
import { BootstrapError } from "../failures/bootstrap-error.ts";
import type { Applicant, Placement } from "../member/add-ons.contract.ts";
import { findBadSector } from "./bad-sector.ts";
import { FoundingRestore } from "./founding-restore.ts";
import { matchMembers } from "./initial-cluster.ts";
import type { BootstrapOptions } from "./options.ts";
import { clusterToJoin, type RemoteMembers, runningCluster } from "./running-members.ts";

/** A field is undefined until its question is asked, and null if that found nothing. */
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
  /** "restored": the directory holds the continuous backup, which does not count yet. */
  readonly backup?: "restored" | null;
  /** The other voters, if those that respond are a quorum. */
  readonly quorum?: { readonly running: readonly string[]; readonly others: readonly MemberId[] } | null;
  readonly badSector?: Error | null;
}

export type Question =
  | { readonly for: "initialCluster" }
  | { readonly for: "urlMismatch" | "clusterToJoin"; readonly config: ServerConfig }
  | { readonly for: "runningCluster"; readonly urls: readonly string[] }
  | { readonly for: "matchedMembers"; readonly configured: readonly MemberRecord[]; readonly remote: RemoteMembers }
  /** `restored` is the origin of the backup that an operator has restored into the directory. */
  | { readonly for: "placement"; readonly restored?: string }
  | { readonly for: "backup"; readonly config: ServerConfig; readonly urls: readonly string[] }
  | { readonly for: "quorum" | "badSector"; readonly identity: Identity };

export class Inquiry {
  responses: Responses = {};
  /** Defined once the directory may hold a part of the backup. */
  restore: FoundingRestore | undefined;
  readonly #options: BootstrapOptions;
  readonly #applicant: Applicant | undefined;

  constructor(options: BootstrapOptions, applicant: Applicant | undefined) {
    this.#options = options;
    this.#applicant = applicant;
  }

  /** @throws BootstrapError if the flags do not match the cluster, or its leader rejects the member */
  async gather(question: Question): Promise<void> {
    const more = await this.#respond(question);
    this.responses = { ...this.responses, ...more };
  }

  async #respond(question: Question): Promise<Responses> {
    const options = this.#options;
    switch (question.for) {
      case "initialCluster":
        return { initialCluster: (await options.discoverCluster?.()) ?? options.config.initialCluster };
      case "urlMismatch":
        return { urlMismatch: (await advertisedUrlsMismatch(question.config, options.deps)) ?? null };
      case "runningCluster":
        return { runningCluster: (await runningCluster(options, question.urls)) ?? null };
      case "clusterToJoin":
        return { clusterToJoin: (await clusterToJoin(options, question.config)) ?? null };
      case "matchedMembers":
        return { matchedMembers: await matchMembers(question.configured, question.remote, options.deps) };
      case "placement":
        return this.#place(question.restored);
      case "backup":
        return this.#restoreUnlessRunning(question.config, question.urls);
      case "quorum":
        return { quorum: await this.#quorumOfOthers(question.identity) };
      case "badSector":
        return { badSector: (await findBadSector(options, question.identity)) ?? null };
      default:
        return question satisfies never;
    }
  }

  async #place(restored: string | undefined): Promise<Responses> {
    const applicant = this.#applicant;
    if (applicant === undefined) throw new BootstrapError("this member was assembled without joining, so it cannot request its admission");
    if (restored !== undefined) return { placement: await applicant.place({ restored }) };
    const restore = this.#options.restorer && (await this.#beginRestore(applicant.asFounder()));
    const placement = await applicant.place({ prepare: restore && (() => restore.prepare()) });
    return { placement, backup: restore?.isRestored === true ? "restored" : null };
  }

  async #restoreUnlessRunning(config: ServerConfig, urls: readonly string[]): Promise<Responses> {
    const restore = await this.#beginRestore(config);
    for (;;) {
      const isPrepared = await restore.prepare();
      const remote = await runningCluster(this.#options, urls);
      if (remote !== undefined) return { runningCluster: remote, backup: null };
      if (isPrepared) return { backup: restore.isRestored ? "restored" : null };
    }
  }

  async #beginRestore(config: ServerConfig): Promise<FoundingRestore> {
    await this.restore?.discard();
    this.restore = new FoundingRestore({ ...this.#options, config });
    return this.restore;
  }

  async #quorumOfOthers(identity: Identity): Promise<NonNullable<Responses["quorum"]> | null> {
    const { memberId, clusterId } = identity;
    const urls = othersOf(identity).flatMap(({ peerUrls }) => peerUrls);
    const remote = await runningCluster(this.#options, urls);
    if (remote?.clusterId !== clusterId) return null;
    const voters = remote.members.filter(({ isLearner }) => !isLearner);
    const isRunning = async ({ id, peerUrls }: MemberRecord): Promise<boolean> =>
      id !== memberId && (await runningCluster(this.#options, peerUrls, id))?.clusterId === clusterId;
    const responses = await Promise.all(voters.map(isRunning));
    const running = voters.filter((_, at) => responses[at]).map(({ id, name }) => name || hexId(id));
    if (2 * running.length <= voters.length) return null;
    return { running: running.sort(), others: remote.members.map(({ id }) => id).filter((id) => id !== memberId) };
  }
}
