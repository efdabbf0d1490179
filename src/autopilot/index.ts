/** Attaches autopilot and the join protocol to a member. */
import { utf8Bytes } from "../base/bytes/bytes.ts";
import { hexId } from "../base/ids.ts";
import { applicantAt } from "../joining/applicant/applicant.ts";
import { JoinClient } from "../joining/join-client.ts";
import { JoinLoop } from "../joining/member/join-loop.ts";
import { singleVoterError } from "../joining/member/single-voter.ts";
import { type JoinNetwork, type JoinRequest, type JoinResponse, type ReplicaConfig, serveJoin } from "../joining/protocol.ts";
import { serveStandby } from "../joining/standby-request.ts";
import type { ClusterManager } from "../server/member/add-ons.contract.ts";
import type { AddOns, ServingMember } from "../server/wiring/add-ons.ts";
import { Autopilot } from "./autopilot.ts";
import { reportOf } from "./probe.ts";

export interface JoiningOptions {
  /** Without it, the member cannot request to join a cluster. */
  readonly network: JoinNetwork | undefined;
  /** Present exactly if `ServerConfig.isReplica` is set. */
  readonly replica: ReplicaConfig | undefined;
}

export function autopilotAndJoining(options: JoiningOptions): Pick<AddOns, "createJoining"> {
  return {
    createJoining(site) {
      const joinClient = new JoinClient({ ...site, ...options });
      return { applicant: (deps) => applicantAt({ ...site, deps, joinClient }), manage: (member) => managerOf(member, joinClient) };
    },
  };
}

function managerOf(member: ServingMember, client: JoinClient): ClusterManager {
  const { config, clusterId } = member;
  const { replica } = client;
  const probed = (loop?: JoinLoop): Uint8Array => utf8Bytes(JSON.stringify(reportOf(member, loop)));
  // The leader may run autopilot although this member does not.
  if (config.autopilot !== true && replica === undefined) return { onProbe: () => probed() };
  const loop: JoinLoop = new JoinLoop(member, client, () => autopilot.admissions);
  const autopilot = new Autopilot(member, loop);
  const respond = (request: JoinRequest): JoinResponse => autopilot.admissions.respond(request);
  return {
    start() {
      autopilot.start();
      loop.start();
    },
    onProbe: () => probed(loop),
    onJoinRequest: (json) => serveJoin(json, client.instance, respond),
    onStandbyRequest: config.autopilot === true ? (json) => JSON.stringify(serveStandby(json, hexId(clusterId), respond)) : undefined,
    onMembersChanged: (change) => autopilot.admissions.onMembersChanged(change),
    onRemoved: (stop) => loop.onRemoved(stop),
    handOver: (intent, withinMs) => loop.handOver(intent, withinMs),
    ...(replica && { untilResumed: () => loop.untilResumed(), statusError: () => singleVoterError(replica, member.state.membership) }),
    ...(replica && config.standby !== true && { servesAsLearner: () => loop.hasResumed }),
  };
}
