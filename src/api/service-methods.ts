import {
  AuthService,
  ClusterService,
  DiagnosticsService,
  ElectionService,
  KvService,
  LeaseService,
  LockService,
  MaintenanceService,
  WatchService,
} from "./gen/services.ts";
import type { MethodDescriptor } from "./wire/message-type.ts";

/**
 * All client-facing services and their methods, keyed by the name under which a member offers them.
 * Servers, proxies and clients all use this table.
 */
export const SERVICE_METHODS = {
  kv: KvService,
  watch: WatchService,
  lease: LeaseService,
  cluster: ClusterService,
  maintenance: MaintenanceService,
  auth: AuthService,
  lock: LockService,
  election: ElectionService,
  diagnostics: DiagnosticsService,
} as const;

/**
 * How a method is served. Lease keep-alives are a stream on the wire, but separate calls to the
 * service.
 */
export type MethodKind = "unary" | "server-stream" | "watch" | "keepalive";

export function methodKind({ clientStreaming, serverStreaming, path }: MethodDescriptor<object, object>): MethodKind {
  if (clientStreaming) return path === WatchService.watch.path ? "watch" : "keepalive";
  return serverStreaming ? "server-stream" : "unary";
}
