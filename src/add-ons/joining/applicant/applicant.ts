/** Runs `applicantStep` for a replica or a standby until it may found or join a cluster. */

import { pause } from "../../../base/async/waiting.ts";
import { hexId } from "../../../base/ids.ts";
import { LACKS_BACKUP } from "../../../base/no-backup.ts";
import { shellWord } from "../../../base/text/shell-word.ts";
import { ConfigError } from "../../../config/config-error.ts";
import type { Announcement, PeerTransport } from "../../../net/peer/index.ts";
import type { ServerConfig, ServerDependencies } from "../../../server/config/config.ts";
import { clusterIdOf, memberIdOf } from "../../../server/config/ids.ts";
import { identityFromJson } from "../../../server/directory/identity-file.ts";
import { BootstrapError } from "../../../server/failures/bootstrap-error.ts";
import type { Applicant } from "../../../server/member/add-ons.contract.ts";
import { LISTEN_MS } from "../../../server/member/peers.ts";
import type { JoinClient } from "../join-client.ts";
import {
  type Decision,
  fromMembers,
  hasPeers,
  type JoinRequest,
  type JoinResponse,
  type ReplicaConfig,
  type Responses,
  serveJoin,
} from "../protocol.ts";
import type { Recovery, Verdict } from "../recovery.contract.ts";
import type { ReplicaFile, ReplicaRecord } from "../replica-record.ts";
import { hasAddress, serviceMismatch } from "../service.ts";
import { type ApplicantStep, applicantStep, founderOf, type Round } from "./applicant-step.ts";
import { assertSafeApplicantStep } from "./invariants.ts";
import { RecentUrls } from "./recent-urls.ts";
import { newClusterToken, replicaFlags } from "./replica-flags.ts";

/** How long an address counts after it was last in DNS or last made contact. */
const KEEP_MS = 10_000;
const DEFAULT_TOKEN = "etcd-cluster";
const PAUSE_MIN_MS = 25;
const PAUSE_MAX_MS = 500;
/** Many replicas may start together on little CPU, so each one sends less often. */
const PAUSE_MS_PER_FOUNDER = 30;
/** With more founders, requests from each new replica to all others would overload them. */
const FEW_FOUNDERS = 8;
/** The steps of an ordinary start take less, and are not worth a warning. */
const QUIET_MS = 1000;

type Outcome =
  Extract<Decision, { outcome: "join" }> | { readonly outcome: "found"; readonly token: string } | { readonly outcome: "recover" };

interface Site {
  readonly config: ServerConfig;
  readonly deps: ServerDependencies;
  readonly joinClient: JoinClient;
  readonly transport: Pick<PeerTransport, "serveApplicant">;
  /** A standby's flags name its cluster, so it has no file. */
  readonly file: ReplicaFile | undefined;
  readonly recovery: Recovery | undefined;
}

export function applicantAt(site: Site): Applicant {
  const { joinClient, recovery } = site;
  const record = site.file?.record;
  const config = record === undefined ? site.config : replicaFlags(site.config, record.founding);
  return {
    config,
    canApply: joinClient.hasNetwork,
    recovery: recovery?.pending(),
    async place(restored) {
      const placed = await new Application({ ...site, config }, record, restored).run().catch(async (error: unknown) => {
        await recovery?.close();
        throw error;
      });
      if (placed.outcome === "recover") return placed;
      if (placed.outcome === "join") return { outcome: "join", identity: identityFromJson(placed.identity), byLog: placed.byLog === true };
      return { outcome: "found", config: replicaFlags(config, placed.token) };
    },
  };
}

class Application {
  readonly #options: Site;
  readonly #replica: ReplicaConfig | undefined;
  readonly #restored: string | undefined;
  #record: ReplicaRecord;
  /** With DNS: its addresses, and those of other founders, whose DNS responses may differ. */
  readonly #founders: RecentUrls;
  /** Other addresses at which a member may run. */
  readonly #leads: RecentUrls;
  #contactedBy: string | undefined;
  /** See `Founder.hasWord`. */
  #hasWord = false;
  /** The members that have made contact. Voters do so once a second. */
  readonly #voters: RecentUrls;
  /** Where the leader responded in the last round. Only it can admit this process. */
  #leaderUrl: string | undefined;

  constructor(options: Site, stored: ReplicaRecord | undefined, restored: string | undefined) {
    const { deps, joinClient } = options;
    const record = stored ?? { id: "", clusters: [] };
    const known = joinClient.replica?.knownCluster;
    this.#replica = joinClient.replica;
    this.#options = options;
    this.#restored = restored;
    const isRecovered = record.founding !== undefined && record.recovery !== undefined && "successor" in record.recovery;
    this.#record = known === undefined || isRecovered ? record : { id: record.id, clusters: [known] };
    this.#founders = new RecentUrls(deps.clock, KEEP_MS);
    this.#leads = new RecentUrls(deps.clock, KEEP_MS);
    this.#voters = new RecentUrls(deps.clock, KEEP_MS);
  }

  async run(): Promise<Outcome> {
    const { deps, joinClient, transport, recovery } = this.#options;
    const replica = this.#replica;
    if (this.#record.founding !== undefined) return { outcome: "found", token: this.#record.founding };
    if (replica !== undefined && !hasPeers(replica)) return this.#foundAlone();
    if (!joinClient.hasNetwork) throw new BootstrapError("a standby joins over the peer URLs, so it cannot use a custom transport");
    await this.#options.file?.notePeers();
    transport.serveApplicant?.({
      onJoinRequest: (json) => serveJoin(json, joinClient.instance, (request) => this.#respond(request), recovery),
      onContact: (sender) => this.#onContact(sender),
    });
    const startedMs = deps.clock.monotonicMs();
    let step: ApplicantStep | undefined;
    let progressMs = startedMs;
    for (;;) {
      const next = await this.#round(step?.applyTo, deps.clock.monotonicMs() - startedMs >= LISTEN_MS);
      if (next === "recover") return { outcome: "recover" };
      step = next;
      const { record, action } = step;
      if (record.pledge !== undefined) this.#rejectOpenFounder();
      if (await this.#store(record)) progressMs = deps.clock.monotonicMs();
      if (action.outcome === "join") return action;
      if (action.outcome === "found") return this.#found();
      if (action.outcome === "reject") throw new BootstrapError(`cannot join the cluster: ${action.reason}`);
      if (action.reason === undefined) progressMs = deps.clock.monotonicMs();
      const stuckMs = deps.clock.monotonicMs() - progressMs;
      if (stuckMs >= QUIET_MS) joinClient.report(action.reason);
      const pauseMs = action.reason === undefined ? PAUSE_MAX_MS / 4 : PAUSE_MIN_MS + stuckMs / 2;
      await pause(
        deps.clock,
        Math.max(Math.min(PAUSE_MAX_MS, pauseMs), PAUSE_MS_PER_FOUNDER * (this.#founders.urls().length - 3)),
        undefined,
      );
    }
  }

  async #round(clusterId: string | undefined, hasListened: boolean): Promise<ApplicantStep | "recover"> {
    const { config, deps, joinClient, recovery } = this.#options;
    const [replica, ownUrls] = [this.#replica, config.initialAdvertisePeerUrls];
    const seeds = await joinClient.seeds();
    this.#founders.add(seeds);
    const founders = replica?.dns === undefined ? seeds : this.#founders.urls().sort();
    const state = { clusterId, restored: this.#restored, recovery: recovery?.status() };
    const targets = this.#targets(founders, hasListened);
    if (targets.length === 0) return { record: this.#record, action: { outcome: "wait" } };
    const received = await joinClient.send(targets, state);
    const responses: Responses = new Map([...received].map(([url, response]) => [url, this.#checked(url, response, seeds)]));
    this.#rejectSinglePeer(responses, hasListened);
    this.#rejectOpenJoiner(responses);
    this.#rejectJoinerWithoutBackup(responses);
    for (const { cluster } of fromMembers(responses)) this.#leads.add(cluster.peerUrls);
    if (replica === undefined && fromMembers(responses).length === 0) {
      return { record: this.#record, action: { outcome: "wait", reason: "no member of --initial-cluster has responded" } };
    }
    recovery?.onResponses(responses);
    const successor = recovery?.successorIn(responses, this.#record.clusters);
    if (successor !== undefined) await this.#store({ id: this.#record.id, clusters: [successor] });
    const verdict = await this.#verdict();
    if (verdict.outcome === "recover") return "recover";
    const isPassedOn = founders.map((url) => responses.get(url)).some((one) => one?.outcome === "no-cluster" && one.founder.hasWord);
    const step = applicantStep(this.#record, {
      ...{ ownUrls, founders, responses, restored: this.#restored },
      // An address that made contact during this round has not been checked yet.
      hasListened: hasListened && this.#leads.urls().every((url) => responses.has(url)),
      expect: replica?.dns?.expect ?? founders.length,
      contactedBy: this.#contactedBy === undefined ? [] : [this.#contactedBy],
      ...(await this.#permission(verdict, isPassedOn)),
      nonce: deps.random.bits64().toString(16),
    });
    assertSafeApplicantStep(this.#record, { founders, responses }, step);
    [this.#leaderUrl] =
      [...responses].find(([, one]) => "cluster" in one && one.cluster.fromLeader && one.cluster.id === step.applyTo) ?? [];
    if (verdict.outcome !== "wait" || verdict.reason === undefined || step.action.outcome !== "wait") return step;
    const ofMember = step.applyTo === undefined ? undefined : step.action.reason;
    return { ...step, action: { outcome: "wait", reason: ofMember === undefined ? verdict.reason : `${ofMember}; ${verdict.reason}` } };
  }

  /** `isPassedOn`: another founder has an operator's word. */
  async #permission(verdict: Verdict, isPassedOn: boolean): Promise<Pick<Round, "bootstrap" | "advice">> {
    const { config, file } = this.#options;
    const setting = this.#replica === undefined ? false : this.#replica.bootstrap;
    this.#hasWord = setting ?? (await file?.hasWord()) === true;
    if (setting === false || verdict.outcome !== "unused") return { bootstrap: setting !== false && verdict.outcome === "open" };
    const init = `For a first deployment, run once: holdfastutl init --data-dir ${shellWord(config.dataDirectory)}`;
    const advice = verdict.advice ?? `no member of a cluster responds. If this service has run before, start its replicas. ${init}`;
    return { bootstrap: this.#hasWord || isPassedOn, advice };
  }

  /**
   * If the only listed peer loses its disk, no other founder keeps it from founding a second cluster.
   * The entry may be another name for this process, which only its response shows.
   */
  #rejectSinglePeer(responses: Responses, hasListened: boolean): void {
    const [peer, ...others] = this.#replica?.service.peers ?? [];
    if (peer === undefined || others.length > 0 || this.#restored !== undefined) return;
    if (hasAddress(this.#options.config.initialAdvertisePeerUrls, peer)) return;
    const { outcome } = responses.get(peer) ?? { outcome: "silent" };
    if (outcome === "self" || (outcome === "silent" && !hasListened)) return;
    const risk = `peers has only ${peer}, which is not this replica and would create a second cluster if it lost its disk`;
    throw new ConfigError([{ setting: "peers", message: `${risk}; list at least two replicas in peers, on all replicas` }]);
  }

  #rejectOpenJoiner(responses: Responses): void {
    const open = this.#replica?.openClientPort;
    if (open !== undefined && fromMembers(responses).some(({ cluster }) => cluster.hasAuthentication === false))
      throw new ConfigError([open]);
  }

  /** The store remembers its backup also on a new disk. */
  #rejectJoinerWithoutBackup(responses: Responses): void {
    if (this.#options.config.backupUrl !== undefined || !fromMembers(responses).some(({ cluster }) => cluster.hasBackup === true)) return;
    throw new ConfigError([{ setting: "backup-url", message: LACKS_BACKUP }]);
  }

  #rejectOpenFounder(): void {
    const open = this.#replica?.openClientPort;
    if (open !== undefined && this.#restored === undefined) throw new ConfigError([open]);
  }

  /** Invariant: a round that may lead to a founding goes to all addresses. */
  #targets(founders: readonly string[], hasListened: boolean): readonly string[] {
    if (this.#leaderUrl !== undefined) return [this.#leaderUrl];
    const voters = this.#voters.urls();
    if (founders.length > FEW_FOUNDERS && (voters.length > 0 || !hasListened)) return voters;
    return [...founders, ...this.#options.config.initialAdvertisePeerUrls, ...this.#leads.urls()];
  }

  /** An operator's restore into this directory comes before any recovery. */
  async #verdict(): Promise<Verdict> {
    const { recovery } = this.#options;
    return recovery === undefined || this.#restored !== undefined ? { outcome: "unused" } : recovery.withoutData(this.#record.clusters);
  }

  /** An unmanaged cluster states no service, so a list of peers must stand in for it. DNS cannot. */
  #checked(url: string, response: JoinResponse, seeds: readonly string[]): JoinResponse {
    if (!("cluster" in response)) return response;
    const { id, peerUrls, unchecked } = response.cluster;
    if (unchecked === undefined || this.#record.clusters.includes(id)) return response;
    const isListed = seeds.every((seed) => peerUrls.includes(seed)) || (seeds.includes(url) && this.#isListed(id, peerUrls, seeds));
    if (this.#replica?.dns === undefined && isListed) return response;
    return { outcome: "other-service", reason: `it is not a replica, and has not shown that its cluster ${id} is this service's` };
  }

  /** A few entries of a list may be reused addresses, so the token must not speak against them. */
  #isListed(clusterId: string, peerUrls: readonly string[], seeds: readonly string[]): boolean {
    const [token, replica] = [this.#options.config.initialClusterToken, this.#replica];
    if (2 * seeds.filter((seed) => hasAddress(peerUrls, seed)).length >= seeds.length) return true;
    if (replica?.service.names.length !== 0) return false;
    return token === DEFAULT_TOKEN || hexId(clusterIdOf(peerUrls.map((url) => memberIdOf([url], token)))) === clusterId;
  }

  #respond({ service, peerUrls, clusterId, member }: JoinRequest): JoinResponse {
    const own = this.#replica?.service;
    if (own === undefined || service === undefined) return { outcome: "other-service", reason: "it is not a member yet" };
    // The comparison is the one that the sender makes when this process applies there.
    if (serviceMismatch(own, service, peerUrls) === undefined) {
      this.#leads.add(peerUrls);
      if (member === undefined) this.#founders.add(peerUrls);
      else {
        this.#contactedBy ??= clusterId;
        this.#voters.add(peerUrls);
      }
    }
    const reason = serviceMismatch(service, own, this.#options.config.initialAdvertisePeerUrls);
    if (reason !== undefined) return { outcome: "other-service", reason };
    const founder = founderOf(this.#record, this.#restored);
    const knowsCluster = founder.knowsCluster || this.#contactedBy !== undefined;
    return { outcome: "no-cluster", founder: { ...founder, knowsCluster, hasWord: this.#hasWord } };
  }

  #onContact({ clusterId, peerUrls }: Announcement): void {
    // A standby states no service, so a stranger that knew this address would admit it.
    if (this.#replica === undefined && !this.#record.clusters.includes(hexId(clusterId))) return;
    this.#leads.add(peerUrls);
  }

  async #foundAlone(): Promise<Outcome> {
    const because = this.#restored === undefined ? await this.#whyNotAlone() : undefined;
    if (because !== undefined)
      throw new BootstrapError(`${this.#options.config.dataDirectory} has no data, and no new cluster is created because ${because}`);
    for (;;) {
      const verdict = await this.#verdict();
      if (verdict.outcome === "recover") return verdict;
      const { bootstrap, advice } = await this.#permission(verdict, false);
      // With neither peers nor a backup, nothing could show that this store has existed before.
      if (bootstrap || (verdict.outcome === "unused" && verdict.advice === undefined)) break;
      this.#options.joinClient.report(verdict.outcome === "wait" ? verdict.reason : advice);
      await pause(this.#options.deps.clock, PAUSE_MAX_MS / 4, undefined);
    }
    this.#rejectOpenFounder();
    return this.#found();
  }

  async #whyNotAlone(): Promise<string | undefined> {
    const [{ clusters }, replica] = [this.#record, this.#replica];
    if (replica?.knownCluster !== undefined) return `this process has used cluster ${replica.knownCluster}`;
    if (clusters.length > 0) return `it belonged to cluster ${clusters}; if that is gone for good, empty the directory`;
    // That replica would take a store of one machine for one that grows, and serve it.
    if (await this.#options.file?.awaitsPeers())
      return "a replica with peers or dns has waited there; let a script call attach, or empty the directory for a store on one machine";
    return replica?.bootstrap === false ? "bootstrap is disabled" : undefined;
  }

  async #found(): Promise<Outcome> {
    const { config, deps } = this.#options;
    const token = newClusterToken(config, deps);
    await this.#store({ ...this.#record, founding: token });
    deps.logger.info({}, "no founder belongs to a cluster; creating a new cluster");
    return { outcome: "found", token };
  }

  /** Returns true if the record has changed. */
  async #store(record: ReplicaRecord): Promise<boolean> {
    if (JSON.stringify(record) === JSON.stringify(this.#record)) return false;
    await this.#options.file?.update(({ lasting }) => ({ ...record, lasting }));
    this.#record = record;
    return true;
  }
}
