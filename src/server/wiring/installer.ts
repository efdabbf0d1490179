/** Replaces the member's state with a received snapshot, and pauses the state's users meanwhile. */

import type { LogIndex } from "../../base/ids.ts";
import type { StateOptions } from "../state/state.ts";
import type { Assembled } from "./member.ts";

export class SnapshotInstaller {
  readonly #member: Assembled;
  readonly #stateOptions: Omit<StateOptions, "backend">;
  #running = false;

  constructor(member: Assembled, stateOptions: Omit<StateOptions, "backend">) {
    this.#member = member;
    this.#stateOptions = stateOptions;
  }

  /** True while a snapshot is being installed. */
  get running(): boolean {
    return this.#running;
  }

  async install(index: LogIndex): Promise<void> {
    const member = this.#member();
    this.#running = true;
    member.observer.onInstall?.(true);
    await member.applyLoop.pauseAt(index);
    await member.background.compaction.pause();
    await member.background.index.pause();
    const primary = member.state.lessor.primary;
    const state = await member.snapshots.install(index, this.#stateOptions);
    // Void the tokens that the skipped entries voided, but no others: etcd's Go client cannot
    // replace the token of an open watch stream.
    const { tokens } = member.requests;
    if (!state.auth.enabled || (member.state.etcdRules && !state.etcdRules)) tokens.forgetAll();
    for (const username of member.state.auth.usersChangedIn(state.auth)) tokens.forgetUser(username);
    member.state = state;
    this.#running = false;
    member.consensus.proposals.skippedTo(state.appliedTerm);
    member.observer.onInstall?.(false);
    if (primary) member.background.leases.demote();
    const { subscriptions } = member.requests.core.access;
    subscriptions.onReduced();
    subscriptions.checkIfDue();
    member.watches.hub.restore(state.store);
    member.peers.followMembers();
    member.applyLoop.resume();
    member.publisher.onApplied();
    member.consensus.barrier.onApplied();
    member.background.compaction.resume();
    member.background.index.resume();
    member.background.space.check();
    if (member.watches.hub.lagging) member.watches.catchUp.kick();
  }
}
