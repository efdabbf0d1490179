/** Stops a member: gracefully on `close`, or immediately after a fatal error. */

import { rpcError } from "../../api/rpc-errors.ts";
import { InvariantError } from "../../base/assert.ts";
import type { EtcdError } from "../../base/errors.ts";
import { isReadFault } from "../../storage/backend/index.ts";
import { markStoreDamaged } from "../directory/transitions.ts";
import { damageIn, RestartingError } from "../failures/damage.ts";
import { type FailureReason, RejoiningError, ServerFailedError } from "../failures/server-failed.ts";
import { shortageError, shortageIn, UnreadableDiskError } from "../failures/storage-failure.ts";
import type { Assembled } from "./member.ts";

export class Shutdown {
  readonly #member: Assembled;
  /** See `Server.failed`. */
  readonly failed: Promise<ServerFailedError>;
  #settleFailed: (error: ServerFailedError) => void = () => undefined;
  #stopped: EtcdError | undefined;
  #closing: Promise<void> | undefined;
  /** The marker of a damaged store, or of a quarantine, is being written. Never rejects. */
  #marking: Promise<unknown> | undefined;

  constructor(member: Assembled) {
    this.#member = member;
    this.failed = new Promise((resolve) => {
      this.#settleFailed = resolve;
    });
  }

  /** The error that requests receive once the member has stopped. */
  get stopped(): EtcdError | undefined {
    return this.#stopped;
  }

  /** See `Server.prepareClose`. */
  async prepare(): Promise<void> {
    if (this.#stopped !== undefined) return;
    const { consensus, backup } = this.#member();
    consensus.barrier.rejectReaders(rpcError("server-stopped"));
    if (!consensus.driver.isLeader || consensus.leadership.successors().length === 0) return;
    await backup?.flush(true);
    if (this.#stopped === undefined) await this.#transferLeadership();
  }

  /** `transfer`: a leader first transfers its leadership. Idempotent. */
  close(transfer: boolean): Promise<void> {
    this.#closing ??= this.#close(transfer);
    return this.#closing;
  }

  /** Keeps the directory locked until a marker file is written. `written` must not reject. */
  waitForMarker(written: Promise<unknown>): void {
    this.#marking = Promise.all([this.#marking, written]);
  }

  /** Calls {@link fail} for a storage error, a shortage or an invariant violation. */
  onError(thrown: unknown): void {
    const error = Error.isError(thrown) ? thrown : new Error(String(thrown));
    const reason: FailureReason = error instanceof InvariantError ? "invariant" : (shortageIn(error) ?? "storage");
    this.fail(new ServerFailedError(reason, error.message, { cause: error }));
  }

  /**
   * Fail-stop: the member can no longer uphold its guarantees, so it immediately stops sending and
   * responding.
   */
  fail(error: ServerFailedError): void {
    const member = this.#member();
    if (this.#stopped !== undefined) return;
    member.deps.logger.error(
      { error: error.message, reason: error.failure, stack: Error.isError(error.cause) ? error.cause.stack : undefined },
      "server error",
    );
    member.consensus.driver.stop();
    const { failure } = error;
    const isShortage = failure === "space" || failure === "descriptors";
    const damage = member.config.inMemory ? undefined : damageIn(error);
    if (damage !== undefined) this.#stopForRepair(damage);
    else if (isReadFault(error)) this.#stop(new UnreadableDiskError({ cause: error }));
    else if (failure === "replaced") this.#stop(new RejoiningError({ cause: error }));
    else this.#stop(isShortage ? shortageError(failure, { cause: error }) : rpcError("server-stopped", { cause: error }));
    this.#settleFailed(error);
  }

  async #transferLeadership(): Promise<void> {
    const { watchdog, leadership } = this.#member().consensus;
    const to = await watchdog.chooseSuccessor();
    if (to !== undefined) await leadership.tryTransfer(to);
  }

  #stopForRepair(damage: EtcdError): void {
    const member = this.#member();
    const { logger } = member.deps;
    member.observer.onDamage?.();
    // The store in place may be an operator's restore, about which the damage says nothing.
    const mark = async (): Promise<void> => {
      if (!(await member.booted.ownFiles.isStoreReplaced())) await markStoreDamaged(member, damage);
    };
    const marking = mark().catch((error: unknown) => {
      // The next start checks the store anyway.
      logger.warn({ error: String(error) }, "failed to mark the store as damaged");
    });
    this.waitForMarker(marking);
    this.#stop(new RestartingError({ cause: damage }));
  }

  async #close(transfer: boolean): Promise<void> {
    const member = this.#member();
    const isGraceful = this.#stopped === undefined;
    if (isGraceful && member.backup !== undefined) await member.backup.flush(true);
    if (transfer && this.#stopped === undefined) await this.#transferLeadership();
    this.#stop(rpcError("server-stopped"));
    member.consensus.driver.stop();
    if (isGraceful && member.manager?.onStopped !== undefined) await member.manager.onStopped();
    await member.transport.close();
    if (member.manager?.close !== undefined) await member.manager.close();
    await member.background.scrubber.close();
    if (member.backup !== undefined) await member.backup.close();
    await member.background.ages.close();
    await this.#marking;
    await member.background.deletedFiles.close(isGraceful);
    await member.snapshots.close();
    await member.applyLoop.close();
    await member.background.index.close(isGraceful);
    member.watches.hub.close();
    await member.requests.passwords.close();
    await member.booted.wal.close();
    await member.background.deletedFiles.closeState();
    await member.booted.identity?.settled();
    await member.booted.lock.close();
  }

  /** Stops all work and rejects pending requests, whose outcome may be unknown. */
  #stop(error: EtcdError): void {
    const member = this.#member();
    if (this.#stopped !== undefined) return;
    this.#stopped = error;
    member.consensus.leadership.forget();
    member.quarantine.healer?.stop();
    member.timers.cancel();
    member.background.autoCompactor.stop();
    member.background.corruption.stop();
    member.background.scrubber.stop();
    member.background.deletedFiles.stop();
    member.background.compaction.stop();
    member.background.leases.stop();
    member.background.space.stop(error);
    member.consensus.proposals.stop(error);
    member.consensus.barrier.stop(error);
    member.requests.services.stop(error);
    member.startup.abort(error);
  }
}
