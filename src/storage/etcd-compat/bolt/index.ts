/** The file format of etcd's database, and so of backups: bbolt's. */
export { BoltBusyError, LiveBoltFile } from "./live-file.ts";
export { type BoltSource, sourceOf } from "./page-source.ts";
export { type BoltBuckets, BoltFile } from "./reader.ts";
