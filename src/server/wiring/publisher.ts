/** Builds the component that publishes a started member to its cluster. */

import { Publisher } from "../member/publisher.ts";
import type { Assembled, Built } from "./member.ts";

type Earlier = Built<"shutdown" | "consensus">;

export function createPublisher(member: Earlier, assembled: Assembled): Publisher {
  const { config, deps, booted, transport } = member;
  return new Publisher({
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
