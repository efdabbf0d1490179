/** The server's interface to `embed`, `cli` and the test kit. */
export {
  inThreadHasher,
  type JwtMethod,
  JwtTokens,
  noTokens,
  type PasswordHasher,
  type TokenProvider,
} from "../auth/index.ts";
export { DataDirectoryLockedError } from "../backend/index.ts";
export { LEASE_TTL_SECONDS_MAX } from "../lease/lease-row.ts";
export type { ServerConfig, ServerDependencies } from "./config.ts";
export type { JobFolder } from "./diagnostics/job-census.ts";
export { RejoiningError } from "./joining/admitted-start.ts";
export {
  type Decision,
  type Intent,
  type JoinNetwork,
  type JoinRequest,
  type JoinResponse,
  MAX_VOTERS_DEFAULT,
  MEMBERS_MAX,
  MOVE_TO_TLS,
  parseResponse,
  type ReplicaConfig,
} from "./joining/protocol.ts";
export { tokenDigest } from "./joining/service.ts";
export { fromStandbyResponse, toStandbyRequest } from "./joining/standby-request.ts";
export type { ServerObserver } from "./observer.ts";
export { Server, type ServerOptions } from "./server.ts";
export { type FailureReason, ServerFailedError } from "./server-failed.ts";
export { forwardingServices, type ServiceName, servicesFrom } from "./services/every-method.ts";
export type { CallContext, CallHealth, HealthService, Services, WatchSession } from "./services/services.contract.ts";
export { quotaBytes } from "./space/pressure.ts";
export { BootstrapError, DataDamagedError } from "./start/bootstrap-error.ts";
export { holdsMember } from "./start/holds-member.ts";
export { memberIdOf } from "./start/identity.ts";
export { identityToJson, idFromHex } from "./start/identity-file.ts";
export type { RemoteMembers } from "./start/running-members.ts";
export { BackendBrokenError } from "./state/state.ts";
export { shortageError, shortageIn, UnreadableDiskError } from "./storage-failure.ts";
export { damageIn, RestartingError } from "./store-damage.ts";
