/**
 * The `about` call: member status and the caller's identity. It needs no authentication, because
 * `/version`, `/health` and `/metrics` expose similar information. While there is no leader, signing
 * in is impossible, so it also names the unreachable members.
 */
import { AlarmType } from "../../../api/index.ts";
import { SERVER_VERSION } from "../../../api/versions.ts";
import type { KeyString } from "../../../base/bytes/bytes.ts";
import { endOfPrefix } from "../../../base/bytes/range-end.ts";
import { EtcdError } from "../../../base/errors.ts";
import { hexId, NO_MEMBER } from "../../../base/ids.ts";
import type { CallContext } from "../../../server/calls/services.contract.ts";
import type { AboutResponse } from "../../ui/contract.ts";
import type { ConsoleCore, ConsoleHandler } from "./console-core.ts";
import { encoded, Fields } from "./request.ts";

/** The page polls, so a slow count appears with the next response. */
const CENSUS_MS = 20;
const ALARMS: Readonly<Record<number, "NOSPACE" | "CORRUPT">> = { [AlarmType.NOSPACE]: "NOSPACE", [AlarmType.CORRUPT]: "CORRUPT" };

/** The HTTP layer adds `readOnly` and `openToPages`, which are listener settings. */
export const about: ConsoleHandler = async (core, request, context) => {
  new Fields(request).end();
  const { member } = core;
  const folders = await core.jobs.read(CENSUS_MS);
  const auth = await identityOf(core, context);
  const permissions = member.access.userPermissions(
    auth.user === undefined ? undefined : { username: auth.user, revision: member.access.revision },
  );
  const failing = folders.filter(({ isFailing, prefix }) => isFailing && permissions.readDenial(prefix, endOfPrefix(prefix)) === undefined);
  const { membership, store, alarms, clusterVersion } = member.state;
  const leader = member.leader === NO_MEMBER ? undefined : membership.get(member.leader);
  const own = membership.get(member.memberId);
  const first = failing[0]?.prefix;
  const down = membership.list().filter(({ id }) => member.activeSince(id) === undefined);
  const response: Omit<AboutResponse, "readOnly" | "openToPages"> = {
    revision: String(store.revision),
    version: SERVER_VERSION,
    clusterVersion: clusterVersion ?? "not_decided",
    clusterId: String(member.clusterId),
    member: { id: String(member.memberId), name: own?.name ?? member.config.name, isLearner: member.isLearner },
    ...(leader === undefined ? {} : { leader: { id: String(leader.id), name: leader.name } }),
    compactRevision: String(store.compactRevision),
    auth,
    alarms: alarms.list().map(({ memberId, alarm }) => ({ member: String(memberId), alarm: ALARMS[alarm] ?? "UNKNOWN" })),
    limits: { txnOps: member.config.maxTxnOps, requestBytes: member.config.maxRequestBytes },
    ...(failing.length === 0 ? {} : { failingSchedules: failing.length }),
    ...(first !== undefined && { failingIn: encoded(first.slice(0, first.indexOf("holdfast/schedules/")) as KeyString) }),
    ...(leader === undefined && { unreachable: down.map(({ id, name }) => name || hexId(id)) }),
    ...(own?.clientUrls.length === 0 && { withoutClientUrl: auth.isRoot ? { dataDir: member.config.dataDirectory } : {} }),
    now: member.clock.wallMs(),
  };
  return response;
};

async function identityOf({ member }: ConsoleCore, context: CallContext): Promise<AboutResponse["auth"]> {
  const { access, state } = member;
  if (!access.enabled) return { enabled: false, isRoot: true };
  try {
    const caller = await access.identify(context);
    if (caller === undefined) return { enabled: true, isRoot: false };
    const by = context.token === undefined ? "certificate" : "token";
    return { enabled: true, user: caller.username, by, isRoot: state.auth.adminError(caller.username) === undefined };
  } catch (error) {
    // The token has expired. The page prompts the user to sign in again.
    if (EtcdError.is(error) && error.reason === "invalid-auth-token") return { enabled: true, isRoot: false };
    throw error;
  }
}
