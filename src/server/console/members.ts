/** The `members` call. This member requests the status of the others over the peer connections. */

import * as api from "../../api/index.ts";
import type { MemberRecord } from "../../api/member-change.ts";
import { endingOf } from "../../base/async/abort-listeners.ts";
import { EMPTY_BYTES } from "../../base/bytes/bytes.ts";
import { EtcdError } from "../../base/errors.ts";
import type { MemberId } from "../../base/ids.ts";
import type { MemberRow, MemberStatus, MembersAnswer } from "../../console/contract.ts";
import { CallDeadline } from "../services/call-deadline.ts";
import { statusHere } from "../services/maintenance.ts";
import type { ConsoleContext } from "./console.contract.ts";
import type { ConsoleCore, ConsoleHandler } from "./console-core.ts";
import { Fields } from "./request.ts";

/** A member that takes longer is reported without a status. */
const RESPONSE_TIMEOUT_MS = 1000;

interface StatusResult {
  readonly status?: api.StatusResponse;
  readonly problem?: string;
  readonly tookMs: number;
}

/** Creates the handler, which remembers when each member last responded. */
export function membersCall(): ConsoleHandler {
  const answeredAt = new Map<MemberId, number>();
  return async (core, request, context): Promise<MembersAnswer> => {
    new Fields(request).end();
    const { member } = core;
    member.admit(context, { learnerMay: true, healingMay: true });
    await member.access.requireUser(context);
    const records = member.state.membership.list();
    const result = await Promise.all(records.map(({ id }) => fetchStatus(core, id, context)));
    const applied = result[records.findIndex(({ id }) => id === member.leader)]?.status?.raftAppliedIndex;
    result.forEach(({ status }, i) => {
      if (status !== undefined) answeredAt.set((records[i] as MemberRecord).id, member.clock.wallMs());
    });
    for (const id of answeredAt.keys()) if (!records.some((record) => record.id === id)) answeredAt.delete(id);
    const members = records.map((record, i) => rowOf(core, record, result[i] as StatusResult, applied, answeredAt.get(record.id)));
    return { revision: String(member.state.store.revision), members, certificates: (await core.certificates?.()) ?? [] };
  };
}

async function fetchStatus({ member }: ConsoleCore, id: MemberId, context: ConsoleContext): Promise<StatusResult> {
  if (id === member.memberId) return { status: statusHere(member), tookMs: 0 };
  const startMs = member.clock.monotonicMs();
  const deadline = new CallDeadline(member.clock, RESPONSE_TIMEOUT_MS, endingOf(context));
  try {
    const status = api.StatusResponse.decode(await member.requestPeer(id, "status", EMPTY_BYTES, deadline));
    return { status, tookMs: member.clock.monotonicMs() - startMs };
  } catch (error) {
    if (!EtcdError.is(error)) throw error;
    return { problem: error.message, tookMs: 0 };
  } finally {
    deadline.done();
  }
}

function rowOf(
  core: ConsoleCore,
  record: MemberRecord,
  result: StatusResult,
  applied: number | undefined,
  lastResponse: number | undefined,
): MemberRow {
  const { member } = core;
  return {
    id: String(record.id),
    name: record.name,
    peerUrls: record.peerUrls,
    clientUrls: record.clientUrls,
    isLearner: record.isLearner,
    isLeader: record.id === member.leader,
    isThis: record.id === member.memberId,
    ...(result.status === undefined ? {} : { status: toMemberStatus(result.status, result.tookMs, applied) }),
    ...(result.problem === undefined ? {} : { problem: result.problem }),
    ...(lastResponse === undefined ? {} : { lastAnswer: lastResponse }),
  };
}

function toMemberStatus(status: api.StatusResponse, roundTripMs: number, applied: number | undefined): MemberStatus {
  return {
    version: status.version,
    term: String(status.raftTerm),
    raftIndex: String(status.raftIndex),
    appliedIndex: String(status.raftAppliedIndex),
    // Members of an earlier version do not report their applied index.
    ...(applied === undefined || status.raftAppliedIndex === 0 ? {} : { behind: Math.max(0, applied - status.raftAppliedIndex) }),
    roundTripMs,
    storeBytes: status.dbSize,
    storeBytesInUse: status.dbSizeInUse,
    ...(status.dbSizeQuota > 0 ? { quotaBytes: status.dbSizeQuota } : {}),
    errors: status.errors,
  };
}
