/**
 * Runs the startup steps that have side effects or wait for an operator before there is a plan. None
 * of them changes a member's data, and the decision is made again with the result. inquiry.ts has
 * the other steps.
 */
import { assert } from "../../base/assert.ts";
import type { ServerConfig } from "../config/config.ts";
import { BootstrapError } from "../failures/bootstrap-error.ts";
import type { Applicant } from "../member/add-ons.contract.ts";
import { untilMayFound } from "./founding-wait.ts";
import type { Responses } from "./inquiry.ts";
import type { BootstrapOptions } from "./options.ts";

export type PreparationStep =
  /** Registers this member at the discovery service, or reads DNS. Gives `initialCluster`. */
  | { readonly action: "register" }
  /**
   * Runs the join protocol, in which the member may be admitted, pledge or claim a generation.
   * Gives `placement`. `restored` is the origin of the backup that an operator has restored into the
   * directory.
   */
  | { readonly action: "apply"; readonly restored?: string }
  /** Waits for `holdfastutl init`, or until a cluster runs at `urls`. Gives `mayFound` or that one. */
  | { readonly action: "await-init"; readonly config: ServerConfig; readonly urls: readonly string[] };

/** @throws BootstrapError if the leader rejects the member */
export async function prepare(options: BootstrapOptions, applicant: Applicant | undefined, step: PreparationStep): Promise<Responses> {
  switch (step.action) {
    case "register":
      return { initialCluster: (await options.discoverCluster?.()) ?? options.config.initialCluster };
    case "apply":
      if (applicant === undefined)
        throw new BootstrapError("this member was assembled without joining, so it cannot request its admission");
      return { placement: await applicant.place(step.restored) };
    case "await-init":
      assert(options.foundingGate !== undefined, "a member without a backup waits for its initialization");
      return untilMayFound({ ...options, config: step.config }, options.foundingGate, step.urls);
    default:
      return step satisfies never;
  }
}
