/** The calls that a client or proxy may retry on another server. */
import {
  AuthService,
  ClusterService,
  DiagnosticsService,
  ElectionService,
  KvService,
  LeaseService,
  MaintenanceService,
} from "./gen/index.ts";

/** The paths of the unary methods that are read-only or idempotent. */
export const REPEATABLE: ReadonlySet<string> = new Set(
  [
    KvService.range,
    LeaseService.leaseTimeToLive,
    LeaseService.leaseLeases,
    LeaseService.leaseRevoke,
    ClusterService.memberList,
    MaintenanceService.alarm,
    MaintenanceService.status,
    MaintenanceService.hashKv,
    AuthService.authenticate,
    AuthService.authStatus,
    AuthService.userGet,
    AuthService.userList,
    AuthService.roleGet,
    AuthService.roleList,
    ElectionService.leader,
    DiagnosticsService.report,
    DiagnosticsService.usage,
  ].map(({ path }) => path),
);
