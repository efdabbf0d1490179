/** Builds the component that publishes a started member to its cluster. */

import type { Member } from "../member.ts";
import { Joining } from "../start/joining.ts";

export function createJoining(member: Member): Joining {
  const { config, deps, booted, transport } = member;
  return new Joining({
    config,
    clock: deps.clock,
    logger: deps.logger,
    defer: deps.defer,
    timers: member.timers,
    memberId: booted.memberId,
    booted,
    driver: member.consensus.driver,
    applyLoop: member.applyLoop,
    proposals: member.consensus.proposals,
    transport,
    state: () => member.state,
    leader: () => member.consensus.leadership.leader,
    stopped: () => member.shutdown.stopped,
  });
}
