/** The peer request `autopilot`, with which the leader probes a member. The response is JSON. */

import * as api from "../../api/index.ts";
import { EMPTY_BYTES, utf8Text } from "../../base/bytes/bytes.ts";
import { EtcdError } from "../../base/errors.ts";
import type { LogIndex, MemberId, Term } from "../../base/ids.ts";
import { CallDeadline } from "../../server/calls/call-deadline.ts";
import type { Intent } from "../../server/member/add-ons.contract.ts";
import type { Parts } from "../../server/member/parts.ts";
import type { JoinLoop } from "../joining/member/join-loop.ts";

export type ProbeParts = Parts<"consensus" | "publisher">;

export interface Report {
  readonly autopilot: boolean;
  readonly priority: number;
  readonly appliedIndex: LogIndex;
  readonly slowDisk: boolean;
  /** It has published itself, its disk keeps up, and it has no CORRUPT alarm. */
  readonly canServe: boolean;
  readonly replica?: ReplicaReport | undefined;
}

interface ReplicaReport {
  /** See `JoinRequest.instance`. */
  readonly instance: string;
  readonly term: Term;
  readonly isStandby: boolean;
  /** Where it runs. Absent if the membership should not follow its address. */
  readonly peerUrls: readonly string[] | undefined;
  readonly intent: Intent | undefined;
  /** It no longer waits for a leader's consent. */
  readonly isStopping: boolean;
  /** See `ObservedMember.keepsVoters`. */
  readonly keepsVoters?: boolean | undefined;
}

/** "no-report": it is connected, but does not serve the request, as etcd does not. */
export type ProbeResult = Report | "no-report" | "healing";

export function reportOf({ config, state, consensus, publisher, memberId }: ProbeParts, joinLoop: JoinLoop | undefined): Report {
  const slowDisk = consensus.watchdog.problem !== undefined;
  const isCorrupt = state.alarms.list(api.AlarmType.CORRUPT).some((alarm) => alarm.memberId === memberId);
  const report: Report = {
    autopilot: config.autopilot === true,
    priority: config.leaderPriority ?? 0,
    appliedIndex: state.appliedIndex,
    slowDisk,
    canServe: publisher.published && !slowDisk && !isCorrupt,
  };
  if (joinLoop?.client.replica === undefined) return report;
  const { client, intent, isStopping, followsAddress } = joinLoop;
  const peerUrls = followsAddress ? config.initialAdvertisePeerUrls : undefined;
  const { term } = consensus.driver;
  const [isStandby, { ephemeral, failover }] = [config.standby === true, joinLoop.client.replica];
  // A pair with failover has chosen to continue on one machine.
  const keepsVoters = !ephemeral && !(failover && state.membership.size <= 2);
  return { ...report, replica: { instance: client.instance, term, isStandby, peerUrls, intent, isStopping, keepsVoters } };
}

/** Resolves to undefined if the member does not respond in time. Never rejects. */
export async function probe({ transport, deps }: ProbeParts, id: MemberId, timeoutMs: number): Promise<ProbeResult | undefined> {
  if (transport.activeSince(id) === undefined) return undefined;
  if (transport.kindOf?.(id) === "etcd") return "no-report";
  const deadline = new CallDeadline(deps.clock, timeoutMs, undefined);
  try {
    return JSON.parse(utf8Text(await transport.request(id, "autopilot", EMPTY_BYTES, { signal: deadline.signal }))) as Report;
  } catch (error) {
    if (!EtcdError.is(error)) return undefined;
    if (error.reason === "healing") return "healing";
    return error.reason === "unknown-method" ? "no-report" : undefined;
  } finally {
    deadline.done();
  }
}
