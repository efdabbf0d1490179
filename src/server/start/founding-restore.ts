/**
 * Restores the continuous backup for a member that may found a cluster. The result counts only
 * after `commit`, so the member can still join a cluster that appears meanwhile.
 */
import { InvariantError } from "../../base/assert.ts";
import { pause } from "../../base/async/waiting.ts";
import type { BackupRestorer } from "../backup.contract.ts";
import type { ServerConfig } from "../config.ts";
import type { BootstrapOptions } from "./booted.ts";
import { RestoreMarker } from "./restore-marker.ts";
import { hasFormed } from "./running-members.ts";

const PROBE_MS = 1000;
const RETRY_MS = 1000;
const RETRY_MS_MAX = 15_000;
/** After this, another cluster may have written to the backup. */
const VALID_MS = 30_000;

export class FoundingRestore {
  readonly #options: BootstrapOptions;
  readonly #restorer: BackupRestorer;
  readonly #marker: RestoreMarker;
  #prepared: { readonly atMs: number; readonly isRestored: boolean } | undefined;
  #failures = 0;

  /** `config` describes the cluster to found. */
  constructor(options: BootstrapOptions, config: ServerConfig, restorer: BackupRestorer) {
    this.#options = { ...options, config };
    this.#restorer = restorer;
    this.#marker = new RestoreMarker(options.deps.disk, config);
  }

  /** True if the member may found. Otherwise it has reported the reason and paused. */
  async prepare(): Promise<boolean> {
    const { config, deps, joinClient, fetchMembers } = this.#options;
    const { signal, url } = this.#restorer;
    if (this.#prepared !== undefined && deps.clock.monotonicMs() - this.#prepared.atMs < VALID_MS) return true;
    await this.discard();
    const report = (reason: string): void => joinClient.report(reason, "waiting for the backup before founding a cluster");
    if (this.#failures === 0) report(`checking the backup at ${url}`);
    try {
      const isRestored = await this.#restorer.restore({
        ...{ config, deps },
        begin: () => this.#marker.begin("member"),
        onProgress: (status) => report(`restoring the backup at ${url}: ${status}`),
        async clusterAt(peerUrl) {
          const remote = await fetchMembers(peerUrl, { timeoutMs: PROBE_MS, signal });
          return remote !== undefined && hasFormed(remote) ? remote.clusterId : undefined;
        },
      });
      this.#prepared = { atMs: deps.clock.monotonicMs(), isRestored };
      joinClient.report(undefined);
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

  /** After a successful `prepare`. False if the backup had nothing to restore. */
  async commit(): Promise<boolean> {
    if (this.#prepared?.isRestored !== true) return false;
    await this.#marker.end();
    return true;
  }

  async discard(): Promise<void> {
    this.#prepared = undefined;
    if ((await this.#marker.read()) === undefined) return;
    await this.#marker.discardData();
    await this.#marker.end();
  }
}
