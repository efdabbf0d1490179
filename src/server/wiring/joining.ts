/** Builds the component that publishes a started member to its cluster. */

import type { Assembled, Built } from "../member.ts";
import { Joining } from "../start/joining.ts";

type Earlier = Built<"shutdown" | "consensus">;

export function createJoining(member: Earlier, assembled: Assembled): Joining {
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
    applyLoop: { waitFor: (...args) => assembled().applyLoop.waitFor(...args) },
    proposals: member.consensus.proposals,
    transport,
    state: () => member.state,
    leader: () => member.consensus.leadership.leader,
    hasEtcdPeer: () => assembled().peers.hasEtcdPeer(),
    stopped: () => member.shutdown.stopped,
  });
}
