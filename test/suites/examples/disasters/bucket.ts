/** A real S3 server, which the replicas reach through a proxy that can fail. */
import assert from "node:assert/strict";
import { connect, createServer, type Socket } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { openBucket } from "../../../../src/add-ons/continuous-backup/bucket/open-bucket.ts";
import { type ClusterRecord, parseRecord } from "../../../../src/add-ons/recovery/protocol/record.ts";
import { parseBucketUrl } from "../../../../src/config/backup-settings.ts";
import { S3_ENVIRONMENT } from "../../../modules/continuous-backup/s3-stub.ts";
import { SEAWEEDFS, SEAWEEDFS_MISSING, startSeaweedfs } from "../../../modules/continuous-backup/seaweedfs.ts";
import { rangesOf } from "../../../modules/continuous-backup/support.ts";
import { HUB_ADDRESS } from "../machines.ts";

export interface Bucket {
  readonly url: string;
  /** Cuts off the replicas or those `addresses`, but not the test, until `action` has finished. */
  failDuring(action: () => Promise<void>, addresses?: readonly string[]): Promise<void>;
  record(): Promise<ClusterRecord | undefined>;
  /** The newest restorable revision. */
  revision(): Promise<number>;
}

/** Also gives the credentials to this process and its children. */
export async function startBucket(directory: string): Promise<Bucket> {
  Object.assign(process.env, S3_ENVIRONMENT);
  const s3 = await startSeaweedfs(SEAWEEDFS ?? assert.fail(SEAWEEDFS_MISSING), join(directory, "s3"));
  const [url, port] = [s3.url("app"), Number(new URL(s3.endpoint).port)];
  const objects = await openBucket(parseBucketUrl(url), "tool");
  const sockets = new Set<Socket>();
  let isDown: ((socket: Socket) => boolean) | undefined;
  createServer((socket) => {
    sockets.add(socket.once("close", () => sockets.delete(socket)));
    if (isDown?.(socket) === true) socket.destroy();
    else pipeline(socket, connect(port, "127.0.0.1"), socket, () => undefined);
  }).listen(port, HUB_ADDRESS);
  return {
    url: url.replace("127.0.0.1", HUB_ADDRESS),
    async failDuring(action, addresses) {
      isDown = ({ remoteAddress = "" }) => addresses?.includes(remoteAddress) ?? true;
      for (const socket of sockets) if (isDown(socket)) socket.destroy();
      await action();
      isDown = undefined;
    },
    record: async () => parseRecord((await objects.read("cluster-record", AbortSignal.timeout(30_000)))?.text ?? "").record,
    revision: async () => Math.max(0, ...(await rangesOf(url)).map(({ toRevision }) => toRevision)),
  };
}
