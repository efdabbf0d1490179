/** The public surface of the package. What is not exported here may change at any time. */
export type { Clock, Timer } from "./base/clock.ts";
export type { Disk, DiskFile } from "./base/disk.ts";
export { EtcdError, GrpcCode } from "./base/errors.ts";
export type { LogFields, Logger } from "./base/logger.ts";
export type { Random } from "./base/random.ts";
// The types and helpers needed for `server.client`. The rest of the client is in `holdfast/client`.
export {
  compare,
  type EtcdClient,
  InvalidCursorError,
  json,
  type KeyValue,
  keyPath,
  mayHaveHappened,
  op,
  type View,
  type WatchBatch,
  type Watcher,
} from "./client/index.ts";
export type { ConfigProblem, EtcdConfig } from "./config/index.ts";
export {
  type AttachOptions,
  attach,
  ConfigError,
  type JoinConfig,
  type JoinOptions,
  joinCluster,
  type Replica,
  startEtcd,
} from "./embed/start.ts";
export type { EtcdServer, EtcdStatus } from "./embed/start-etcd.ts";
