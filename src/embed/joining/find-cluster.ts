/**
 * Decides whether a member without data creates a cluster or joins one. The worst outcome is two
 * clusters where one was meant, so the member waits whenever it is in doubt.
 *
 * Invariants:
 * 1. Only the first founder creates a cluster, as its only member. All others join as learners.
 * 2. It does so only after every other founder has confirmed that it has no data, knows of no
 *    cluster, and takes the same process for the first founder. Silence confirms nothing.
 * 3. A member that knows of a cluster neither creates one nor confirms. It knows of one if a member
 *    has just responded or dialled it, or if it was a member before.
 * 4. A new cluster has a random token, so it never shares ids with an earlier one.
 * 5. A member without data joins under a new id. The previous member with its URLs had voted and
 *    acknowledged entries that this one lacks, so that member is removed first.
 *
 * Two clusters can therefore arise only from two lists of founders that have no member in common,
 * or if all founders lose their data while no other member reaches them.
 */
import { SERVER_VERSION } from "../../api/versions.ts";
import { pause } from "../../base/async/waiting.ts";
import type { Clock } from "../../base/clock.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import type { MemberId } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import type { Random } from "../../base/random.ts";
import type { ClusterClient } from "../../client/index.ts";
import type { FetchedCluster, PeerHandlers, PeerTransport } from "../../peer/index.ts";
import { memberIdOf, type ServerConfig } from "../../server/index.ts";
import { type FounderSource, type Founders, foundersOf } from "./founders.ts";
import type { OtherMembers } from "./other-members.ts";
import { RecentUrls } from "./recent-urls.ts";
import { VanishedMembers } from "./vanished-members.ts";

const PAUSE_MS = 500;
/**
 * How long the first founder listens before it founds. Members redial an absent peer at least every
 * 1.2 s.
 */
const LISTEN_MS = 1500;
/** A member that has neither dialled nor responded for so long is gone. */
const MEMBER_MS = 5000;

export interface ClusterChoice {
  readonly initialCluster: string;
  readonly initialClusterState: "new" | "existing";
  /**
   * Only for a new cluster. It is unique, so a cluster that is founded a second time has other ids.
   */
  readonly initialClusterToken?: string;
}

export interface FindClusterOptions {
  readonly config: Pick<ServerConfig, "name" | "initialAdvertisePeerUrls" | "initialClusterToken">;
  readonly founders: FounderSource;
  /** Evidence of an existing cluster. With it, this member only joins. */
  readonly knownCluster?: string | undefined;
  /** Receives the reason for waiting whenever it changes. */
  readonly onWaiting?: ((reason: string) => void) | undefined;
  readonly others: Pick<OtherMembers, "find" | "version" | "call">;
  /** Not started yet. It serves the peer port until the decision is made, and is closed then. */
  readonly transport: Pick<PeerTransport, "start" | "close">;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

/**
 * Decides whether to create or join a cluster. Waits without a time limit and logs the reason.
 * Rejects with the signal's reason.
 */
export async function findOrCreateCluster(options: FindClusterOptions, signal: AbortSignal): Promise<ClusterChoice> {
  const { transport, clock, logger } = options;
  const search = new ClusterSearch(options);
  let logged: string | undefined;
  try {
    await transport.start(search.handlers());
    for (;;) {
      const outcome = await search.round(signal);
      if (typeof outcome === "object") return outcome;
      if (outcome !== undefined && outcome !== logged) {
        logger.warn({ reason: outcome }, "this member has no data; waiting to create or join a cluster");
        options.onWaiting?.(outcome);
        logged = outcome;
      }
      await pause(clock, PAUSE_MS, signal);
    }
  } finally {
    await transport.close();
  }
}

/** The settings of a new cluster that has this member alone. */
export function newCluster(config: FindClusterOptions["config"], random: Random): ClusterChoice {
  return {
    initialCluster: textOf([{ name: config.name, peerUrls: config.initialAdvertisePeerUrls }]),
    initialClusterState: "new",
    initialClusterToken: `${config.initialClusterToken}-${random.bits64().toString(16)}`,
  };
}

class ClusterSearch {
  readonly #options: FindClusterOptions;
  readonly #founders: Founders;
  /** Peer URLs of the members of a cluster that have dialled or responded lately. */
  readonly #members: RecentUrls;
  /** Distinguishes this process from another one that advertises the same URLs. */
  readonly #instance: string;
  #urls: readonly string[] = [];
  #foundFromMs = Number.POSITIVE_INFINITY;
  /** Whether the last round found a cluster, or several. */
  #seesCluster = false;
  /** Whether the last response from this member's own URL came from another process. */
  #isUrlTaken = false;
  readonly #vanished: VanishedMembers;

  constructor(options: FindClusterOptions) {
    this.#options = options;
    this.#founders = foundersOf(options.founders, options.config.initialAdvertisePeerUrls, options.clock);
    this.#members = new RecentUrls(options.clock, MEMBER_MS);
    this.#vanished = new VanishedMembers(options);
    this.#instance = options.random.bits64().toString(36);
  }

  /** Returns the decision, or the reason to wait, or undefined for a wait that needs no reason. */
  async round(signal: AbortSignal): Promise<ClusterChoice | string | undefined> {
    const { others, clock, knownCluster } = this.#options;
    const urls = await this.#founders.refresh();
    if (urls.join() !== this.#urls.join()) this.#foundFromMs = clock.monotonicMs() + LISTEN_MS;
    this.#urls = urls;
    try {
      const cluster = await others.find(this.#withoutOwn([...urls, ...this.#members.urls()]), signal);
      if (cluster !== undefined) {
        this.#seesCluster = true;
        this.#members.add(this.#withoutOwn(cluster.members.flatMap(({ peerUrls }) => peerUrls)));
        const vanished = "name" in this.#options.founders ? await this.#vanished.among(cluster.members, urls, signal) : undefined;
        return await joinAsLearner(this.#options, cluster, vanished, signal);
      }
    } catch (error) {
      signal.throwIfAborted();
      this.#seesCluster = true;
      return `cannot be added to the cluster yet: ${error instanceof Error ? error.message : String(error)}`;
    }
    this.#seesCluster = false;
    if (knownCluster !== undefined) return `no member of the cluster responds, and no new one is created because ${knownCluster}`;
    return this.#tryToFound(signal);
  }

  async #tryToFound(signal: AbortSignal): Promise<ClusterChoice | string | undefined> {
    const { config, others, clock, random, logger } = this.#options;
    const urls = this.#urls;
    const rest = this.#withoutOwn(urls);
    const responses = await Promise.all(rest.map((url) => others.version(url, signal)));
    const unconfirmed = rest.filter((_, at) => responses[at]?.waitingFor !== config.initialClusterToken);
    this.#founders.confirmed(urls.filter((url) => !unconfirmed.includes(url)));
    const [first] = urls;
    // A firewall may keep a member from reaching itself, so only a response counts against it.
    const atOwnUrl = first !== undefined && this.#isFirst() ? await others.version(first, signal) : undefined;
    if (atOwnUrl !== undefined) this.#isUrlTaken = atOwnUrl.instance !== this.#instance;

    const silent = [...new Set([...unconfirmed, ...this.#members.urls()])];
    if (silent.length > 0) return `these members are not in a cluster and have not confirmed that they have no data: ${silent.join(", ")}`;
    if (this.#founders.obstacle !== undefined) return this.#founders.obstacle;
    if (!this.#isFirst()) return `the first founder, ${first}, has not created the cluster yet`;
    if (this.#isUrlTaken) return `another process responds at this member's URL ${first}`;
    const rivals = rest.filter((_, at) => responses[at]?.isFirst === true || !this.#founders.agreesWith(responses[at]?.founders));
    if (rivals.length > 0) return `these members do not agree that the founders are ${urls.join(",")}, in this order: ${rivals.join(", ")}`;
    if (clock.monotonicMs() < this.#foundFromMs) return undefined;
    logger.info({ founders: urls }, "no founder has data; creating a new cluster");
    return newCluster(config, random);
  }

  #isFirst(): boolean {
    return this.#options.config.initialAdvertisePeerUrls.includes(this.#urls[0] ?? "");
  }

  #withoutOwn(urls: readonly string[]): string[] {
    return [...new Set(urls)].filter((url) => !this.#options.config.initialAdvertisePeerUrls.includes(url));
  }

  /** What the peer port serves until the decision is made. */
  handlers(): PeerHandlers {
    const { config, knownCluster } = this.#options;
    const reject = (): Promise<never> => Promise.reject(new EtcdError("no-data", GrpcCode.Unavailable, "this member has no data yet"));
    const nothing = (): void => undefined;
    return {
      clusterId: 0n as PeerHandlers["clusterId"],
      memberId: memberIdOf(config.initialAdvertisePeerUrls, config.initialClusterToken),
      ...{ onMessage: nothing, onUnreachable: nothing, onEnded: nothing, onRemoved: nothing },
      ...{ onSnapshot: reject, snapshotBytesHeld: reject, onRequest: reject },
      onOtherCluster: (peerUrls) => this.#members.add(peerUrls),
      isRemoved: () => false,
      membersJson: () => "[]",
      appliedIndex: () => 0,
      versionJson: () => {
        const knowsCluster = knownCluster !== undefined || this.#seesCluster || this.#members.urls().length > 0;
        return JSON.stringify({
          ...{ etcdserver: SERVER_VERSION, etcdcluster: "not_decided" },
          waitingFor: knowsCluster ? undefined : config.initialClusterToken,
          ...{ instance: this.#instance, founders: this.#founders.reported, isFirst: this.#isFirst() },
        });
      },
    };
  }
}

async function joinAsLearner(
  { config, others, logger }: FindClusterOptions,
  found: FetchedCluster,
  vanished: MemberId | undefined,
  signal: AbortSignal,
): Promise<ClusterChoice> {
  const own = config.initialAdvertisePeerUrls;
  const isOwn = ({ peerUrls }: { readonly peerUrls: readonly string[] }): boolean => peerUrls.some((url) => own.includes(url));
  const endpoints = found.members.filter((member) => !isOwn(member)).flatMap(({ clientUrls }) => clientUrls);
  if (endpoints.length === 0) throw new EtcdError("no-client-urls", GrpcCode.Unavailable, "no member has published its client URLs");
  const addSelf = async (cluster: ClusterClient, call: { signal: AbortSignal }): Promise<ClusterChoice> => {
    const current = await cluster.members(call);
    if (vanished !== undefined && !current.some(isOwn) && current.some(({ id }) => id === vanished)) {
      logger.warn({ "member-id": vanished.toString(16) }, "replacing a member that is no longer in DNS and does not respond");
      await cluster.removeMember(vanished, call);
    }
    for (const previous of current.filter(isOwn)) {
      logger.warn({ "member-id": previous.id.toString(16) }, "removing the previous member with these peer URLs, because its data is lost");
      await cluster.removeMember(previous.id, call);
    }
    const added = await cluster.addMember({ peerUrls: own, isLearner: true }, call);
    // The list groups URLs by name, and replicas with one configuration may share a name.
    const isUnique = (name: string): boolean => name !== config.name && added.members.filter((one) => one.name === name).length === 1;
    const members = added.members.map(({ id, name, peerUrls }) => ({
      name: id === added.member?.id ? config.name : name !== "" && isUnique(name) ? name : id.toString(16),
      peerUrls,
    }));
    return { initialCluster: textOf(members), initialClusterState: "existing" };
  };
  return others.call(endpoints, addSelf, signal);
}

function textOf(members: readonly { readonly name: string; readonly peerUrls: readonly string[] }[]): string {
  return members.flatMap(({ name, peerUrls }) => peerUrls.map((url) => `${name}=${url}`)).join(",");
}
