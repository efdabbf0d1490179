/** Runs `applicantStep` for a replica or a standby until it may found or join a cluster. */

import { pause } from "../../base/async/waiting.ts";
import { hexId } from "../../base/ids.ts";
import type { Announcement } from "../../peer/index.ts";
import type { BootstrapOptions } from "../start/booted.ts";
import { BootstrapError } from "../start/bootstrap-error.ts";
import { clusterIdOf, memberIdOf } from "../start/identity.ts";
import { newClusterToken } from "../start/initial-cluster.ts";
import { type ApplicantStep, applicantStep, founderOf } from "./applicant-step.ts";
import { type Decision, fromMembers, hasPeers, type JoinRequest, type JoinResponse, type Responses, serveJoin } from "./protocol.ts";
import { RecentUrls } from "./recent-urls.ts";
import { type ReplicaRecord, writeRecord } from "./replica-record.ts";
import { hasAddress, serviceMismatch } from "./service.ts";

/** How long a founder listens first. Members contact an address at least every 1.2 s. */
export const LISTEN_MS = 1500;
/** How long an address counts after it was last in DNS or last made contact. */
const KEEP_MS = 10_000;
const DEFAULT_TOKEN = "etcd-cluster";
const PAUSE_MIN_MS = 25;
const PAUSE_MAX_MS = 500;
/** The steps of an ordinary start take less, and are not worth a warning. */
const QUIET_MS = 1000;

export type Placement = Extract<Decision, { outcome: "join" }> | { readonly outcome: "found"; readonly token: string };

interface Founding {
  /** See `JoinRequest.restored`. */
  readonly restored?: string | undefined;
  /**
   * Must return true before this process founds. It runs before the pledges, because it may take
   * long, and a founder that is lost after them blocks the others.
   */
  readonly prepare?: (() => Promise<boolean>) | undefined;
}

/**
 * Waits without a time limit and reports the reason.
 * @throws BootstrapError if the leader rejects the process; the reason why the start was canceled
 */
export async function untilPlaced(options: BootstrapOptions, founding: Founding): Promise<Placement> {
  const placement = await new Applicant(options, founding).run();
  while (placement.outcome === "found" && (await founding.prepare?.()) === false);
  return placement;
}

class Applicant {
  readonly #options: BootstrapOptions;
  readonly #restored: string | undefined;
  readonly #prepare: Founding["prepare"];
  #record: ReplicaRecord;
  /** With DNS: its addresses, and those of other founders, whose DNS responses may differ. */
  readonly #founders: RecentUrls;
  /** Other addresses at which a member may run. */
  readonly #leads: RecentUrls;
  /** Members of 8cbfb4d1 whose DNS name resolves to this process. */
  readonly #announcers: RecentUrls;
  #contactedBy: string | undefined;

  constructor(options: BootstrapOptions, { restored, prepare }: Founding) {
    const { config, deps, record = { id: "", clusters: [] } } = options;
    const known = config.replica?.knownCluster;
    this.#options = options;
    this.#restored = restored;
    this.#prepare = prepare;
    this.#record = known === undefined ? record : { id: record.id, clusters: [known] };
    this.#founders = new RecentUrls(deps.clock, KEEP_MS);
    this.#leads = new RecentUrls(deps.clock, KEEP_MS);
    this.#announcers = new RecentUrls(deps.clock, KEEP_MS);
  }

  async run(): Promise<Placement> {
    const { config, deps, joinClient, transport } = this.#options;
    const { replica } = config;
    if (this.#record.founding !== undefined) return { outcome: "found", token: this.#record.founding };
    if (replica !== undefined && !hasPeers(replica)) return this.#foundAlone();
    if (!joinClient.hasNetwork) throw new BootstrapError("a standby joins over the peer URLs, so it cannot use a custom transport");
    transport.serveApplicant?.({
      onJoinRequest: (json) => serveJoin(json, joinClient.instance, (request) => this.#respond(request)),
      onContact: (sender, how) => this.#onContact(sender, how),
    });
    const startedMs = deps.clock.monotonicMs();
    let step: ApplicantStep | undefined;
    let progressMs = startedMs;
    for (;;) {
      step = await this.#round(step?.applyTo, deps.clock.monotonicMs() - startedMs >= LISTEN_MS);
      const { record, action } = step;
      if (record.pledge?.to === record.id && this.#record.pledge === undefined && (await this.#prepare?.()) === false) continue;
      if (await this.#store(record)) progressMs = deps.clock.monotonicMs();
      if (action.outcome === "join") return action;
      if (action.outcome === "found") return this.#found();
      if (action.outcome === "reject") throw new BootstrapError(`cannot join the cluster: ${action.reason}`);
      if (action.reason === undefined) progressMs = deps.clock.monotonicMs();
      const stuckMs = deps.clock.monotonicMs() - progressMs;
      if (stuckMs >= QUIET_MS) joinClient.report(action.reason);
      const pauseMs = action.reason === undefined ? PAUSE_MAX_MS / 4 : PAUSE_MIN_MS + stuckMs / 2;
      await pause(deps.clock, Math.min(PAUSE_MAX_MS, pauseMs), undefined);
    }
  }

  async #round(clusterId: string | undefined, hasListened: boolean): Promise<ApplicantStep> {
    const { config, deps, joinClient } = this.#options;
    const { replica, initialAdvertisePeerUrls: ownUrls } = config;
    const seeds = await joinClient.seeds();
    this.#founders.add(seeds);
    const founders = replica?.dns === undefined ? seeds : this.#founders.urls().sort();
    const received = await joinClient.send([...founders, ...ownUrls, ...this.#leads.urls()], { clusterId, restored: this.#restored });
    const responses: Responses = new Map([...received].map(([url, response]) => [url, this.#checked(url, response, seeds)]));
    for (const { cluster } of fromMembers(responses)) this.#leads.add(cluster.peerUrls);
    if (replica === undefined && fromMembers(responses).length === 0) {
      return { record: this.#record, action: { outcome: "wait", reason: "no member of --initial-cluster has responded" } };
    }
    return applicantStep(this.#record, {
      ...{ ownUrls, founders, responses, restored: this.#restored },
      // An address that made contact during this round has not been checked yet.
      hasListened: hasListened && this.#leads.urls().every((url) => responses.has(url)),
      expect: replica?.dns?.expect ?? founders.length,
      contactedBy: this.#contactedBy === undefined ? [] : [this.#contactedBy],
      bootstrap: replica?.bootstrap === true,
      nonce: deps.random.bits64().toString(16),
    });
  }

  /** etcd and earlier releases state no service, so several facts together must stand in for it. */
  #checked(url: string, response: JoinResponse, seeds: readonly string[]): JoinResponse {
    if (!("cluster" in response)) return response;
    const { id, peerUrls, unchecked } = response.cluster;
    if (unchecked === undefined || this.#record.clusters.includes(id)) return response;
    const isAnnounced = this.#announcers.urls().includes(url);
    const isOwn =
      this.#options.config.replica?.dns === undefined
        ? seeds.every((seed) => peerUrls.includes(seed)) || (seeds.includes(url) && this.#isListed(id, peerUrls, seeds))
        : isAnnounced && 2 * unchecked.voterUrls.filter((voter) => seeds.includes(voter)).length > unchecked.voterUrls.length;
    if (isOwn) return response;
    const reason = `it runs etcd or an earlier release, and has not shown that its cluster ${id} is this service's`;
    return { outcome: isAnnounced ? "silent" : "other-service", reason };
  }

  /** A few entries of a list may be reused addresses, so the token must not speak against them. */
  #isListed(clusterId: string, peerUrls: readonly string[], seeds: readonly string[]): boolean {
    const { initialClusterToken: token, replica } = this.#options.config;
    if (2 * seeds.filter((seed) => hasAddress(peerUrls, seed)).length >= seeds.length) return true;
    if (replica?.service.names.length !== 0) return false;
    return token === DEFAULT_TOKEN || hexId(clusterIdOf(peerUrls.map((url) => memberIdOf([url], token)))) === clusterId;
  }

  #respond({ service, peerUrls, clusterId, member }: JoinRequest): JoinResponse {
    const own = this.#options.config.replica?.service;
    if (own === undefined || service === undefined) return { outcome: "other-service", reason: "it is not a member yet" };
    // The comparison is the one that the sender makes when this process applies there.
    if (serviceMismatch(own, service, peerUrls) === undefined) {
      this.#leads.add(peerUrls);
      if (member === undefined) this.#founders.add(peerUrls);
      else this.#contactedBy ??= clusterId;
    }
    const reason = serviceMismatch(service, own, this.#options.config.initialAdvertisePeerUrls);
    if (reason !== undefined) return { outcome: "other-service", reason };
    const founder = founderOf(this.#record, this.#restored);
    return { outcome: "no-cluster", founder: { ...founder, knowsCluster: founder.knowsCluster || this.#contactedBy !== undefined } };
  }

  #onContact({ clusterId, peerUrls }: Announcement, how: "dial" | "announcement"): void {
    // A standby states no service, so a stranger that knew this address would admit it.
    if (this.#options.config.replica === undefined && !this.#record.clusters.includes(hexId(clusterId))) return;
    this.#leads.add(peerUrls);
    if (how === "announcement") this.#announcers.add(peerUrls);
  }

  #foundAlone(): Promise<Placement> {
    const { dataDirectory, replica } = this.#options.config;
    const because =
      replica?.knownCluster !== undefined
        ? `this process has used cluster ${replica.knownCluster}`
        : this.#record.clusters.length > 0
          ? `it belonged to cluster ${this.#record.clusters}; if that is gone for good, empty the directory`
          : replica?.bootstrap === false && "bootstrap is disabled";
    if (because === false || this.#restored !== undefined) return this.#found();
    throw new BootstrapError(`${dataDirectory} has no data, and no new cluster is created because ${because}`);
  }

  async #found(): Promise<Placement> {
    const { config, deps } = this.#options;
    const token = newClusterToken(config, deps);
    await this.#store({ ...this.#record, founding: token });
    deps.logger.info({}, "no founder belongs to a cluster; creating a new cluster");
    return { outcome: "found", token };
  }

  /** Returns true if the record has changed. A standby's flags name its cluster, so it has no file. */
  async #store(record: ReplicaRecord): Promise<boolean> {
    if (JSON.stringify(record) === JSON.stringify(this.#record)) return false;
    if (this.#options.record !== undefined) await writeRecord(this.#options, record);
    this.#record = record;
    return true;
  }
}
