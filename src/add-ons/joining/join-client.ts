/** Sends a process's join requests, and reports why it waits. */
import { settlesWithin } from "../../base/async/waiting.ts";
import type { ServerConfig, ServerDependencies } from "../../server/config/config.ts";
import type { WaitReporter } from "../../server/member/wait-reporter.ts";
import type { JoinNetwork, JoinRequest, JoinResponse, ReplicaConfig, Responses } from "./protocol.ts";

const TIMEOUT_MS = 2000;
/** How long the other addresses get after a member has responded. Stale ones never respond. */
const OTHERS_MS = 250;

export interface JoinClientOptions {
  readonly config: ServerConfig;
  readonly deps: Pick<ServerDependencies, "clock" | "random">;
  /** Undefined with a custom transport, whose peer URLs are only names. */
  readonly network: JoinNetwork | undefined;
  readonly replica: ReplicaConfig | undefined;
  readonly waiting: WaitReporter;
}

type RequestState = Pick<JoinRequest, "clusterId" | "restored" | "member">;

export class JoinClient {
  /** Undefined for a standby, and for a member that an operator has configured. */
  readonly replica: ReplicaConfig | undefined;
  readonly #options: JoinClientOptions;
  #instance: string | undefined;
  #resolved: readonly string[] = [];
  #resolving: Promise<void> | undefined;

  constructor(options: JoinClientOptions) {
    this.#options = options;
    this.replica = options.replica;
  }

  get instance(): string {
    this.#instance ??= this.#options.deps.random.bits64().toString(16);
    return this.#instance;
  }

  get hasNetwork(): boolean {
    return this.#options.network !== undefined;
  }

  /** Where the configuration expects members now. While DNS is slow, its last response counts. */
  async seeds(): Promise<readonly string[]> {
    const { config, deps, network } = this.#options;
    if (this.replica === undefined) return config.initialCluster.flatMap(({ urls }) => urls);
    const { dns, service } = this.replica;
    if (dns === undefined || network === undefined) return service.peers;
    this.#resolving ??= network.resolve(dns.url).then((urls) => {
      this.#resolved = urls;
      this.#resolving = undefined;
    });
    await settlesWithin(deps.clock, OTHERS_MS, this.#resolving);
    return this.#resolved;
  }

  requestOf(state: RequestState): JoinRequest {
    const { name, initialAdvertisePeerUrls: peerUrls, standby } = this.#options.config;
    const { replica } = this;
    return { name, peerUrls, instance: this.instance, service: replica?.service, isStandby: replica === undefined || standby, ...state };
  }

  /** Has a response for each URL. Rejects only when this member is closed. */
  async send(urls: readonly string[], state: RequestState): Promise<Responses> {
    const { config, deps, network } = this.#options;
    const request = this.requestOf(state);
    const responses = new Map(urls.map((url): [string, JoinResponse] => [url, { outcome: "silent", reason: "no response" }]));
    if (network === undefined) return responses;
    let onLeader = (): void => undefined;
    const fromLeader = new Promise<void>((resolve) => {
      onLeader = resolve;
    });
    const all = Promise.all(
      [...responses.keys()].map(async (url) => {
        const response = await network.request(url, request, Math.max(TIMEOUT_MS, config.electionMs));
        responses.set(url, response);
        if ("cluster" in response && response.cluster.fromLeader) onLeader();
      }),
    );
    await Promise.race([all, fromLeader.then(() => settlesWithin(deps.clock, OTHERS_MS, all))]);
    return new Map(responses);
  }

  /** Undefined: the wait is over. */
  report(reason: string | undefined): void {
    const message = this.replica === undefined ? "waiting to join the cluster as a standby" : "this replica is waiting for its cluster";
    this.#options.waiting.report(reason, message);
  }
}
