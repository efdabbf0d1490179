/** What a member and a thread that serves its clients tell each other, beside calls and connections. */

import type { ServedCounts } from "../../metrics/index.ts";
import type { HealthService } from "../../server/index.ts";
import type { ListenUrl, ResolvedConfig } from "../config.ts";
import type { ErrorFacts } from "./errors.ts";
import type { LinkMemory } from "./link.ts";
import type { BELL } from "./messages.ts";
import type { LogLine } from "./remote-logger.ts";

/** What it begins with. */
export interface ClientThreadStart {
  readonly serves: "clients";
  readonly memory: LinkMemory;
  /** Without what a program has injected, which cannot cross. */
  readonly config: Omit<ResolvedConfig, "injected">;
  readonly logs: boolean;
  /** URLs of one address each, with the ports to take. */
  readonly places: readonly (readonly [ListenUrl, ...ListenUrl[]])[];
  /** Others listen there, too. */
  readonly shared: boolean;
}

/** What health checks over gRPC ask, and whether the gateway has to mind certificates. */
export type MemberState = {
  readonly [Question in "leader" | "isLearner" | "outage" | "defragmenting"]: ReturnType<HealthService[Question]>;
} & { readonly authEnabled: boolean };

export type ToClientThread =
  | typeof BELL
  | { readonly to: "serve" }
  | { readonly to: "count" }
  | { readonly to: "close"; readonly graceMs: number }
  | { readonly to: "know"; readonly state: MemberState };

export type FromClientThread =
  | typeof BELL
  | LogLine
  | { readonly is: "listening"; readonly ports: readonly number[] }
  | { readonly is: "refused"; readonly error: ErrorFacts }
  | { readonly is: "counted"; readonly counts: ServedCounts }
  | { readonly is: "bug"; readonly error: ErrorFacts };
