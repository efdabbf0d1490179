/** Starts the components of a booted member in order, and reports when it is ready. */

import { rpcError } from "../../api/rpc-errors.ts";
import { settlesWithin } from "../../base/async/waiting.ts";
import { EtcdError } from "../../base/errors.ts";
import { NO_MEMBER } from "../../base/ids.ts";
import { NEW_MEMBER } from "../directory/heal-marker.ts";
import { isPristine } from "../history-identity/history-identity.ts";
import { LISTEN_MS } from "../member/peers.ts";
import { REPLAY_MS } from "../member/publisher.ts";
import { warnOfRecovery } from "../member/recovery-warning.ts";
import type { Assembled } from "./member.ts";
import { notReadyReason } from "./not-ready-reason.ts";
import { peerHandlersOf } from "./peer-port.ts";

export class Startup {
  readonly #member: Assembled;
  /** See `Server.ready`. */
  readonly ready: Promise<void>;
  #settle: { resolve: () => void; reject: (error: EtcdError) => void } = { resolve: () => undefined, reject: () => undefined };
  #checking = false;
  #resumed: Promise<void> | undefined;

  constructor(member: Assembled) {
    this.#member = member;
    this.ready = new Promise((resolve, reject) => {
      this.#settle = { resolve, reject };
    });
    // Avoid an unhandled rejection if no caller awaits `ready`.
    this.ready.catch(() => undefined);
  }

  /** False during the checks at the start. */
  get takesPart(): boolean {
    return !this.#checking;
  }

  /** See `Server.notReadyReason`. */
  get notReadyReason(): string | undefined {
    const { publisher, backup } = this.#member();
    if (!publisher.published) return this.obstacle;
    return backup?.owner?.pending === undefined ? backup?.owner?.advice : "checking which store owns the backup";
  }

  /** What keeps a member from serving, given that it cannot. */
  get obstacle(): string {
    const member = this.#member();
    return notReadyReason({
      memberId: member.memberId,
      leader: member.publisher.published ? NO_MEMBER : member.consensus.leadership.leader,
      healing: member.quarantine.healer !== undefined,
      isNew: member.booted.healing === NEW_MEMBER,
      members: member.state.membership.list(),
      peers: member.booted.peers,
      initialCluster: member.config.initialCluster,
      transport: member.transport,
      missingCommit: member.consensus.driver.missingCommit,
    });
  }

  async run(): Promise<void> {
    const member = this.#member();
    await member.snapshots.start();
    const { soleMemberFrom } = member.booted;
    if (soleMemberFrom > 0) {
      // The other members may still be running. Start the transport only after their removal is
      // applied.
      member.consensus.driver.start();
      await member.applyLoop.waitFor(soleMemberFrom, REPLAY_MS, undefined);
    }
    const { healing } = member.booted;
    const healer = healing === undefined ? undefined : member.quarantine.resume(healing);
    member.observer.onMembers?.([member.memberId, ...member.booted.peers.map((peer) => peer.id)]);
    member.peers.connect();
    await member.transport.start(peerHandlersOf(member));
    await this.#checkBeforeServing();
    if (!(await this.#listenBeforeFounding())) return;
    if (soleMemberFrom === 0) member.consensus.driver.start();
    member.background.corruption.start();
    member.background.leases.start();
    void this.ready.then(
      () => this.#startUpkeep(),
      () => undefined,
    );
    member.background.scrubber.start();
    member.background.deletedFiles.start();
    member.background.compaction.kick();
    member.background.index.resume();
    member.manager?.start?.();
    if (healer === undefined) this.join();
    else healer.start();
  }

  /** These need the current revision and size, which are known once the member is ready. */
  async #startUpkeep(): Promise<void> {
    const { ages, autoCompactor, space } = this.#member().background;
    warnOfRecovery(this.#member());
    await ages.start();
    autoCompactor.start();
    space.check();
  }

  /**
   * The only founder of a cluster that has grown since may have been wiped or restored. The other
   * members keep dialling it, and the history guard then stops it before it has served. Returns false
   * in that case.
   */
  async #listenBeforeFounding(): Promise<boolean> {
    const { config, booted, consensus, deps, shutdown } = this.#member();
    if (config.listensBeforeFounding !== true || config.isReplica === true || booted.peers.length > 0 || !isPristine(consensus.log))
      return true;
    this.#checking = true;
    await settlesWithin(deps.clock, LISTEN_MS, shutdown.failed);
    this.#checking = false;
    return shutdown.stopped === undefined;
  }

  /** @throws InconsistentDataError */
  async #checkBeforeServing(): Promise<void> {
    const member = this.#member();
    const { fresh, peers, soleMemberFrom } = member.booted;
    if (!member.config.initialCorruptCheck || fresh || peers.length === 0 || soleMemberFrom > 0 || member.quarantine.healer !== undefined)
      return;
    this.#checking = true;
    await member.background.corruption.checkBeforeServing();
    this.#checking = false;
  }

  /** Publishes the member through the log, and then resolves `ready`. */
  join(): void {
    const member = this.#member();
    const [joined, owner] = [member.publisher.join(), member.backup?.owner];
    const published = owner === undefined ? joined : joined.then(() => owner.start());
    this.#resumed ??= member.manager?.untilResumed === undefined ? published : published.then(() => member.manager?.untilResumed?.());
    this.#resumed.then(
      async () => {
        // Decide the cluster version before the first client is served, unless that requires
        // querying the peers.
        if (!member.peers.amongEtcd) await member.clusterVersion.deciding;
        // A member that entered quarantine meanwhile comes here again when it is healed.
        if (member.quarantine.healer === undefined) this.#settle.resolve();
      },
      (error: unknown) => this.#settle.reject(EtcdError.is(error) ? error : rpcError("server-stopped", { cause: error })),
    );
  }

  /** Rejects `ready` unless it has resolved. */
  abort(error: EtcdError): void {
    this.#settle.reject(error);
  }
}
