/** A real S3 server on loopback: SeaweedFS, with explicit credentials and without telemetry. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { CreateBucketCommand, PutObjectCommand, S3Client } from "@aws-sdk/client-s3";
import { freePorts } from "../../support/free-ports.ts";
import { ServerProcess } from "../../support/server-process.ts";
import { eventually } from "../../support/waiting.ts";
import { S3_ENVIRONMENT } from "./s3-stub.ts";

export const SEAWEEDFS: string | undefined = process.env.HOLDFAST_SEAWEEDFS;
export const SEAWEEDFS_MISSING = "HOLDFAST_SEAWEEDFS does not name SeaweedFS's program, weed";

export interface S3Server extends AsyncDisposable {
  readonly endpoint: string;
  readonly process: ServerProcess;
  /** The URL of a backup in the server's bucket. */
  url(prefix: string): string;
}

export async function startSeaweedfs(program: string, directory: string): Promise<S3Server> {
  const { AWS_ACCESS_KEY_ID: accessKey, AWS_SECRET_ACCESS_KEY: secretKey } = S3_ENVIRONMENT;
  const config = join(directory, "s3.json");
  mkdirSync(directory, { recursive: true });
  writeFileSync(
    config,
    JSON.stringify({
      identities: [{ name: "test", credentials: [{ accessKey, secretKey }], actions: ["Admin", "Read", "Write", "List"] }],
    }),
  );
  const base = await freePorts(8);
  const ports = ["s3", "master", "volume", "filer"].flatMap((name, at) => [
    `-${name}.port=${base + 2 * at}`,
    `-${name}.port.grpc=${base + 2 * at + 1}`,
  ]);
  const flags = [
    ...["server", `-dir=${directory}`, "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", ...ports],
    ...["-s3", `-s3.config=${config}`, "-s3.port.iceberg=0", "-volume.max=0", "-master.volumeSizeLimitMB=256"],
  ];
  const process = new ServerProcess({ name: "seaweedfs", command: [program] }, flags, join(directory, "log"), { HOME: directory });
  const endpoint = `http://127.0.0.1:${base}`;
  const client = new S3Client({
    endpoint,
    region: "us-east-1",
    forcePathStyle: true,
    credentials: { accessKeyId: accessKey, secretAccessKey: secretKey },
  });
  try {
    await eventually("the bucket exists", () => client.send(new CreateBucketCommand({ Bucket: "backups" })), 120_000);
    const write = (): Promise<unknown> => client.send(new PutObjectCommand({ Bucket: "backups", Key: "probe", Body: "probe" }));
    // After its first write, SeaweedFS 4.18 blocks all others for about 19 s (seaweedfs#8777).
    await eventually("the bucket is writable", () => write().then(write), 120_000);
  } catch (error) {
    await process.kill();
    throw new Error(`SeaweedFS does not start:\n${process.output().slice(-2000)}`, { cause: error });
  } finally {
    client.destroy();
  }
  return {
    endpoint,
    process,
    url: (prefix) => `s3://backups/${prefix}?endpoint=${endpoint}`,
    [Symbol.asyncDispose]: async () => void (await process.kill()),
  };
}
