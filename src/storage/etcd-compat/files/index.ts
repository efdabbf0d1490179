/** The files in an etcd data directory, except for the bbolt database. */
export { findEtcdFiles, isOwnSegment, lastSegmentIn, segmentsIn } from "./find.ts";
export { type EtcdLog, readEtcdLog } from "./log-reader.ts";
export { encodeFirstSegment, FIRST_SEGMENT } from "./log-writer.ts";
export { decodeConfChange, type EtcdEntry, encodeConfChange } from "./raft-messages.ts";
export { type EtcdSnapshot, encodeOldStore, encodeSnapshotFile, readSnapshotFile, snapshotFileName } from "./snapshot-file.ts";
export { decodeV2Request, isV2Write, type V2Request } from "./v2-request.ts";
