/**
 * A running member's side of the join protocol. It contacts the addresses at which it has no
 * connected peer. That keeps newcomers from founding, finds members that have moved, and reveals
 * its own removal. It also requests the leader's consent before it serves and before it stops.
 */

import { pause } from "../../../base/async/waiting.ts";
import { utf8Bytes, utf8Text } from "../../../base/bytes/bytes.ts";
import { hexId, type MemberId, NO_MEMBER, type Term } from "../../../base/ids.ts";
import { CallDeadline } from "../../../server/calls/call-deadline.ts";
import { NEW_MEMBER } from "../../../server/directory/heal-marker.ts";
import { type Identity, identityFromJson, idFromHex } from "../../../server/directory/identity-file.ts";
import { markAdmission } from "../../../server/directory/transitions.ts";
import { ServerFailedError, SupersededError } from "../../../server/failures/server-failed.ts";
import type { Intent } from "../../../server/member/add-ons.contract.ts";
import { isLearner } from "../../../server/member/parts.ts";
import type { ServingMember } from "../../../server/wiring/add-ons.ts";
import type { JoinClient } from "../join-client.ts";
import type { Admissions } from "../leader/admissions.ts";
import {
  expectedReplicas,
  fromMembers,
  hasPeers,
  type JoinRequest,
  type MemberResponse,
  mostDecisive,
  parseResponse,
  type Responses,
} from "../protocol.ts";
import type { MemberRecovery, Recovery } from "../recovery.contract.ts";
import type { ReplicaFile } from "../replica-record.ts";
import { memberStep, rivalsIn } from "./member-step.ts";

export interface JoinLoopOptions {
  readonly client: JoinClient;
  /** Only a replica has these two. */
  readonly file: ReplicaFile | undefined;
  readonly recovery: Recovery | undefined;
}

/** Less than the time for which a founder listens. */
const REPLICA_ROUND_MS = 1000;
/** A member that an operator has configured checks for its removal only after so many rounds. */
const ROUNDS_ALONE = 10;
/** The same for a replica without a vote, whose leader has its address and is usually just busy. */
const LEARNER_ROUNDS_ALONE = 5;
/** An election is over by then. */
const ROUNDS_STRANDED = 3;
const POLL_MS = 50;
const POLL_MAX_MS = 500;
/** In election timeouts: how long a closing member waits for a leader, if a quorum is connected. */
const ELECTIONS_MAX = 4;
const TAKE_OVER_EVERY_MS = 30_000;
const SERVED_ALONE =
  "this store has only served alone, and no other replica has joined it; start the other replicas. " +
  "If their cluster has the right data, empty this data directory. " +
  "To serve alone, list only this replica in peers, or, with dns, set bootstrapExpect: 1";

export class JoinLoop {
  /** Set once the member is closing. */
  intent: Intent | undefined;
  /** The member may stop at any moment. */
  isStopping = false;
  /** Whether its advertised URLs may replace those in the membership. */
  followsAddress: boolean;
  readonly client: JoinClient;
  readonly recovery: MemberRecovery | undefined;
  readonly #options: JoinLoopOptions;
  readonly #member: ServingMember;
  readonly #admissions: () => Admissions | undefined;
  readonly #hasPeers: boolean;
  /** Stops the member as removed. Defined once it knows of its removal. */
  #giveUp: (() => void) | undefined;
  #hasResumed = false;
  #roundsAlone = 0;
  /** From the latest responses, because the known members may all have been replaced. */
  #learnedUrls: readonly string[] = [];
  #reason: string | undefined;
  /** Why this replica may not serve yet, although it has caught up. */
  #unsettled: string | undefined;
  #rivals: string | undefined;
  /** The ID of the responding cluster that has replaced this one. */
  #successor: string | undefined;
  /** The leader of this term speaks the join protocol. */
  #managedTerm: Term = 0;
  #tookOverMs = Number.NEGATIVE_INFINITY;

  constructor(member: ServingMember, options: JoinLoopOptions, admissions: () => Admissions | undefined) {
    const { client } = options;
    this.#options = options;
    this.#admissions = admissions;
    this.#member = member;
    this.client = client;
    const { replica } = client;
    this.#hasPeers = replica !== undefined && hasPeers(replica);
    this.followsAddress = this.#hasPeers && replica?.isStandalone === false;
    if (replica !== undefined) member.consensus.leadership.onChanged(() => void (this.#hasResumed && this.#report()));
    this.recovery = options.recovery?.attach(member, this);
  }

  get isClosing(): boolean {
    return this.intent !== undefined;
  }

  get hasResumed(): boolean {
    return this.#hasResumed;
  }

  start(): void {
    const { timers, config, shutdown } = this.#member;
    if (shutdown.stopped !== undefined || !this.#canRejoin) return;
    timers.after(this.client.replica === undefined ? config.electionMs : REPLICA_ROUND_MS, () => {
      this.#roundsAlone = this.hasLeader ? 0 : this.#roundsAlone + 1;
      if (this.#roundsAlone === ROUNDS_STRANDED && this.#hasResumed && this.#counts) void this.#member.backup?.uploadWithoutLeader();
      this.#report();
      this.start();
    });
    if (this.#isRoundDue) void this.#round();
  }

  get #isRoundDue(): boolean {
    if (this.#giveUp !== undefined || this.recovery?.isSuperseded === true) return true;
    if (this.client.replica === undefined) return this.#roundsAlone >= ROUNDS_ALONE;
    // Until it has the data, a new member does not know that it is a learner.
    const isNew = this.#member.booted.healing === NEW_MEMBER && this.#member.quarantine.healer !== undefined;
    const waits = isNew || (this.#hasResumed && isLearner(this.#member) && !this.hasLeader);
    return !waits || this.#roundsAlone >= LEARNER_ROUNDS_ALONE;
  }

  /** This member was removed. It joins again, or `stop` is called. */
  onRemoved(stop: () => void): void {
    const { memberId } = this.#member;
    this.#giveUp = stop;
    if (this.intent !== undefined) return;
    if (!this.#canRejoin || (this.#admissions()?.isDismissed(memberId) === true && !this.#returns)) stop();
    else void this.#round();
  }

  /** Reports why the member cannot serve, or that it can. One round without a leader is an election. */
  #report(): void {
    const { startup } = this.#member;
    if (this.hasLeader) this.#roundsAlone = 0;
    const waits = this.#giveUp !== undefined || (this.client.replica !== undefined && (!this.#hasResumed || this.#roundsAlone > 1));
    const isFenced =
      this.recovery?.isSuperseded === true ||
      (this.hasLeader && this.#member.publisher.published && this.#member.whyFenced() !== undefined);
    const obstacle = isFenced || !waits ? undefined : (this.#unsettled ?? this.#rivals ?? startup.obstacle);
    const reasons = [this.#reason ?? obstacle, isFenced || this.#roundsAlone > ROUNDS_STRANDED ? this.recovery?.advice : undefined];
    this.client.report(waits || isFenced ? reasons.filter((one) => one !== undefined).join("; ") : undefined);
  }

  /**
   * Resolves when a replica that has caught up may serve. A learner first takes the vote that the
   * leader has for it, so a deploy that waits for readiness never outruns the voters.
   */
  async untilResumed(file: ReplicaFile): Promise<void> {
    const member = this.#member;
    const wasLearner = isLearner(member);
    const fail = (error: unknown): never => {
      member.shutdown.onError(error);
      throw member.shutdown.stopped;
    };
    const { record } = file;
    const cluster = hexId(member.clusterId);
    const isConfirmed = record.clusters.includes(cluster);
    const isFenced = (): boolean => member.whyFenced() !== undefined;
    for (let pauseMs = POLL_MS; ; pauseMs = Math.min(POLL_MAX_MS, pauseMs * 1.2)) {
      if (!isFenced() && (await this.#mayResume(isConfirmed, wasLearner)) && !isFenced()) {
        this.#unsettled = this.recovery?.whyUnready();
        if (this.#unsettled === undefined) break;
      }
      await pause(member.deps.clock, pauseMs, undefined);
      if (member.shutdown.stopped !== undefined) throw member.shutdown.stopped;
    }
    if (member.shutdown.stopped !== undefined) throw member.shutdown.stopped;
    // A store of one machine has not met the other replicas that it may get later.
    const clusters = this.#hasPeers ? [cluster] : record.clusters;
    await file.update((now) => (this.recovery?.isSuperseded === true ? now : { id: now.id, clusters, lasting: now.lasting })).catch(fail);
    this.#hasResumed = true;
    this.#unsettled = undefined;
    this.#report();
  }

  /** Waits until the quorum does not depend on this member. Returns true if it has left. */
  async handOver(intent: Intent, withinMs: number): Promise<boolean> {
    const { deps, backup } = this.#member;
    const startedMs = deps.clock.monotonicMs();
    // Only the leader uploads, and the next one may be closing too.
    if (this.#counts) await backup?.flush(false);
    this.intent = intent;
    const consent = this.#hasPeers ? await this.#requestConsent(intent, startedMs + withinMs) : { hasLeft: false, isLast: true };
    this.isStopping = true;
    if (consent?.hasLeft === true || this.#giveUp !== undefined) return true;
    if (!this.#counts) return false;
    // Without a leader, each replica may be the last one.
    const isSaved = (consent === undefined ? !this.hasLeader : consent.isLast) === true ? await backup?.drain(startedMs) : undefined;
    if (consent !== undefined) await this.recovery?.onConsent(isSaved);
    // If the upload's result and the uploader's state disagree, neither shows what the backup has.
    else if (isSaved !== undefined && isSaved !== backup?.isBehind) await this.recovery?.onLeaderlessClose(isSaved);
    return false;
  }

  /** False for a member on which no quorum and no backup depends. */
  get #counts(): boolean {
    const { shutdown, quarantine } = this.#member;
    return (shutdown.stopped ?? this.#giveUp ?? quarantine.healer) === undefined && this.recovery?.isSuperseded !== true;
  }

  async #requestConsent(intent: Intent, untilMs: number): Promise<{ hasLeft: boolean; isLast?: boolean } | undefined> {
    const { deps, config, consensus } = this.#member;
    let heardMs = deps.clock.monotonicMs();
    while (this.#counts) {
      const response = await this.#requestFromLeader();
      if (response?.outcome === "stop") {
        // The leader of a later term may count on this member already.
        if (response.hasLeft || response.term === consensus.driver.term || response.cluster.unchecked !== undefined) return response;
      }
      const nowMs = deps.clock.monotonicMs();
      if (response !== undefined) heardMs = nowMs;
      // A vote that never returns may cost the quorum for good, so its holder waits as long as it may.
      const isPatient = intent === "leave" && !isLearner(this.#member);
      const isLeaderless = nowMs - heardMs > config.electionMs * (this.#reachesQuorum ? ELECTIONS_MAX : 1);
      if (nowMs > untilMs || (isLeaderless && !isPatient)) {
        const reason = response !== undefined && "reason" in response ? response.reason : "no leader responds";
        deps.logger.warn({ reason }, "closing without the leader's consent; the cluster may need this member's data directory");
        break;
      }
      await pause(deps.clock, POLL_MS, undefined);
    }
    return undefined;
  }

  /** A member in memory has no place to keep its new id across the restart. */
  get #canRejoin(): boolean {
    return this.client.hasNetwork && !this.#member.config.inMemory;
  }

  get #returns(): boolean {
    const { replica } = this.client;
    return replica !== undefined && !(replica.isStandalone && this.#hasResumed);
  }

  get hasLeader(): boolean {
    const { leader, isLeader } = this.#member.consensus.driver;
    if (this.recovery?.isSuperseded === true) return false;
    return isLeader || (leader !== NO_MEMBER && this.#member.transport.activeSince(leader) !== undefined);
  }

  get #reachesQuorum(): boolean {
    const { state, peers } = this.#member;
    return 2 * state.confState.voters.filter((id) => peers.isConnected(id)).length > state.confState.voters.length;
  }

  /**
   * A script may have created this store on a replica's new disk, and silence does not show that
   * the service has no cluster. With a backup, the cluster record decides that.
   *
   * Invariant: a store that no replica with peers has founded, recovered or served does not serve a
   * service of several replicas before one of them has joined it.
   */
  get #mayBeStray(): boolean {
    const [replica, record] = [this.client.replica, this.#options.file?.record];
    if (replica === undefined || record === undefined || this.#member.config.backupUrl !== undefined) return false;
    return record.clusters.length === 0 && record.founding === undefined && expectedReplicas(replica) > 1;
  }

  async #mayResume(isConfirmed: boolean, wasLearner: boolean): Promise<boolean> {
    const member = this.#member;
    // The only member needs no peer to serve, so it first looks for another cluster of its service.
    if (!isConfirmed && member.state.membership.size === 1) {
      const hasRivals = rivalsIn(await this.#round()) !== undefined;
      this.#unsettled = !hasRivals && this.#mayBeStray ? SERVED_ALONE : undefined;
      return !hasRivals && this.#unsettled === undefined;
    }
    if (!(wasLearner || isLearner(member)) || member.config.standby === true) return true;
    const response = await this.#requestFromLeader();
    this.#unsettled = response?.outcome === "wait" ? response.reason : undefined;
    if (response?.outcome !== "resume") return false;
    if (response.cluster.unchecked === undefined) return true;
    // An unmanaged leader never returns a vote. Any other learner is about to apply its promotion.
    if (isLearner(member)) return member.state.membership.isDemoted(member.memberId);
    // A dead voter still counts under such a leader, so this replica first tries to take over.
    await this.#ensureManaged();
    return member.deps.clock.monotonicMs() - this.#tookOverMs > ELECTIONS_MAX * member.config.electionMs;
  }

  async #round(): Promise<Responses> {
    const { shutdown, deps, observer } = this.#member;
    const isSuperseded = (): boolean => this.recovery?.isSuperseded === true;
    if (isSuperseded()) return this.#applyToSuccessor();
    const received = await this.#send(await this.#targets());
    if (shutdown.stopped !== undefined || this.intent !== undefined) return received;
    const responses = this.#options.recovery?.onResponses(received) ?? received;
    if (isSuperseded()) return responses;
    const rivals = this.client.replica === undefined ? undefined : rivalsIn(responses);
    if (rivals !== undefined && rivals !== this.#rivals) {
      deps.logger.error({ reason: rivals }, "this service has two clusters");
      observer.onWarning?.("HOLDFAST_TWO_CLUSTERS", rivals);
    }
    this.#rivals = rivals;
    const step = memberStep({ isRemoved: this.#giveUp !== undefined, hasLeader: this.hasLeader, returns: this.#returns }, responses);
    this.#reason = step.outcome === "wait" ? step.reason : undefined;
    if (step.outcome === "join") this.#restartAs(identityFromJson(step.identity));
    else if (step.outcome === "resume" && this.#hasResumed) await this.#ensureManaged();
    else if (step.outcome === "reject") {
      deps.logger.warn({ reason: step.reason }, "not rejoining as a standby");
      if (step.isForked === true && this.client.replica !== undefined) shutdown.fail(new ServerFailedError("other-history", step.reason));
      else this.#giveUp?.();
    }
    return responses;
  }

  /** It applies as a replica without data, and keeps its data in place until it is admitted. */
  async #applyToSuccessor(): Promise<Responses> {
    const { shutdown, clusterId } = this.#member;
    const { recovery } = this.#options;
    const state = { clusterId: this.#successor, recovery: recovery?.status() };
    const urls = [...(await this.#targets()), ...(this.recovery?.leads ?? [])];
    const responses = await this.client.send(urls, state).catch((): Responses => new Map());
    if (shutdown.stopped !== undefined || this.intent !== undefined) return responses;
    recovery?.onResponses(responses);
    const successor = recovery?.successorIn(responses, [hexId(clusterId)]);
    const response = mostDecisive(fromMembers(responses).filter(({ cluster }) => cluster.id === successor));
    // A round that began before the successor was known must not make the member forget it.
    if (successor !== undefined || state.clusterId === this.#successor) this.#successor = successor;
    this.#learnedUrls = response?.cluster.peerUrls ?? this.#learnedUrls;
    this.#reason = response !== undefined && "reason" in response ? response.reason : undefined;
    if (response?.outcome === "join") this.#restartAs(identityFromJson(response.identity));
    return responses;
  }

  async #targets(): Promise<readonly string[]> {
    const member = this.#member;
    const { peers, state, config, memberId } = member;
    const own = config.initialAdvertisePeerUrls;
    if (!this.hasLeader || this.#giveUp !== undefined) {
      const known = peers.ids().flatMap((id) => peers.urlsOf(id));
      return [...(await this.client.seeds()), ...known, ...this.#learnedUrls].filter((url) => !own.includes(url));
    }
    // A server's flags may be older than a `member update`, so it checks that it runs at their URLs.
    const isUnchecked = this.client.replica?.isStandalone === true && state.membership.get(memberId)?.peerUrls.join() !== own.join();
    const seeds = isLearner(member) ? [] : await this.client.seeds();
    // After a power loss a peer seems connected for longer than its empty successor listens. The
    // leader's heartbeats reveal that sooner, but not for a name that has moved or for the leader.
    const mayFound =
      this.client.replica?.dns?.expect === 1
        ? peers.urlsOf(member.consensus.driver.leader)
        : this.client.replica?.service.peers.slice(0, 1);
    const running = peers.runningUrls().filter((url) => own.includes(url) || mayFound?.includes(url) !== true);
    return [...seeds.filter((url) => !running.includes(url)), ...(isUnchecked ? own : [])];
  }

  /** A leader without autopilot moves no votes, so a replica that votes requests the leadership. */
  async #ensureManaged(): Promise<void> {
    const { consensus, deps, memberId, transport } = this.#member;
    const { term, leader } = consensus.driver;
    const nowMs = deps.clock.monotonicMs();
    if (isLearner(this.#member) || term === this.#managedTerm || transport.kindOf?.(leader) === "etcd") return;
    if (nowMs - this.#tookOverMs < TAKE_OVER_EVERY_MS || consensus.watchdog.problem !== undefined) return;
    const response = await this.#requestFromLeader();
    if (response === undefined || this.#member.shutdown.stopped !== undefined || term !== consensus.driver.term) return;
    if (response.cluster.unchecked === undefined) this.#managedTerm = term;
    else {
      this.#tookOverMs = nowMs;
      consensus.driver.transferLeader(memberId);
    }
  }

  async #requestFromLeader(): Promise<MemberResponse | undefined> {
    const { consensus, peers } = this.#member;
    const { isLeader, leader } = consensus.driver;
    if (isLeader) return this.#admissions()?.decide(this.client.requestOf(this.#state()));
    const linked = await this.#requestOverLink(leader);
    if (linked !== undefined) return linked;
    // The leader sends nothing to a member that it has removed.
    const ids = leader !== NO_MEMBER ? [leader] : this.intent === "leave" ? peers.ids() : [];
    const response = mostDecisive(fromMembers(await this.#send(ids.flatMap((id) => peers.urlsOf(id)))));
    return leader !== NO_MEMBER || response?.cluster.fromLeader === true ? response : undefined;
  }

  /** A new connection needs DNS, which is often stale in a deploy. Undefined: try HTTP instead. */
  async #requestOverLink(leader: MemberId): Promise<MemberResponse | undefined> {
    const { transport, deps, config } = this.#member;
    if (transport.activeSince(leader) === undefined) return undefined;
    const body = utf8Bytes(JSON.stringify(this.client.requestOf(this.#state())));
    const deadline = new CallDeadline(deps.clock, config.electionMs, undefined);
    try {
      const response = parseResponse(utf8Text(await transport.request(leader, "join", body, { signal: deadline.signal })));
      return "cluster" in response ? response : undefined;
    } catch {
      // The link has ended, or the leader does not serve this request.
      return undefined;
    } finally {
      deadline.done();
    }
  }

  async #send(urls: readonly string[]): Promise<Responses> {
    if (urls.length === 0) return new Map();
    // It rejects only when the member is closed.
    const responses = await this.client.send(urls, this.#state()).catch((): Responses => new Map());
    const clusters = fromMembers(responses).flatMap(({ outcome, cluster }) => (outcome === "reject" ? [] : cluster));
    if (clusters.length > 0) this.#learnedUrls = [...new Set(clusters.flatMap(({ peerUrls }) => peerUrls))];
    for (const { responder } of clusters)
      if (responder !== undefined) this.#member.peers.onAnnounced(idFromHex(responder.id), responder.peerUrls);
    this.followsAddress ||= this.#member.config.initialAdvertisePeerUrls.some((url) => responses.get(url)?.outcome === "self");
    return responses;
  }

  #state(): Pick<JoinRequest, "clusterId" | "member" | "recovery"> {
    const { memberId, clusterId, consensus, publisher, config } = this.#member;
    return {
      clusterId: hexId(clusterId),
      recovery: this.#options.recovery?.status(),
      member: {
        id: hexId(memberId),
        commitIndex: consensus.driver.commit,
        stamp: consensus.guard.stampFor(NO_MEMBER),
        returns: this.#returns,
        awaitsVote: this.client.replica !== undefined && config.standby !== true && publisher.published && !this.#hasResumed,
        intent: this.intent,
      },
    };
  }

  #restartAs(identity: Identity): void {
    const { shutdown, deps, memberId, consensus } = this.#member;
    const isSuperseded = this.recovery?.isSuperseded === true;
    const isCompared = consensus.driver.commit === 0 || (consensus.guard.historyIdentity !== undefined && identity.history !== undefined);
    const marking = markAdmission(this.#member, identity, isCompared && !isSuperseded ? "replaced" : "kept")
      // The next instance requests its admission again.
      .catch((error: unknown) => deps.logger.warn({ error: String(error) }, "failed to record the new member id"));
    shutdown.waitForMarker(marking);
    shutdown.fail(
      isSuperseded
        ? new SupersededError(`this replica joins the recovered cluster ${hexId(identity.clusterId)}`)
        : new ServerFailedError("replaced", `member ${hexId(memberId)} was removed; it rejoins as ${hexId(identity.memberId)}`),
    );
  }
}
