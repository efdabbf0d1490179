/** Control messages between a member and its client threads. */

import type { ListenUrl, ResolvedConfig } from "../../config/config.ts";
import type { ServedCounts } from "../../observability/metrics/index.ts";
import type { HealthService } from "../../server/index.ts";
import type { GracePeriod } from "../../transports/index.ts";
import type { ErrorFacts } from "../link/errors.ts";
import type { BELL, LinkMemory } from "../link/link.ts";
import type { LogLine } from "../link/remote-logger.ts";

/** The thread's `workerData`. */
export interface ClientThreadStart {
  readonly serves: "clients";
  readonly memory: LinkMemory;
  /** Without what a program has injected, which cannot cross. */
  readonly config: Omit<ResolvedConfig, "injected">;
  readonly logs: boolean;
  /** URLs of one address each, with the ports to take. */
  readonly urlGroups: readonly (readonly [ListenUrl, ...ListenUrl[]])[];
  /** True if other threads listen on the same ports. */
  readonly shared: boolean;
}

/** For gRPC health checks, the gateway's certificate check, and sending clients elsewhere. */
export type MemberState = {
  readonly [Name in "leader" | "isLearner" | "outage" | "defragmenting"]: ReturnType<HealthService[Name]>;
} & { readonly authEnabled: boolean; readonly isOutOfService: boolean };

export type ToClientThread =
  | typeof BELL
  | { readonly to: "serve" }
  | { readonly to: "count" }
  | { readonly to: "close"; readonly grace: GracePeriod }
  | { readonly to: "know"; readonly state: MemberState };

export type FromClientThread =
  | typeof BELL
  | LogLine
  | { readonly is: "listening"; readonly ports: readonly number[] }
  | { readonly is: "refused"; readonly error: ErrorFacts }
  | { readonly is: "counted"; readonly counts: ServedCounts }
  | { readonly is: "bug"; readonly error: ErrorFacts };
