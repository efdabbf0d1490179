/** Connects the handlers of the peer port to the member. */

import { utf8Bytes, utf8Text } from "../../base/bytes/bytes.ts";
import type { PeerHandlers } from "../../net/peer/index.ts";
import { duplicateText } from "../failures/advice.ts";
import { ServerFailedError } from "../failures/server-failed.ts";
import type { Member } from "./member.ts";
import { createPeerHandlers } from "./peer-handlers.ts";

export function peerHandlersOf(member: Member): PeerHandlers {
  const { manager } = member;
  const handlers = createPeerHandlers({
    core: () => member.requests.core,
    clusterId: member.clusterId,
    memberId: member.memberId,
    driver: member.consensus.driver,
    snapshots: member.snapshots,
    guard: member.consensus.guard,
    secondCluster: member.consensus.secondCluster,
    spared: member.consensus.spared,
    onDuplicate: (finding) => member.shutdown.fail(new ServerFailedError("duplicate", duplicateText(finding, member.memberId))),
    membership: () => member.state.membership,
    onRemoved: (by) => {
      const { membership, confState } = member.state;
      // A learner that knows of the removal cannot help the voters commit it.
      member.consensus.ownRemoval.onRemoved(!membership.isRemoved(member.memberId) || confState.voters.includes(by));
    },
    takesPart: () => member.startup.takesPart && manager?.isSuperseded?.() !== true,
    etcdMark: () => member.peers.etcdMark,
    healer: () => member.quarantine.healer,
    onJoinRequest: (body) => utf8Bytes(manager?.onJoinRequest?.(utf8Text(body)) ?? ""),
    onProbe: (from, body) => manager?.onProbe(from, body),
  });
  return {
    ...handlers,
    onJoinRequest: manager?.onJoinRequest,
    onContact: (sender) => {
      if (sender.clusterId === member.clusterId) member.peers.onAnnounced(sender.memberId, sender.peerUrls);
    },
  };
}
