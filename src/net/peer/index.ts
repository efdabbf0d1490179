/**
 * Communication between members: the transport interface, and its HTTP and in-process
 * implementations.
 */

export type { Announcement } from "./announcements.ts";
export { ConnectionPool } from "./connection-pool.ts";
export { PeerFrameError, PeerRefusedError, PeerTransportClosedError, PeerUnavailableError, SnapshotInProgressError } from "./errors.ts";
export {
  AnnouncerRemovedError,
  type FetchedCluster,
  type FetchedMember,
  type FetchOptions,
  fetchMembers,
  fetchVersion,
  NoMembersError,
} from "./fetch-members.ts";
export { createHttpPeerTransport, type HttpPeerTransport } from "./http-transport.ts";
export { JOIN_PATH, postJson } from "./join-requests.ts";
export { MemoryNetwork, type MemoryNetworkOptions, type Parcel, type Route } from "./memory-transport.ts";
export type { PeerObserver, SnapshotEvent } from "./observer.ts";
export { SnapshotTooLargeError } from "./snapshot-accept.ts";
export type {
  JoinHandlers,
  PeerAddress,
  PeerHandlers,
  PeerKind,
  PeerRequestKind,
  PeerRequestOptions,
  PeerTransport,
  SnapshotInfo,
  SnapshotSource,
} from "./transport.ts";
export type { HttpPeerTransportOptions, PeerTransportLimits } from "./transport-context.ts";
