/**
 * Control messages between a program and its member's thread. A bundled program may be of another
 * release than the installed package, which supplies the thread.
 */
import type { EtcdConfig } from "../../config/config.ts";
import type { Intent } from "../../server/index.ts";
import type { EtcdStatus } from "../handle/etcd-server.ts";
import type { MemberIdentity } from "../handle/member-transport.ts";
import type { InternalStartOptions } from "../instance/start-options.ts";
import type { ErrorFacts } from "../link/errors.ts";
import type { BELL, LinkMemory } from "../link/link.ts";
import type { LogLine } from "../link/remote-logger.ts";

/** The thread's `workerData`. */
export interface ThreadStart {
  readonly memory: LinkMemory;
  readonly config: EtcdConfig;
  /** The program has a logger. */
  readonly logs: boolean;
  readonly lockTimeoutMs: number | undefined;
  readonly readyTimeoutMs: number | undefined;
  readonly servesWorkers: boolean | undefined;
  readonly join: InternalStartOptions["join"];
}

export type ToThread =
  | typeof BELL
  | { readonly to: "close" | "abort" }
  | { readonly to: "metrics"; readonly call: number }
  | { readonly to: "hand-over"; readonly intent: Intent; readonly withinMs: number };

export type FromThread =
  | typeof BELL
  | { readonly is: "started"; readonly facts: MemberIdentity }
  | { readonly is: "refused"; readonly error: ErrorFacts }
  | { readonly is: "ready" }
  | { readonly is: "not-ready"; readonly error: ErrorFacts }
  | { readonly is: "failed"; readonly error: ErrorFacts }
  | { readonly is: "status"; readonly status: EtcdStatus; readonly id: string; readonly clusterId: string }
  | { readonly is: "leader"; readonly leader: string | undefined; readonly isLeader: boolean; readonly changed: boolean }
  | { readonly is: "waiting"; readonly reason: string | undefined }
  | { readonly is: "handed-over"; readonly hasLeft: boolean }
  | LogLine
  | { readonly is: "warning"; readonly code: string; readonly text: string }
  | { readonly is: "metrics"; readonly call: number; readonly text: string };
