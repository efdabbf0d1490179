/**
 * Collects the state of all members for `holdfastctl doctor` and the console. It uses the peer
 * connections, so one reachable client URL is enough, and it needs no quorum.
 */

import type { ClusterReport, MemberReport, Vitals } from "../../api/diagnostics.contract.ts";
import * as api from "../../api/index.ts";
import type { MemberRecord } from "../../api/member-change.ts";
import { CLUSTER_VERSION } from "../../api/versions.ts";
import { EMPTY_BYTES, utf8Text } from "../../base/bytes/bytes.ts";
import { endOfPrefix } from "../../base/bytes/range-end.ts";
import { EtcdError } from "../../base/errors.ts";
import type { MemberId } from "../../base/ids.ts";
import { CallDeadline } from "../../server/calls/call-deadline.ts";
import type { CallContext } from "../../server/calls/services.contract.ts";
import type { Parts } from "../../server/member/parts.ts";
import type { ServiceCore } from "../../server/services/core.ts";
import { alarmName, statusHere } from "../../server/services/maintenance.ts";
import { END_OF_ETCD_RULES } from "../../server/state/format-level.ts";
import { HIGH_SHARE, isOldRelease, memberStatusOf, OLD_RELEASE_ADVICE, restricted } from "../doctor/index.ts";
import { limitedSpaces, StoreUsageFinder } from "./store-usage.ts";
import type { VitalsParts } from "./vitals.ts";

interface ReporterParts extends VitalsParts, Parts<"shutdown"> {
  readonly requests: { readonly core: ServiceCore };
}

/** A member that takes longer is reported as down. */
const RESPONSE_TIMEOUT_MS = 2000;
const RELEASE_CHECK_MS = 5000;

type Observation = Pick<MemberReport, "isUp" | "version" | "problem" | "lastSeen" | "status" | "vitals">;

export class Reporter {
  readonly #member: ReporterParts;
  readonly #usage: StoreUsageFinder;
  /** Concurrent callers share one collection, which bounds the requests to the peers. */
  #running: Promise<ClusterReport> | undefined;

  constructor(member: ReporterParts) {
    this.#member = member;
    this.#usage = new StoreUsageFinder(member.deps.logger);
  }

  /** Logs each peer whose release is too old, once for each of its connections. */
  watchReleases(checked: ReadonlyMap<MemberId, number | undefined> = new Map()): void {
    const { timers, state, transport, shutdown } = this.#member;
    timers.after(RELEASE_CHECK_MS, () => {
      if (shutdown.stopped !== undefined) return;
      const peers = state.membership.list().filter(({ id }) => transport.kindOf?.(id) === "holdfast");
      const connections = new Map(peers.map(({ id }) => [id, transport.activeSince(id)]));
      for (const peer of peers) if (![undefined, checked.get(peer.id)].includes(connections.get(peer.id))) void this.#checkRelease(peer);
      this.watchReleases(connections);
    });
  }

  async #checkRelease({ id, name }: MemberRecord): Promise<void> {
    const { clock, logger } = this.#member.deps;
    const deadline = new CallDeadline(clock, RESPONSE_TIMEOUT_MS, undefined);
    const release = (await this.#vitalsOf(id, deadline).finally(() => deadline.done()))?.release;
    if (isOldRelease(release))
      logger.error({ member: name, release, advice: OLD_RELEASE_ADVICE }, "a member's release is too old for this cluster");
  }

  /** Like Status, it is open to every user. Only root sees others' prefixes, clients and roles. */
  async report(context: CallContext): Promise<ClusterReport> {
    const { core } = this.#member.requests;
    core.requireServing(context, { learnerMay: true, healingMay: true });
    const caller = await core.access.requireUser(context);
    const isRoot = caller === undefined || core.state.auth.adminError(caller.username) === undefined;
    const permissions = core.access.userPermissions(caller);
    this.#running ??= this.#collect().finally(() => {
      this.#running = undefined;
    });
    const collected = await this.#running;
    const limits = core.space.limits.all.filter(
      ({ meter: { prefix } }) => permissions.readDenial(prefix, endOfPrefix(prefix)) === undefined,
    );
    const report = { ...collected, limits: limitedSpaces(limits, collected.members) };
    return isRoot ? { ...report, conflictingRoles: core.state.auth.rolesWithConflicts() } : restricted(report);
  }

  async #collect(): Promise<ClusterReport> {
    const member = this.#member;
    const { clock } = member.deps;
    const deadline = new CallDeadline(clock, RESPONSE_TIMEOUT_MS, undefined);
    const described = Promise.all(member.state.membership.list().map((record) => this.#describe(record, deadline)));
    const measured = Promise.all([described, this.#storeUsage(deadline)]).finally(() => deadline.done());
    const [[members, usage], separatePeers] = await Promise.all([measured, this.#separatePeers()]);
    const alarms = member.state.alarms.list().map(({ memberId, alarm }) => ({ member: String(memberId), alarm: alarmName(alarm) }));
    const migration = member.state.etcdRules ? { version: CLUSTER_VERSION, formatLevel: END_OF_ETCD_RULES } : undefined;
    return { clusterId: String(member.clusterId), now: clock.wallMs(), members, alarms, migration, separatePeers, usage };
  }

  /** It walks the whole index, so only for a store that needs attention. */
  #storeUsage(deadline: CallDeadline): Promise<ClusterReport["usage"]> | undefined {
    const { core } = this.#member.requests;
    const { view } = core.space;
    const hasAlarm = core.state.alarms.list().some(({ alarm }) => alarm === api.AlarmType.NOSPACE);
    return hasAlarm || view.usedBytes() >= HIGH_SHARE * view.quotaBytes ? this.#usage.find(core, deadline) : undefined;
  }

  /**
   * A member with data ignores `--initial-cluster`, so it never contacts the peers that only the flag
   * names. Restored copies have the same IDs, but each publishes its own name and client URLs.
   */
  async #separatePeers(): Promise<ClusterReport["separatePeers"]> {
    const member = this.#member;
    const { config, state, memberId } = member;
    const own = state.membership.get(memberId);
    const known = new Set(state.membership.list().flatMap(({ peerUrls }) => peerUrls));
    const urls = config.initialCluster.flatMap((peer) => (peer.name === config.name ? [] : peer.urls)).filter((url) => !known.has(url));
    if (own === undefined || urls.length === 0) return undefined;
    const isThis = ({ id, name, clientUrls }: MemberRecord): boolean =>
      id === memberId && name === own.name && clientUrls.join() === own.clientUrls.join();
    const clusters = await Promise.all(urls.map((url) => member.clusterAt(url)));
    return urls.flatMap((url, at) => {
      const cluster = clusters[at];
      return cluster === undefined || cluster.members.some(isThis) ? [] : { url, clusterId: String(cluster.clusterId) };
    });
  }

  async #describe({ id, name, peerUrls, clientUrls, isLearner }: MemberRecord, deadline: CallDeadline): Promise<MemberReport> {
    const { memberId, transport } = this.#member;
    const isThis = id === memberId;
    const runs = isThis || transport.kindOf === undefined ? "holdfast" : transport.kindOf(id);
    const observed = isThis ? this.#observeSelf() : runs === "etcd" ? this.#observeEtcd(id, deadline) : this.#observePeer(id, deadline);
    return { id: String(id), name, peerUrls, clientUrls, isLearner, isThis, runs, ...(await observed) };
  }

  async #observeSelf(): Promise<Observation> {
    const status = memberStatusOf(statusHere(this.#member.requests.core), 0);
    return { isUp: true, version: status.version, status, vitals: await this.#member.requests.core.vitals() };
  }

  /** etcd's peer port serves only the version. */
  async #observeEtcd(id: MemberId, { signal }: CallDeadline): Promise<Observation> {
    try {
      const { etcdserver } = JSON.parse((await this.#member.transport.fetchVersion?.(id, { signal })) ?? "{}") as { etcdserver?: string };
      return { isUp: true, version: etcdserver };
    } catch (error) {
      return this.#down(id, error, signal.aborted);
    }
  }

  async #observePeer(id: MemberId, deadline: CallDeadline): Promise<Observation> {
    const { requests, deps } = this.#member;
    const startMs = deps.clock.monotonicMs();
    try {
      const response = api.StatusResponse.decode(await requests.core.requestPeer(id, "status", EMPTY_BYTES, deadline));
      const status = memberStatusOf(response, deps.clock.monotonicMs() - startMs);
      return { isUp: true, version: status.version, status, vitals: await this.#vitalsOf(id, deadline) };
    } catch (error) {
      return this.#down(id, error, deadline.signal.aborted);
    }
  }

  async #vitalsOf(id: MemberId, deadline: CallDeadline): Promise<Vitals | undefined> {
    const { requests } = this.#member;
    const sent = requests.core.realWallMs();
    try {
      const vitals = JSON.parse(utf8Text(await requests.core.requestPeer(id, "vitals", EMPTY_BYTES, deadline))) as Vitals;
      // The peer read its clock while the request was pending. Only the excess is a certain offset.
      const { now = sent } = vitals;
      return { ...vitals, clockOffsetMs: now < sent ? now - sent : Math.max(0, now - requests.core.realWallMs()) };
    } catch (error) {
      this.#member.deps.logger.debug({ error: String(error) }, "failed to get the vitals of a member");
      return undefined;
    }
  }

  #down(id: MemberId, error: unknown, isTimeout: boolean): Observation {
    const { transport, deps } = this.#member;
    const heardMs = transport.lastHeardMs?.(id);
    const reason = EtcdError.is(error) ? error.message : String(error);
    return {
      isUp: false,
      problem: isTimeout
        ? `no response within ${RESPONSE_TIMEOUT_MS / 1000} s`
        : transport.activeSince(id) === undefined
          ? "no connection to its peer URL"
          : reason,
      lastSeen: heardMs === undefined ? undefined : Math.round(deps.clock.wallMs() - (deps.clock.monotonicMs() - heardMs)),
    };
  }
}
