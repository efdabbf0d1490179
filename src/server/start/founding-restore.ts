/**
 * Restores the continuous backup for a member that may found a cluster. The result counts only
 * after `commit`, so the member can still join a cluster that appears meanwhile.
 */

import { assert, InvariantError } from "../../base/assert.ts";
import { pause } from "../../base/async/waiting.ts";
import { readRestoreMarker } from "../directory/restore-marker.ts";
import { beginRestore, discardRestore, endRestore } from "../directory/transitions.ts";
import type { BackupRestorer } from "../member/add-ons.contract.ts";
import type { BootstrapOptions } from "./options.ts";
import { hasFormed, PROBE_MS } from "./running-members.ts";

const RETRY_MS = 1000;
const RETRY_MS_MAX = 15_000;
/** After this, another cluster may have written to the backup. */
const VALID_MS = 30_000;

export class FoundingRestore {
  readonly #options: BootstrapOptions;
  readonly #restorer: BackupRestorer;
  #prepared: { readonly atMs: number; readonly isRestored: boolean } | undefined;
  #failures = 0;

  /** `options.config` describes the cluster to found. */
  constructor(options: BootstrapOptions) {
    assert(options.restorer !== undefined, "a restore began without a backup");
    this.#options = options;
    this.#restorer = options.restorer;
  }

  /** After a successful `prepare`. False if the backup had nothing to restore. */
  get isRestored(): boolean {
    return this.#prepared?.isRestored === true;
  }

  /** True if the member may found. Otherwise it has reported the reason and paused. */
  async prepare(): Promise<boolean> {
    const { config, deps, waiting, fetchMembers } = this.#options;
    const { signal, url } = this.#restorer;
    if (this.#prepared !== undefined && deps.clock.monotonicMs() - this.#prepared.atMs < VALID_MS) return true;
    await this.discard();
    const report = (reason: string | undefined): void => waiting.report(reason, "waiting for the backup before founding a cluster");
    if (this.#failures === 0) report(`checking the backup at ${url}`);
    try {
      const isRestored = await this.#restorer.restore({
        ...{ config, deps },
        begin: () => beginRestore(this.#options, "member"),
        onProgress: (status) => report(`restoring the backup at ${url}: ${status}`),
        async clusterAt(peerUrl) {
          const remote = await fetchMembers(peerUrl, { timeoutMs: PROBE_MS, signal });
          return remote !== undefined && hasFormed(remote) ? remote.clusterId : undefined;
        },
      });
      this.#prepared = { atMs: deps.clock.monotonicMs(), isRestored };
      report(undefined);
      return true;
    } catch (error) {
      await this.discard();
      signal.throwIfAborted();
      if (error instanceof InvariantError) throw error;
      report(`cannot restore the backup at ${url}: ${(error as Error).message}`);
      this.#failures += 1;
      await pause(deps.clock, Math.min(RETRY_MS_MAX, RETRY_MS * this.#failures), signal);
      return false;
    }
  }

  commit(): Promise<void> {
    assert(this.isRestored, "a restore was committed before it was complete");
    return endRestore(this.#options);
  }

  async discard(): Promise<void> {
    this.#prepared = undefined;
    if ((await readRestoreMarker(this.#options.deps.disk, this.#options.config)) !== undefined) await discardRestore(this.#options);
  }
}
