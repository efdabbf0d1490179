import type { IncomingHttpHeaders } from "node:http";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import { hexId, type MemberId } from "../../base/ids.ts";
import { RAFT_PATH, senderOf } from "./handshake.ts";

/** A peer sent a malformed frame. The frame has no effect, and its connection is closed. */
export class PeerFrameError extends EtcdError {
  constructor(problem: string) {
    super("peer-frame-malformed", GrpcCode.DataLoss, `malformed peer frame: ${problem}`);
    this.name = "PeerFrameError";
  }
}

/**
 * The peer cannot be reached now, or the connection broke before the response arrived: whether the
 * request took effect is unknown.
 */
export class PeerUnavailableError extends EtcdError {
  readonly peer: MemberId;

  constructor(peer: MemberId, what: string, options?: { cause?: unknown }) {
    super("peer-unavailable", GrpcCode.Unavailable, `peer ${hexId(peer)} is unavailable: ${what}`, options);
    this.name = "PeerUnavailableError";
    this.peer = peer;
  }
}

/** The peer rejected the handshake. The status and text give the reason. */
export class PeerRefusedError extends EtcdError {
  readonly status: number;
  /** The response body, truncated and trimmed. */
  readonly text: string;
  /** Cluster id the other side named; undefined when it named none. */
  readonly clusterId: string | undefined;
  /** The history stamp of a member of another cluster, or of one that reports a removal. */
  readonly stamp: string | undefined;
  /** The target of a redirect. */
  readonly location: string | undefined;

  constructor(status: number, text: string, headers: IncomingHttpHeaders) {
    super("peer-refused", GrpcCode.FailedPrecondition, `peer refused the connection: ${status} ${text}`);
    this.name = "PeerRefusedError";
    this.status = status;
    this.text = text;
    const clusterId = headers["x-etcd-cluster-id"];
    this.clusterId = typeof clusterId === "string" ? clusterId : undefined;
    this.stamp = senderOf(headers).stamp;
    this.location = headers.location;
  }
}

/** etcd redirects the stream path to its directory of that name. A proxy redirects elsewhere. */
export function isOfEtcd(error: unknown): boolean {
  return (
    error instanceof PeerRefusedError && error.status >= 300 && error.status < 400 && error.location?.endsWith(`${RAFT_PATH}/`) === true
  );
}

/** One snapshot is already in flight to (or from) that peer. */
export class SnapshotInProgressError extends EtcdError {
  constructor(peer: MemberId) {
    super("snapshot-in-progress", GrpcCode.ResourceExhausted, `a snapshot for peer ${hexId(peer)} is already in progress`);
    this.name = "SnapshotInProgressError";
  }
}

/** The transport was closed before or during the call. */
export class PeerTransportClosedError extends EtcdError {
  constructor() {
    super("peer-transport-closed", GrpcCode.Unavailable, "the peer transport is closed");
    this.name = "PeerTransportClosedError";
  }
}

/**
 * The wire fields of an error. Anything but an EtcdError becomes "internal", so no details leak.
 */
export function errorFields(error: unknown): { reason: string; code: GrpcCode; message: string } {
  if (EtcdError.is(error) && error.grpcCode !== GrpcCode.OK) return { reason: error.reason, code: error.grpcCode, message: error.message };
  return { reason: "internal", code: GrpcCode.Internal, message: "internal error at the peer" };
}
