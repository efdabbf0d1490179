/**
 * A member that has lost data neither votes nor serves until the other members have healed it
 * (docs/internals/adr/0004-healing.md).
 */

import { EMPTY_BYTES } from "../../base/bytes/bytes.ts";
import { endQuarantine, markQuarantine } from "../directory/transitions.ts";
import { ServerFailedError } from "../failures/server-failed.ts";
import type { Parts } from "../member/parts.ts";
import type { Peers } from "../member/peers.ts";
import { Healer } from "./healer.ts";
import { isOnlyVoter, knownMembers, whyLossIsFinal } from "./lost-state.ts";

interface QuarantineParts extends Parts<"startup" | "shutdown" | "consensus"> {
  readonly peers: Peers;
}

export class Quarantine {
  readonly #member: QuarantineParts;
  #healer: Healer | undefined;

  constructor(member: QuarantineParts) {
    this.#member = member;
  }

  /** Defined while this member is in quarantine. */
  get healer(): Healer | undefined {
    return this.#healer;
  }

  /** Why the member cannot serve clients. Undefined outside quarantine. */
  get outage(): string | undefined {
    return this.#healer?.error.message;
  }

  /** For a member that boots into quarantine. The caller starts the returned healer. */
  resume(reason: string): Healer {
    this.#healer = this.#createHealer(reason);
    return this.#healer;
  }

  /**
   * Called when the running member finds that it has lost data. Stops it if it cannot be healed.
   */
  enter(reason: string): void {
    const member = this.#member;
    if (member.shutdown.stopped !== undefined) return;
    const { memberId, clusterId } = member;
    const members = knownMembers(memberId, member.state.membership.list(), member.booted.peers);
    const obstacle = whyLossIsFinal(memberId, members, member.transport);
    if (obstacle !== undefined) {
      if (isOnlyVoter(memberId, members)) member.booted.identity?.setFork(reason);
      member.shutdown.fail(new ServerFailedError("state-lost", `this member has lost data or was rolled back: ${reason}. ${obstacle}`));
      return;
    }
    member.deps.logger.error({ reason }, "this member has lost data or was rolled back; it neither votes nor serves until it is healed");
    member.consensus.driver.enterQuarantine();
    const healer = this.#createHealer(reason);
    this.#healer = healer;
    const identity = {
      memberId,
      clusterId,
      members,
      spared: member.booted.spared,
      history: member.consensus.guard.historyIdentity,
    };
    // Its data is intact but old, so it stays in place until the leader's snapshot replaces it.
    const marking = markQuarantine(member, { identity, reason, attempt: 0, phase: "healing" }).then(
      () => healer.start(),
      (error: unknown) => member.shutdown.onError(error),
    );
    member.shutdown.waitForMarker(marking);
  }

  #createHealer(reason: string): Healer {
    const member = this.#member;
    return new Healer({
      clock: member.deps.clock,
      logger: member.deps.logger,
      reason,
      electionMs: member.config.electionMs,
      driver: member.consensus.driver,
      peers: () => [...new Set([...member.booted.peers.map((peer) => peer.id), ...member.peers.ids()])],
      requestReset: (to, signal) => member.transport.request(to, "progress-reset", EMPTY_BYTES, { signal }),
      finish: () => endQuarantine(member),
      onHealed: () => {
        this.#healer = undefined;
        member.startup.join();
      },
      onFatal: (error) => member.shutdown.onError(error),
    });
  }
}
