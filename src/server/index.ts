/** The server's interface to `embed`, `cli` and the test kit. */
export {
  inThreadHasher,
  type JwtMethod,
  JwtTokens,
  noTokens,
  type PasswordHasher,
  type TokenProvider,
} from "../auth/index.ts";
export { LEASE_TTL_SECONDS_MAX } from "../lease/lease-row.ts";
export { DataDirectoryLockedError } from "../storage/backend/index.ts";
export { forwardingServices, type ServiceName, servicesFrom } from "./calls/every-method.ts";
export {
  type CallContext,
  type CallHealth,
  type HealthService,
  type Services,
  takesWire,
  type WatchSession,
} from "./calls/services.contract.ts";
export type { ServerConfig, ServerDependencies } from "./config/config.ts";
export { memberIdOf } from "./config/ids.ts";
export { holdsMember } from "./directory/holds-member.ts";
export { identityToJson, idFromHex } from "./directory/identity-file.ts";
export { BootstrapError, DataDamagedError } from "./failures/bootstrap-error.ts";
export { damageIn, RestartingError } from "./failures/damage.ts";
export { type FailureReason, RejoiningError, ServerFailedError } from "./failures/server-failed.ts";
export { shortageError, shortageIn, UnreadableDiskError } from "./failures/storage-failure.ts";
export type { Intent, Takeover } from "./member/add-ons.contract.ts";
export type { ServerObserver } from "./member/observer.ts";
export { Server, type ServerOptions } from "./server.ts";
export { quotaBytes } from "./space/pressure.ts";
export type { RemoteMembers } from "./start/running-members.ts";
export { BackendBrokenError } from "./state/state.ts";
export type { AddOns } from "./wiring/add-ons.ts";
