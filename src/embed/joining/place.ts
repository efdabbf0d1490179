/**
 * Finds the place of a member without data. The first founder begins a cluster of one when all
 * other founders report that they have no data either and no member of an existing cluster dials
 * it. Every other member is added to the running cluster, always under a new id: the former member
 * with these URLs had voted and acknowledged entries, and its successor knows nothing of that.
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

export interface Place {
  readonly initialCluster: string;
  readonly initialClusterState: "new" | "existing";
  /**
   * Only for a new cluster. It is unique, so a cluster that is founded a second time has other ids.
   */
  readonly initialClusterToken?: string;
}

export interface PlaceOptions {
  readonly config: Pick<ServerConfig, "name" | "initialAdvertisePeerUrls" | "initialClusterToken">;
  /** Peer URLs. The first one creates the cluster. */
  readonly founders: readonly string[];
  readonly others: Pick<OtherMembers, "find" | "version" | "call">;
  /** Not started yet. It answers on the peer port until the place is found, and is closed then. */
  readonly transport: Pick<PeerTransport, "start" | "close">;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

/**
 * Decides whether to create or join a cluster. Waits without a time limit and logs the reason.
 * Rejects with the signal's reason.
 */
export async function findPlace(options: PlaceOptions, signal: AbortSignal): Promise<Place> {
  const { config, founders, transport, clock, random, logger } = options;
  const own = config.initialAdvertisePeerUrls;
  const rest = founders.filter((url) => !own.includes(url));
  const begins = founders[0] !== undefined && own.includes(founders[0]);
  const callers = new Callers(clock);
  let said: string | undefined;
  try {
    await transport.start(waitingHandlers(options, callers));
    const foundFromMs = clock.monotonicMs() + LISTEN_MS;
    for (;;) {
      const cluster = await options.others.find([...new Set([...rest, ...callers.urls()])], signal);
      let why = said;
      if (cluster !== undefined) {
        try {
          return await takeSeat(options, cluster, signal);
        } catch (error) {
          signal.throwIfAborted();
          why = `the cluster gives no seat yet: ${error instanceof Error ? error.message : String(error)}`;
        }
      } else {
        const silent = [...(await notWaiting(options, rest, signal)), ...callers.urls()];
        if (silent.length > 0) why = `neither in a cluster nor known to be without data: ${silent.join(", ")}`;
        else if (!begins) why = `${founders[0]} is to begin`;
        else if (clock.monotonicMs() >= foundFromMs) {
          logger.info({ founders }, "no founder has data: beginning a new cluster");
          return {
            initialCluster: textOf([{ name: config.name, peerUrls: own }]),
            initialClusterState: "new",
            initialClusterToken: `${config.initialClusterToken}-${random.bits64().toString(16)}`,
          };
        }
      }
      if (why !== said) logger.warn({ reason: why }, "no data here, and no place in a cluster yet; waiting");
      said = why;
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
  readonly #heardMs = new Map<string, number>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  add(urls: readonly string[]): void {
    for (const url of urls) {
      if (this.#heardMs.has(url) || this.urls().length < CALLERS_MAX) this.#heardMs.set(url, this.#clock.monotonicMs());
    }
  }

  urls(): string[] {
    const now = this.#clock.monotonicMs();
    for (const [url, atMs] of this.#heardMs) if (now - atMs > CALLER_MS) this.#heardMs.delete(url);
    return [...this.#heardMs.keys()];
  }
}

function waitingHandlers({ config }: PlaceOptions, callers: Callers): PeerHandlers {
  const refuse = (): Promise<never> => Promise.reject(new EtcdError("no-data", GrpcCode.Unavailable, "this member has no data yet"));
  const nothing = (): void => undefined;
  return {
    clusterId: 0n as PeerHandlers["clusterId"],
    memberId: memberIdOf(config.initialAdvertisePeerUrls, config.initialClusterToken),
    ...{ onMessage: nothing, onUnreachable: nothing, onEnded: nothing, onRemoved: nothing },
    ...{ onSnapshot: refuse, snapshotBytesHeld: refuse, onRequest: refuse },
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

async function takeSeat({ config, others, logger }: PlaceOptions, found: FetchedCluster, signal: AbortSignal): Promise<Place> {
  const own = config.initialAdvertisePeerUrls;
  const isOwn = ({ peerUrls }: { readonly peerUrls: readonly string[] }): boolean => peerUrls.some((url) => own.includes(url));
  const endpoints = found.members.filter((member) => !isOwn(member)).flatMap(({ clientUrls }) => clientUrls);
  if (endpoints.length === 0) throw new EtcdError("no-client-urls", GrpcCode.Unavailable, "no member has told where it serves clients");
  const seat = async (cluster: ClusterClient, call: { signal: AbortSignal }): Promise<Place> => {
    for (const former of (await cluster.members(call)).filter((member) => isOwn({ peerUrls: member.peerUrls }))) {
      logger.warn({ "member-id": former.id.toString(16) }, "removing the member that had this one's URLs, and lost its data");
      await cluster.removeMember(former.id, call);
    }
    const added = await cluster.addMember({ peerUrls: own, isLearner: true }, call);
    const members = added.members.map(({ id, name, peerUrls }) => ({
      name: id === added.member?.id ? config.name : name || id.toString(16),
      peerUrls,
    }));
    return { initialCluster: textOf(members), initialClusterState: "existing" };
  };
  return others.call(endpoints, seat, signal);
}

/** The founders that have not confirmed, for the same cluster token, that they have no data. */
async function notWaiting({ config, others }: PlaceOptions, urls: readonly string[], signal: AbortSignal): Promise<string[]> {
  const versions = await Promise.all(urls.map((url) => others.version(url, signal)));
  return urls.filter((_, at) => versions[at]?.waitingFor !== config.initialClusterToken);
}

function textOf(members: readonly { readonly name: string; readonly peerUrls: readonly string[] }[]): string {
  return members.flatMap(({ name, peerUrls }) => peerUrls.map((url) => `${name}=${url}`)).join(",");
}
