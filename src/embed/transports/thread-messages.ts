/** Control messages between a program and its member's thread. */
import type { Intent } from "../../server/index.ts";
import type { EtcdStatus } from "../handle/etcd-server.ts";
import type { ErrorFacts } from "../link/errors.ts";
import type { LogLine } from "../link/remote-logger.ts";
import type { WorkerAccess } from "../listeners/worker-port.ts";

/** Wakes the other side of the link that the two share. */
export const BELL = 0;

export type ToThread =
  | typeof BELL
  | { readonly to: "close" | "abort" }
  | { readonly to: "metrics"; readonly call: number }
  | { readonly to: "hand-over"; readonly intent: Intent; readonly withinMs: number };

export type FromThread =
  | typeof BELL
  | { readonly is: "started"; readonly facts: MemberFacts }
  | { readonly is: "refused"; readonly error: ErrorFacts }
  | { readonly is: "ready" }
  | { readonly is: "not-ready"; readonly error: ErrorFacts }
  | { readonly is: "failed"; readonly error: ErrorFacts }
  | { readonly is: "status"; readonly status: EtcdStatus; readonly id: string }
  | { readonly is: "leader"; readonly leader: string | undefined; readonly isLeader: boolean; readonly changed: boolean }
  | { readonly is: "waiting"; readonly reason: string | undefined }
  | { readonly is: "handed-over"; readonly hasLeft: boolean }
  | LogLine
  | { readonly is: "warning"; readonly code: string; readonly text: string }
  | { readonly is: "metrics"; readonly call: number; readonly text: string };

/** Only the id can change, when autopilot replaces the member. */
export interface MemberFacts {
  readonly name: string;
  readonly id: string;
  readonly clusterId: string;
  readonly clientUrls: readonly string[];
  readonly peerUrls: readonly string[];
  readonly workerAccess: WorkerAccess | undefined;
}
