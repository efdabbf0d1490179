/** Connects the handlers of the peer port to the member. */

import { utf8Bytes, utf8Text } from "../../base/bytes/bytes.ts";
import { hexId } from "../../base/ids.ts";
import type { JoinHandlers, PeerHandlers } from "../../peer/index.ts";
import { reportOf } from "../autopilot/probe.ts";
import { createPeerHandlers } from "../consensus/peer-handlers.ts";
import { type JoinRequest, type JoinResponse, serveJoin } from "../joining/protocol.ts";
import { serveStandby } from "../joining/standby-request.ts";
import type { Member } from "../member.ts";
import { ServerFailedError } from "../server-failed.ts";
import { duplicateText } from "../start/start-checks.ts";

export function peerHandlersOf(member: Member): PeerHandlers {
  const joinHandlers = joinHandlersOf(member);
  const handlers = createPeerHandlers({
    core: () => member.requests.core,
    clusterId: member.clusterId,
    memberId: member.memberId,
    driver: member.consensus.driver,
    snapshots: member.snapshots,
    guard: member.consensus.guard,
    secondCluster: member.consensus.secondCluster,
    spared: member.booted.spared,
    onDuplicate: (finding) => member.shutdown.fail(new ServerFailedError("duplicate", duplicateText(finding, member.memberId))),
    membership: () => member.state.membership,
    onRemoved: (by) => {
      const { membership, confState } = member.state;
      // A learner that knows of the removal cannot help the voters commit it.
      member.consensus.ownRemoval.onRemoved(!membership.isRemoved(member.memberId) || confState.voters.includes(by));
    },
    takesPart: () => member.startup.takesPart,
    byEtcdRules: () => member.peers.amongEtcd,
    healer: () => member.quarantine.healer,
    onJoinRequest: (body) => utf8Bytes(joinHandlers.onJoinRequest?.(utf8Text(body)) ?? ""),
    autopilotReport: () => utf8Bytes(JSON.stringify(reportOf(member))),
  });
  return { ...handlers, ...joinHandlers };
}

function joinHandlersOf({ autopilot, joinLoop, config, clusterId, peers }: Member): JoinHandlers {
  const onContact: JoinHandlers["onContact"] = (sender) => {
    if (sender.clusterId === clusterId) peers.onAnnounced(sender.memberId, sender.peerUrls);
  };
  if (autopilot === undefined || joinLoop === undefined) return { onContact };
  const respond = (request: JoinRequest): JoinResponse => autopilot.admissions.respond(request);
  return {
    onContact,
    onJoinRequest: (json) => serveJoin(json, joinLoop.client.instance, respond),
    onStandbyRequest: config.autopilot === true ? (json) => JSON.stringify(serveStandby(json, hexId(clusterId), respond)) : undefined,
  };
}
