/**
 * Fetches the membership of a running cluster at startup. A partitioned member returns a stale
 * list, so all members are queried concurrently and the response with the highest applied index
 * wins.
 */

import type { MemberRecord } from "../../api/member-change.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import type { ClusterId, LogIndex, MemberId } from "../../base/ids.ts";
import type { ServerConfig } from "../config/config.ts";

export interface RemoteMembers {
  readonly clusterId: ClusterId;
  readonly members: readonly MemberRecord[];
  /** The applied index of the responding member. */
  readonly appliedIndex: LogIndex;
  readonly hasBackup?: boolean;
}

/**
 * Whether that member has run before. A member publishes its name and its client URLs, if it has
 * any, through the log. The name alone proves nothing in two cases: etcd (which reports no applied
 * index) and a restore both write names into the founding entries, one entry per member.
 */
export function hasStarted({ name, clientUrls }: MemberRecord, { members, appliedIndex }: RemoteMembers): boolean {
  return clientUrls.length > 0 || (name !== "" && appliedIndex > members.length);
}

/** Whether the cluster has ever had a quorum. */
export function hasFormed(remote: RemoteMembers): boolean {
  return remote.members.some((member) => hasStarted(member, remote));
}

/**
 * Queries the member at `url`. Undefined without a usable response in time. The signal aborts a
 * request that is no longer needed. `member` selects the responder where URLs are only names.
 */
export type FetchMembers = (
  url: string,
  options: { readonly timeoutMs: number; readonly signal: AbortSignal; readonly member?: MemberId | undefined },
) => Promise<RemoteMembers | undefined>;

export interface NewestMembersOptions {
  readonly clock: Clock;
  /** For all of them together. */
  readonly timeoutMs: number;
  readonly fetchFrom: FetchMembers;
  /**
   * Once a response satisfies this, the remaining members get only a short time. Default: wait for
   * all.
   */
  isEnough?(response: RemoteMembers): boolean;
}

interface Caller {
  readonly deps: { readonly clock: Clock };
  readonly fetchMembers: FetchMembers;
}

/** Timeouts for querying running members when creating and when joining a cluster, as in etcd. */
export const PROBE_MS = 1000;
const JOIN_MS = 10_000;

/** The cluster that already runs at these URLs, if there is one. `member` is their one owner. */
export function runningCluster(
  { deps, fetchMembers }: Caller,
  urls: readonly string[],
  member?: MemberId,
): Promise<RemoteMembers | undefined> {
  // A member that never had a quorum may be the misconfigured one, and must not keep the others
  // from starting.
  const fetchFrom: FetchMembers = async (url, limits) => {
    const response = await fetchMembers(url, { ...limits, member });
    return response !== undefined && hasFormed(response) ? response : undefined;
  };
  return newestMembers(urls, { clock: deps.clock, timeoutMs: PROBE_MS, fetchFrom });
}

/** The member list that the other members of `--initial-cluster` report. */
export function clusterToJoin({ deps, fetchMembers }: Caller, config: ServerConfig): Promise<RemoteMembers | undefined> {
  const others = config.initialCluster.filter(({ name }) => name !== config.name).flatMap(({ urls }) => urls);
  const own = config.initialCluster.find(({ name }) => name === config.name)?.urls ?? [];
  return newestMembers(others, {
    clock: deps.clock,
    timeoutMs: JOIN_MS,
    fetchFrom: fetchMembers,
    isEnough: (response) => response.members.some((member) => member.peerUrls.some((url) => own.includes(url))),
  });
}

/** That short time, so that a machine that is down does not delay startup. */
const OTHERS_MS = 1000;

/** Undefined if no member responds. */
export function newestMembers(urls: readonly string[], options: NewestMembersOptions): Promise<RemoteMembers | undefined> {
  if (urls.length === 0) return Promise.resolve(undefined);
  const { clock, timeoutMs, fetchFrom, isEnough } = options;
  const rest = new AbortController();
  return new Promise<RemoteMembers | undefined>((resolve, reject) => {
    let newest: RemoteMembers | undefined;
    let open = urls.length;
    let timer: Timer | undefined;
    const end = (): void => {
      timer?.cancel();
      resolve(newest);
    };
    const take = (response: RemoteMembers | undefined): void => {
      open -= 1;
      if (response !== undefined && (newest === undefined || response.appliedIndex > newest.appliedIndex)) newest = response;
      if (open === 0) end();
      else if (newest !== undefined && isEnough?.(newest) === true) timer ??= clock.timer(OTHERS_MS, end);
    };
    for (const url of urls) fetchFrom(url, { timeoutMs, signal: rest.signal }).then(take, reject);
  }).finally(() => rest.abort());
}
