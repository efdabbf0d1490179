/** Connects the handlers of the peer port to the member. */

import type { PeerHandlers } from "../../peer/index.ts";
import { encodeReport } from "../autopilot/probe.ts";
import { createPeerHandlers } from "../consensus/peer-handlers.ts";
import type { Member } from "../member.ts";
import { ServerFailedError } from "../server-failed.ts";
import { duplicateText } from "../start/start-checks.ts";

export function peerHandlersOf(member: Member): PeerHandlers {
  const { autopilot } = member;
  return createPeerHandlers({
    core: () => member.requests.core,
    clusterId: member.clusterId,
    memberId: member.memberId,
    driver: member.consensus.driver,
    snapshots: member.snapshots,
    guard: member.consensus.guard,
    onDuplicate: (finding) => member.shutdown.fail(new ServerFailedError("duplicate", duplicateText(finding, member.memberId))),
    membership: () => member.state.membership,
    onRemoved: (by) => {
      const { membership, confState } = member.state;
      // A learner that knows of the removal cannot help the voters commit it.
      member.consensus.ownRemoval.onRemoved(!membership.isRemoved(member.memberId) || confState.voters.includes(by));
    },
    takesPart: () => !member.startup.checkingCorruption,
    byEtcdRules: () => member.peers.amongEtcd,
    healer: () => member.quarantine.healer,
    autopilotReport: () => encodeReport(member),
    onStandbyRequest: autopilot === undefined ? undefined : (json) => JSON.stringify(autopilot.admissions.respond(json)),
  });
}
