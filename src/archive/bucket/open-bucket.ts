import type { BucketAddress } from "../../config/backup-settings.ts";
import type { Bucket } from "./bucket.ts";
import { FileBucket } from "./file-bucket.ts";

/** Sends no request to the bucket. The AWS SDK is loaded only for an S3 address. */
export async function openBucket(address: BucketAddress): Promise<Bucket> {
  if (address.kind === "file") return new FileBucket(address.directory);
  return (await import("./s3-bucket.ts")).openS3Bucket(address);
}
