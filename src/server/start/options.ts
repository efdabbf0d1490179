/** The input of `bootstrap`. */
import type { WalOptions } from "../../storage/wal/index.ts";
import type { ServerConfig, ServerDependencies } from "../config/config.ts";
import type { Applicant, FoundingGate, Takeover } from "../member/add-ons.contract.ts";
import type { WaitReporter } from "../member/wait-reporter.ts";
import type { StateOptions } from "../state/state.ts";
import type { FetchMembers } from "./running-members.ts";

export interface BootstrapOptions {
  readonly config: ServerConfig;
  readonly deps: ServerDependencies;
  readonly stateOptions: Omit<StateOptions, "backend">;
  readonly walHooks: Partial<Pick<WalOptions, "onSyncMs" | "onWriteMs" | "mayBlock">>;
  readonly fetchMembers: FetchMembers;
  readonly waiting: WaitReporter;
  /** Finds the members of a new cluster that the configuration does not name. */
  readonly discoverCluster?: (() => Promise<ServerConfig["initialCluster"]>) | undefined;
  /** Called before each inspection, with the dependencies of the locked directory. */
  readonly applicant?: ((deps: ServerDependencies) => Promise<Applicant>) | undefined;
  readonly foundingGate?: FoundingGate | undefined;
  readonly takeover?: Takeover | undefined;
  /** See `ServerOptions.suspectsDisk`. */
  readonly suspectsDisk?: boolean | undefined;
}
