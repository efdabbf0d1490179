/**
 * Replaces WAL and store files that are deleted while the member runs. Writes to such files still
 * succeed, so only the next start would notice, when the data is gone.
 *
 * - The WAL begins a new segment, and a checkpoint makes the deleted ones unnecessary.
 * - The store is copied from its open files while the member stops for a restart in process.
 *
 * Invariants:
 * 1. After a repair, a start has every acknowledged write. The store is copied between two batches
 *    and after the last checkpoint, so the WAL has all later entries.
 * 2. The open files may be the only copy. The member therefore restarts only with a whole WAL, and
 *    once it has disk space and can create a store. Until then it keeps serving, and reports itself
 *    as unhealthy. If the copy fails nevertheless, the files stay open for further attempts.
 * 3. The repair removes only its own copy of the store. Files that this member did not write may be
 *    a restore, so nothing is repaired while they are in place, and the next start uses them.
 */

import { pause } from "../../base/async/waiting.ts";
import type { Timer } from "../../base/clock.ts";
import type { LogIndex } from "../../base/ids.ts";
import type { Backend } from "../../storage/backend/index.ts";
import { copyAllRows } from "../../storage/backend/index.ts";
import { backendDirectory, memberDirectory } from "../config/directories.ts";
import { adoptStoreCopy, beginStoreCopy, unusedStorePath } from "../directory/transitions.ts";
import { DataDamagedError } from "../failures/bootstrap-error.ts";
import { damageIn } from "../failures/damage.ts";
import type { MemberBase } from "../member/parts.ts";

const CHECK_MS = 2000;
/** About ten minutes, in which an operator can remove the cause. */
const COPY_ATTEMPTS = 300;
/** Disk space for the WAL, beside the copy. */
const SPARE_BYTES = 8 << 20;

export interface RepairSteps {
  /** Rejects if `index` is not applied in time. */
  checkpointAt(index: LogIndex): Promise<void>;
  restart(error: Error): void;
}

export class DeletedFiles {
  readonly #member: MemberBase;
  readonly #steps: RepairSteps;
  #problem: string | undefined;
  /** Undefined before the start and after the stop. */
  #timer: Timer | undefined;
  /** Never rejects. */
  #checking: Promise<void> | undefined;
  #mustCopyStore = false;
  #copyPath: string | undefined;

  constructor(member: MemberBase, steps: RepairSteps) {
    this.#member = member;
    this.#steps = steps;
  }

  /** Defined while a deleted file is not replaced. */
  get problem(): string | undefined {
    return this.#problem;
  }

  start(): void {
    if (this.#member.config.inMemory) return;
    this.#timer = this.#member.deps.clock.timer(CHECK_MS, () => {
      this.#checking = this.#check().then(() => this.#timer && this.start());
    });
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  /** Call it while a checkpoint is still possible. */
  async close(checksAgain: boolean): Promise<void> {
    await this.#checking;
    if (checksAgain && !this.#member.config.inMemory) await this.#check();
  }

  /** Replaces the store if it lacks a file. Call it when nothing else uses the state. */
  async closeState(): Promise<void> {
    const { booted, config, deps, state, observer } = this.#member;
    if (!this.#mustCopyStore) return state.close();
    const { logger } = deps;
    const path = backendDirectory(config);
    logger.error({ path }, "the store was deleted; keep this process running while it is copied from its open files");
    observer.onSavingStore?.(true);
    try {
      await state.writer.atBoundary(() => this.#copyStore()).finally(() => state.close());
      const copy = this.#copyPath as string;
      const foreign = await booted.ownFiles.findForeign();
      if (foreign === undefined) {
        await adoptStoreCopy(this.#member, copy);
        logger.warn({ path }, "restored the deleted store from its open files");
      } else logger.warn({ foreign, copy }, "other data files arrived during the copy; they stay in place, and the copy is not used");
    } catch (error) {
      logger.error({ path, error: String(error) }, "failed to restore the deleted store from its open files");
    }
    observer.onSavingStore?.(false);
  }

  async #createCopy(): Promise<Backend> {
    this.#copyPath ??= await unusedStorePath(this.#member, "copy");
    await beginStoreCopy(this.#member, this.#copyPath);
    return this.#member.deps.openBackend(this.#copyPath);
  }

  async #copyStore(): Promise<void> {
    const { booted, deps, state } = this.#member;
    for (let attempt = 1; ; attempt += 1) {
      booted.lock.confirm();
      try {
        const copy = await this.#createCopy();
        return await copyAllRows(state.backend, copy).finally(() => copy.close());
      } catch (error) {
        if (attempt === COPY_ATTEMPTS || damageIn(error) !== undefined) throw error;
        deps.logger.error({ error: String(error) }, "failed to copy the deleted store; remove the cause, and keep this process running");
        await pause(deps.clock, CHECK_MS, undefined);
      }
    }
  }

  async #check(): Promise<void> {
    const { booted, deps } = this.#member;
    try {
      // Without the lock, the directories may belong to another process.
      booted.lock.confirm();
      const file = await this.#member.state.backend.deletedFile?.();
      const lacksWal = (await booted.wal.lacksSegment?.()) === true;
      const foreign = file !== undefined || lacksWal ? await booted.ownFiles.findForeign() : undefined;
      this.#mustCopyStore = file !== undefined && foreign === undefined;
      if (foreign !== undefined) return this.#reportForeign(foreign);
      if (lacksWal && !(await this.#repairWal())) return;
      if (file === undefined) this.#problem = undefined;
      else await this.#restartForCopy(`the store's file ${file} was deleted`);
    } catch (error) {
      // For example, a snapshot is replacing the store, or the cluster has no quorum.
      deps.logger.debug({ error: String(error) }, "the check for deleted files was interrupted");
    }
  }

  /** Returns whether the WAL is whole. */
  async #repairWal(): Promise<boolean> {
    const { booted, deps } = this.#member;
    const index = await booted.wal.skipDeleted?.();
    if (index === undefined) return true;
    this.#report("a WAL file was deleted");
    await this.#steps.checkpointAt(index);
    if ((await booted.wal.lacksSegment?.()) === true) return false;
    deps.logger.warn({}, "replaced the deleted WAL files; no data was lost");
    return true;
  }

  async #restartForCopy(finding: string): Promise<void> {
    const { config, deps, state } = this.#member;
    // The row tables and the links are not part of the logical size.
    const neededBytes = 1.5 * (state.sizeInUse + state.store.compactedBytes + state.store.retainedBytes) + SPARE_BYTES;
    const freeBytes = (await deps.disk.freeBytes?.(memberDirectory(config))) ?? neededBytes;
    if (freeBytes < neededBytes)
      return this.#report(`${finding}, and the repair needs ${Math.ceil(neededBytes / 1e6)} MB of free disk space`);
    try {
      await (await this.#createCopy()).close();
    } catch (error) {
      return this.#report(`${finding}, and the repair cannot create a store: ${String(error)}`);
    }
    this.#steps.restart(new DataDamagedError(finding));
  }

  #reportForeign(path: string): void {
    this.#report(
      `data files were deleted, and this member did not write ${path}: restart the member to use the new files ` +
        "and discard its current data, or move them away to keep its current data",
      "the data files were replaced while the member was running; they are not repaired",
    );
  }

  #report(problem: string, message = "a data file was deleted; keep this member running until it is replaced"): void {
    const { deps, observer } = this.#member;
    if (this.#problem === undefined) observer.onDamage?.();
    if (this.#problem !== problem) deps.logger.error({ problem }, message);
    this.#problem = problem;
  }
}
