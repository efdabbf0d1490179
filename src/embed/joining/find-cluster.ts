/**
 * Decides whether a member without data creates a cluster or joins one. The first founder creates a
 * single-node cluster when all other founders report that they have no data either, and no member
 * of an existing cluster dials it. Every other member is added to the running cluster under a new
 * ID: the previous member with these URLs had voted and acknowledged entries that this one lacks.
 */
import { SERVER_VERSION } from "../../api/versions.ts";
import { pause } from "../../base/async/waiting.ts";
import type { Clock } from "../../base/clock.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import type { Random } from "../../base/random.ts";
import type { ClusterClient } from "../../client/index.ts";
import type { FetchedCluster, PeerHandlers, PeerTransport } from "../../peer/index.ts";
import { memberIdOf, type ServerConfig } from "../../server/index.ts";
import type { OtherMembers } from "./other-members.ts";

const PAUSE_MS = 500;
/**
 * How long the first founder listens before it founds. Members redial an absent peer at least every
 * 1.2 s.
 */
const LISTEN_MS = 1500;
/** A member that has not dialled for so long is gone. */
const CALLER_MS = 5000;
const CALLERS_MAX = 32;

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
  /** Peer URLs. The first one creates the cluster. */
  readonly founders: readonly string[];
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
  const { config, founders, transport, clock, random, logger } = options;
  const own = config.initialAdvertisePeerUrls;
  const rest = founders.filter((url) => !own.includes(url));
  const isFirstFounder = founders[0] !== undefined && own.includes(founders[0]);
  const callers = new Callers(clock);
  let logged: string | undefined;
  try {
    await transport.start(waitingHandlers(options, callers));
    const foundFromMs = clock.monotonicMs() + LISTEN_MS;
    for (;;) {
      const cluster = await options.others.find([...new Set([...rest, ...callers.urls()])], signal);
      let why = logged;
      if (cluster !== undefined) {
        try {
          return await joinAsLearner(options, cluster, signal);
        } catch (error) {
          signal.throwIfAborted();
          why = `cannot be added to the cluster yet: ${error instanceof Error ? error.message : String(error)}`;
        }
      } else {
        const silent = [...(await notWaiting(options, rest, signal)), ...callers.urls()];
        if (silent.length > 0)
          why = `these members are not in a cluster and have not confirmed that they have no data: ${silent.join(", ")}`;
        else if (!isFirstFounder) why = `the first founder, ${founders[0]}, has not created the cluster yet`;
        else if (clock.monotonicMs() >= foundFromMs) {
          logger.info({ founders }, "no founder has data; creating a new cluster");
          return {
            initialCluster: textOf([{ name: config.name, peerUrls: own }]),
            initialClusterState: "new",
            initialClusterToken: `${config.initialClusterToken}-${random.bits64().toString(16)}`,
          };
        }
      }
      if (why !== logged) logger.warn({ reason: why }, "this member has no data; waiting to create or join a cluster");
      logged = why;
      await pause(clock, PAUSE_MS, signal);
    }
  } finally {
    await transport.close();
  }
}

/**
 * Peer URLs of the members that have dialled this one lately: they take it for a member of their
 * cluster.
 */
class Callers {
  readonly #clock: Clock;
  readonly #lastSeenMs = new Map<string, number>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  add(urls: readonly string[]): void {
    for (const url of urls) {
      if (this.#lastSeenMs.has(url) || this.urls().length < CALLERS_MAX) this.#lastSeenMs.set(url, this.#clock.monotonicMs());
    }
  }

  urls(): string[] {
    const now = this.#clock.monotonicMs();
    for (const [url, atMs] of this.#lastSeenMs) if (now - atMs > CALLER_MS) this.#lastSeenMs.delete(url);
    return [...this.#lastSeenMs.keys()];
  }
}

function waitingHandlers({ config }: FindClusterOptions, callers: Callers): PeerHandlers {
  const reject = (): Promise<never> => Promise.reject(new EtcdError("no-data", GrpcCode.Unavailable, "this member has no data yet"));
  const nothing = (): void => undefined;
  return {
    clusterId: 0n as PeerHandlers["clusterId"],
    memberId: memberIdOf(config.initialAdvertisePeerUrls, config.initialClusterToken),
    ...{ onMessage: nothing, onUnreachable: nothing, onEnded: nothing, onRemoved: nothing },
    ...{ onSnapshot: reject, snapshotBytesHeld: reject, onRequest: reject },
    onOtherCluster: (peerUrls) => callers.add(peerUrls),
    isRemoved: () => false,
    membersJson: () => "[]",
    appliedIndex: () => 0,
    versionJson: () => {
      // A founder that knows of a cluster must not agree to found another one.
      const waitingFor = callers.urls().length === 0 ? config.initialClusterToken : undefined;
      return JSON.stringify({ etcdserver: SERVER_VERSION, etcdcluster: "not_decided", waitingFor });
    },
  };
}

async function joinAsLearner(
  { config, others, logger }: FindClusterOptions,
  found: FetchedCluster,
  signal: AbortSignal,
): Promise<ClusterChoice> {
  const own = config.initialAdvertisePeerUrls;
  const isOwn = ({ peerUrls }: { readonly peerUrls: readonly string[] }): boolean => peerUrls.some((url) => own.includes(url));
  const endpoints = found.members.filter((member) => !isOwn(member)).flatMap(({ clientUrls }) => clientUrls);
  if (endpoints.length === 0) throw new EtcdError("no-client-urls", GrpcCode.Unavailable, "no member has published its client URLs");
  const addSelf = async (cluster: ClusterClient, call: { signal: AbortSignal }): Promise<ClusterChoice> => {
    for (const previous of (await cluster.members(call)).filter((member) => isOwn({ peerUrls: member.peerUrls }))) {
      logger.warn({ "member-id": previous.id.toString(16) }, "removing the previous member with these peer URLs, because its data is lost");
      await cluster.removeMember(previous.id, call);
    }
    const added = await cluster.addMember({ peerUrls: own, isLearner: true }, call);
    const members = added.members.map(({ id, name, peerUrls }) => ({
      name: id === added.member?.id ? config.name : name || id.toString(16),
      peerUrls,
    }));
    return { initialCluster: textOf(members), initialClusterState: "existing" };
  };
  return others.call(endpoints, addSelf, signal);
}

/** The founders that have not confirmed, for the same cluster token, that they have no data. */
async function notWaiting({ config, others }: FindClusterOptions, urls: readonly string[], signal: AbortSignal): Promise<string[]> {
  const versions = await Promise.all(urls.map((url) => others.version(url, signal)));
  return urls.filter((_, at) => versions[at]?.waitingFor !== config.initialClusterToken);
}

function textOf(members: readonly { readonly name: string; readonly peerUrls: readonly string[] }[]): string {
  return members.flatMap(({ name, peerUrls }) => peerUrls.map((url) => `${name}=${url}`)).join(",");
}
