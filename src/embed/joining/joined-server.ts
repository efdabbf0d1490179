/** Keeps a started member in its cluster: it is promoted, found at new addresses, and leaves. */
import { pause, pauseUnlessAborted, unlessAborted } from "../../base/async/waiting.ts";
import type { Clock } from "../../base/clock.ts";
import { type ClusterId, hexId, type MemberId } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import { AnnouncerRemovedError, type FetchedCluster } from "../../peer/index.ts";
import { ServerFailedError } from "../../server/index.ts";
import type { EtcdServer } from "../etcd-server.ts";
import type { ClusterToJoin } from "../start-in-cluster.ts";
import { currentUrls } from "./founders.ts";
import type { OtherMembers } from "./other-members.ts";

/**
 * The time limit for leaving. Process managers typically allow about ten seconds for a shutdown.
 */
const LEAVE_MS = 8000;
const RETRY_MS = 500;
/** The interval of the periodic checks while nothing is pending. */
const STEADY_MS = 5000;
/** How long a removed member gets to find out by itself. */
const REJOIN_MS = 10_000;

type Members = FetchedCluster["members"];

export interface JoinedServerOptions {
  readonly server: EtcdServer;
  readonly cluster: ClusterToJoin;
  /** The advertised ones. */
  readonly peerUrls: readonly string[];
  /** A standby is promoted only by autopilot. */
  readonly isStandby: boolean;
  readonly inThread: boolean;
  readonly others: OtherMembers;
  readonly clock: Clock;
  readonly logger: Logger;
  onWarning(code: string, text: string): void;
  /** Moves the data of a removed member away. */
  setAside(): void;
}

export class JoinedServer {
  readonly member: EtcdServer;
  readonly ready: Promise<void>;
  /** Resolves when the member is first ready and a voter. A learner rejects most requests. */
  readonly voting: Promise<void>;
  readonly failed: Promise<ServerFailedError>;
  readonly #options: JoinedServerOptions;
  readonly #ending = new AbortController();
  #onVoting: () => void = () => undefined;
  #onFailed: (error: ServerFailedError) => void = () => undefined;
  #removed = false;
  #reportedRemoved: { readonly id: MemberId; readonly sinceMs: number } | undefined;
  #closing: Promise<boolean> | undefined;
  /** The peers of other clusters that were last reported. */
  #strangers = "";

  constructor(options: JoinedServerOptions) {
    const { server, cluster } = options;
    this.#options = options;
    this.member = server;
    this.ready = server.ready;
    this.voting = new Promise((resolve) => {
      this.#onVoting = resolve;
    });
    this.failed = new Promise((resolve) => {
      this.#onFailed = (error) => {
        this.#removed ||= error.failure === "removed";
        resolve(error);
      };
    });
    void server.failed.then(this.#onFailed);
    server.ready.then(
      () => this.#repeat("not promoted yet", () => this.#becomeVoter()),
      () => undefined, // The owner awaits `ready`.
    );
    if (cluster.followsAddresses === true) void this.#repeat("peer URLs not updated yet", () => this.#followAddresses());
  }

  get clientUrls(): readonly string[] {
    return this.member.clientUrls;
  }

  get peerUrls(): readonly string[] {
    return this.member.peerUrls;
  }

  async close(): Promise<void> {
    await this.#end(this.#options.cluster.endsForGood);
  }

  /** Closes without leaving the cluster. */
  async stop(): Promise<void> {
    await this.#end(() => Promise.resolve(false));
  }

  /** Leaves the cluster and closes. Resolves to false if the member could not leave. */
  leave(): Promise<boolean> {
    return this.#end(() => Promise.resolve(true));
  }

  #end(endsForGood: () => Promise<boolean>): Promise<boolean> {
    this.#closing ??= (async () => {
      this.#ending.abort();
      let left = false;
      try {
        left = this.#removed || (await this.#leave(endsForGood));
      } finally {
        await this.member.close();
      }
      if (left || this.#removed) this.#options.setAside();
      return left || this.#removed;
    })();
    return this.#closing;
  }

  /** It changes when autopilot adds a replaced member again. */
  get #id(): MemberId {
    return BigInt(`0x${this.member.id}`) as MemberId;
  }

  /** The membership as this member has applied it. */
  async #members(signal: AbortSignal): Promise<Members> {
    if (!this.#options.inThread) return this.member.server.state.membership.list();
    const [url] = this.member.peerUrls;
    if (url === undefined) return [];
    const own = await this.#options.others.members(url, signal);
    if (own === undefined) throw new Error(`this member does not respond at ${url}`);
    return own.members;
  }

  #otherEndpoints(members: Members): string[] {
    return members.filter(({ id }) => id !== this.#id).flatMap(({ clientUrls }) => clientUrls);
  }

  /** Runs `step` until the member is closed. `step` returns true if nothing is pending. */
  async #repeat(failure: string, step: () => Promise<boolean>): Promise<void> {
    const { clock, logger } = this.#options;
    const { signal } = this.#ending;
    while (!signal.aborted && this.member.status !== "failed") {
      const isSteady = await step().catch((error: unknown) => logger.debug({ error: String(error) }, failure));
      await pauseUnlessAborted(clock, isSteady === true ? STEADY_MS : RETRY_MS, signal);
    }
  }

  async #becomeVoter(): Promise<boolean> {
    const { others, logger, isStandby } = this.#options;
    const { signal } = this.#ending;
    if (isStandby) return true;
    const members = await this.#members(signal);
    if (members.some(({ id, isLearner }) => id === this.#id && isLearner)) {
      await others.call(this.#otherEndpoints(members), (cluster, call) => cluster.promoteMember(this.#id, call), signal);
      logger.info({ "local-member-id": this.member.id }, "this member has caught up and was promoted to a voter");
      return false;
    }
    this.#onVoting();
    return true;
  }

  /** Announces this member to every address at which a replica is expected. */
  async #followAddresses(): Promise<boolean> {
    const { cluster, peerUrls, others } = this.#options;
    const { signal } = this.#ending;
    const announcement = { clusterId: BigInt(`0x${this.member.clusterId}`) as ClusterId, memberId: this.#id, peerUrls };
    const urls = (await unlessAborted(currentUrls(cluster.founders), signal)).filter((url) => !peerUrls.includes(url));
    try {
      const responses = await Promise.all(urls.map((url) => others.members(url, signal, announcement)));
      this.#reportStrangers(urls, responses, announcement.clusterId);
    } catch (error) {
      if (!(error instanceof AnnouncerRemovedError)) throw error;
      this.#onReportedRemoved(announcement.memberId, error);
      return false;
    }
    // Only the process that the leader accepts as this member becomes ready. A copy does not.
    if (this.member.status !== "ready") return false;
    return (await this.#recordPeerUrls(signal)) && this.member.leader !== undefined;
  }

  /**
   * The member normally learns of its removal from the peers that it dials, and autopilot adds it
   * again. That fails if those peers have all moved or been replaced.
   */
  #onReportedRemoved(id: MemberId, error: Error): void {
    const nowMs = this.#options.clock.monotonicMs();
    if (this.#reportedRemoved?.id !== id) this.#reportedRemoved = { id, sinceMs: nowMs };
    const isStuck = id === this.#id && nowMs - this.#reportedRemoved.sinceMs >= REJOIN_MS;
    if (isStuck) this.#onFailed(new ServerFailedError("removed", error.message));
  }

  #reportStrangers(urls: readonly string[], responses: readonly (FetchedCluster | undefined)[], own: ClusterId): void {
    const strangers = responses
      .flatMap((response, at) => (response === undefined || response.clusterId === own ? [] : `${urls[at]}=${hexId(response.clusterId)}`))
      .join(",");
    if (strangers !== "" && strangers !== this.#strangers) {
      const message = "some replicas belong to another cluster; stop the members of the wrong one and delete their data directories";
      this.#options.logger.error({ "cluster-id": hexId(own), replicas: strangers }, message);
      this.#options.onWarning("HOLDFAST_TWO_CLUSTERS", `${message} (${strangers}; this is ${hexId(own)})`);
    }
    this.#strangers = strangers;
  }

  /** Returns true if the membership has this member's current peer URLs. */
  async #recordPeerUrls(signal: AbortSignal): Promise<boolean> {
    const { peerUrls, others, logger } = this.#options;
    const members = await this.#members(signal);
    const own = members.find(({ id }) => id === this.#id);
    if (own === undefined || own.peerUrls.join() === peerUrls.join()) return true;
    // Two members that swapped addresses would wait for each other, so this one frees its old one.
    const isTaken = members.some((member) => member !== own && member.peerUrls.some((url) => peerUrls.includes(url)));
    const next = isTaken ? peerUrls.map((url) => url.replace(/\/\/.*:/, `//moved-${this.member.id}.invalid:`)) : peerUrls;
    if (own.peerUrls.join() === next.join()) return false;
    await others.call(
      own.isLearner ? this.#otherEndpoints(members) : own.clientUrls,
      (cluster, call) => cluster.updateMember(own.id, next, call),
      signal,
    );
    logger.info({ before: own.peerUrls, now: next }, "updated the peer URLs of this member, because its address has changed");
    return false;
  }

  /** Returns true if this member has left the cluster. The last member stays, with the data. */
  async #leave(endsForGood: () => Promise<boolean>): Promise<boolean> {
    const { cluster, others, clock, logger } = this.#options;
    if (!(await endsForGood())) return false;
    const fields = { "local-member-id": this.member.id };
    const late = AbortSignal.timeout(cluster.leaveWithinMs ?? LEAVE_MS);
    for (;;) {
      try {
        const rest = this.#otherEndpoints(await this.#members(late));
        if (rest.length === 0) return false;
        await others.call(rest, (members, call) => members.removeMember(this.#id, call), late);
        logger.info(fields, "left the cluster");
        return true;
      } catch (error) {
        if (this.#removed || String(error).includes("member not found")) return true;
        if (late.aborted) {
          logger.error({ ...fields, error: String(error) }, "could not leave the cluster; remove this member manually");
          return false;
        }
        await pause(clock, RETRY_MS, late).catch(() => undefined);
      }
    }
  }
}
