/**
 * Runs the startup steps that have side effects before there is a plan: discovery, joining and
 * staging a backup. None of them changes a member's data, and the decision is made again with the
 * result. inquiry.ts has the steps without side effects.
 */
import type { ServerConfig } from "../config/config.ts";
import { BootstrapError } from "../failures/bootstrap-error.ts";
import type { Applicant } from "../member/add-ons.contract.ts";
import { FoundingRestore } from "./founding-restore.ts";
import type { Responses } from "./inquiry.ts";
import type { BootstrapOptions } from "./options.ts";
import { runningCluster } from "./running-members.ts";

export type PreparationStep =
  /** Registers this member at the discovery service, or reads DNS. Gives `initialCluster`. */
  | { readonly action: "register" }
  /**
   * Runs the join protocol, in which the member may be admitted, pledge, stage the backup or claim
   * a generation. Gives `placement`. `restored` is the origin of the backup that an operator has
   * restored into the directory.
   */
  | { readonly action: "apply"; readonly restored?: string }
  /** Restores the backup under a marker, unless a cluster runs at `urls`. Gives `backup`. */
  | { readonly action: "stage-backup"; readonly config: ServerConfig; readonly urls: readonly string[] };

export class Preparation {
  /** Defined once the directory may hold a part of the backup. */
  restore: FoundingRestore | undefined;
  readonly #options: BootstrapOptions;
  readonly #applicant: Applicant | undefined;

  constructor(options: BootstrapOptions, applicant: Applicant | undefined) {
    this.#options = options;
    this.#applicant = applicant;
  }

  /** @throws BootstrapError if the leader rejects the member */
  async take(step: PreparationStep): Promise<Responses> {
    const options = this.#options;
    switch (step.action) {
      case "register":
        return { initialCluster: (await options.discoverCluster?.()) ?? options.config.initialCluster };
      case "apply":
        return this.#apply(step.restored);
      case "stage-backup":
        return this.#stageBackup(step.config, step.urls);
      default:
        return step satisfies never;
    }
  }

  async #apply(restored: string | undefined): Promise<Responses> {
    const applicant = this.#applicant;
    if (applicant === undefined) throw new BootstrapError("this member was assembled without joining, so it cannot request its admission");
    if (restored !== undefined) return { placement: await applicant.place({ restored }) };
    const restore = this.#options.restorer && (await this.#beginRestore(applicant.asFounder()));
    const placement = await applicant.place({ prepare: restore && (() => restore.prepare()) });
    return { placement, backup: restore?.isRestored === true ? "restored" : null };
  }

  async #stageBackup(config: ServerConfig, urls: readonly string[]): Promise<Responses> {
    const restore = await this.#beginRestore(config);
    for (;;) {
      const isPrepared = await restore.prepare();
      const remote = await runningCluster(this.#options, urls);
      if (remote !== undefined) return { runningCluster: remote, backup: null };
      if (isPrepared) return { backup: restore.isRestored ? "restored" : null };
    }
  }

  async #beginRestore(config: ServerConfig): Promise<FoundingRestore> {
    await this.restore?.discard();
    this.restore = new FoundingRestore({ ...this.#options, config });
    return this.restore;
  }
}
