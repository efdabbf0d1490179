/**
 * A member's first steps after bootstrap: it speeds up the first election and publishes its name
 * and client URLs.
 */
import * as api from "../../api/index.ts";
import type { Timers } from "../../base/async/timers.ts";
import type { Clock } from "../../base/clock.ts";
import type { EtcdError } from "../../base/errors.ts";
import { type MemberId, NO_MEMBER } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import type { PeerTransport } from "../../net/peer/index.ts";
import type { ServerConfig } from "../config/config.ts";
import type { Proposals } from "../consensus/proposals.ts";
import type { RaftDriver } from "../consensus/raft-driver.ts";
import { raftRequest } from "../consensus/raft-request.ts";
import { FOUNDING_TERM } from "../history-identity/history-identity.ts";
import type { ApplyLoop } from "../state/apply-loop.ts";
import { FORMAT_LEVEL } from "../state/format-level.ts";
import type { State } from "../state/state.ts";
import type { Booted } from "./booted.ts";

const PUBLISH_RETRY_MS = 500;
const ADVANCE_POLL_MS = 50;
const ADVANCE_FOR_MS = 5000;
/** How long applying what is in the log already may take. */
export const REPLAY_MS = 600_000;

export interface PublisherOptions {
  readonly config: ServerConfig;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly defer: (fn: () => void) => void;
  readonly timers: Timers;
  readonly memberId: MemberId;
  readonly booted: Pick<Booted, "fresh" | "peers" | "soleMemberFrom">;
  readonly driver: RaftDriver;
  readonly applyLoop: Pick<ApplyLoop, "waitFor">;
  readonly proposals: Proposals;
  readonly transport: Pick<PeerTransport, "activeSince">;
  state(): State;
  leader(): MemberId;
  hasEtcdPeer(): boolean;
  /** Why the member ended, once it has. */
  stopped(): EtcdError | undefined;
}

export class Publisher {
  readonly #options: PublisherOptions;
  #published = false;
  /** IDs of the publish requests proposed since this start. */
  readonly #requestIds = new Set<bigint>();
  #onKnown: () => void = () => undefined;
  readonly #known = new Promise<void>((resolve) => {
    this.#onKnown = resolve;
  });

  #onCaughtUp: (() => void) | undefined;
  #joined: Promise<void> | undefined;
  /** Ends the wait for the request that is under way. */
  #publishAgain: () => void = () => undefined;

  constructor(options: PublisherOptions) {
    this.#options = options;
  }

  get published(): boolean {
    return this.#published;
  }

  /**
   * Called when a publish request is applied. Any earlier attempt counts, because under overload
   * every attempt may time out first.
   */
  onAttributes(request: bigint): void {
    if (this.#requestIds.has(request)) this.#onKnown();
  }

  onApplied(): void {
    if (this.#onCaughtUp === undefined || this.#options.state().appliedTerm <= FOUNDING_TERM) return;
    this.#onCaughtUp();
    this.#onCaughtUp = undefined;
  }

  /**
   * Resolves when the cluster knows this member's name and client URLs. It is called again after
   * healing, whose snapshot may have covered the request that is under way.
   * @throws why the member ended
   */
  join(): Promise<void> {
    this.#publishAgain();
    this.#joined ??= this.#join();
    return this.#joined;
  }

  async #join(): Promise<void> {
    const { booted, config, clock } = this.#options;
    if (booted.peers.length === 0) this.#campaignAlone();
    // Others are given the time to be heard: a live leader may be among them.
    else if (config.initialElectionTickAdvance) this.#pollForPeers(clock.monotonicMs());
    // Invariant: a published member has an entry from a leader on its disk. So a member that is
    // published and has none has lost its data (history-identity/history-guard.ts).
    await new Promise<void>((resolve) => {
      this.#onCaughtUp = resolve;
      this.onApplied();
    });
    await this.#publish();
    this.#published = true;
  }

  /** The only voter campaigns immediately. */
  #campaignAlone(): void {
    const { booted, driver, applyLoop, memberId, defer } = this.#options;
    const attempt = (): void => {
      if (this.#options.stopped() !== undefined || this.#options.leader() !== NO_MEMBER) return;
      const { voters } = this.#options.state().confState;
      // If the committed entries added other voters, the normal election timeout applies.
      if (voters.length === 1 && voters[0] === memberId) driver.campaign();
    };
    const { appliedIndex, confState } = this.#options.state();
    if (!booted.fresh && booted.soleMemberFrom === 0 && confState.voters.length > 1) return;
    // The entries of the bootstrap make this member a voter once they are applied.
    const { commit } = driver;
    if (appliedIndex >= commit) defer(attempt);
    else applyLoop.waitFor(commit, REPLAY_MS, undefined).then(attempt, () => undefined);
  }

  /**
   * Once more than one peer is connected election time jumps ahead, leaving two ticks for a live
   * leader.
   */
  #pollForPeers(startedMs: number): void {
    const { booted, config, clock, driver, timers, transport } = this.#options;
    timers.after(ADVANCE_POLL_MS, () => {
      if (this.#options.leader() !== NO_MEMBER) return;
      const active = booted.peers.filter((peer) => transport.activeSince(peer.id) !== undefined).length;
      if (active > 1) {
        const ticks = Math.floor(config.electionMs / config.heartbeatMs);
        driver.advanceElectionTimer(Math.max(0, ticks - 2));
      } else if (clock.monotonicMs() - startedMs < ADVANCE_FOR_MS) {
        this.#pollForPeers(startedMs);
      }
    });
  }

  async #publish(): Promise<void> {
    const { config, memberId, proposals, logger, timers } = this.#options;
    const memberAttributes = api.MemberAttributes.create({ name: config.name, clientUrls: [...config.advertiseClientUrls] });
    for (;;) {
      this.#throwIfStopped();
      const body = api.ClusterMemberAttrSetRequest.create({ memberId, memberAttributes });
      // etcd's protocol drops the level, and all members must apply the same one.
      const formatLevel = this.#options.hasEtcdPeer() ? 0 : FORMAT_LEVEL;
      const request = raftRequest("member-attributes-set", body, { formatLevel });
      try {
        const response = proposals.submit(request, {});
        if (request.id !== 0n) this.#requestIds.add(request.id);
        const again = new Promise<"again">((resolve) => {
          this.#publishAgain = () => resolve("again");
        });
        if ((await Promise.race([response, this.#known, again])) !== "again") return;
      } catch (error) {
        this.#throwIfStopped();
        logger.warn({ error: String(error) }, "failed to publish local member to cluster");
        await new Promise<void>((resolve) => timers.after(PUBLISH_RETRY_MS, resolve));
      }
    }
  }

  #throwIfStopped(): void {
    const stopped = this.#options.stopped();
    if (stopped !== undefined) throw stopped;
  }
}
