import { withGlobalRequire } from "../../../base/system/global-require.ts";
import type { BucketAddress } from "../../../config/backup-settings.ts";
import type { BucketUser, ConditionalBucket } from "./bucket.ts";
import { FileBucket } from "./file-bucket.ts";

/** Sends no request to the bucket. The AWS SDK is loaded only for an S3 address. */
export async function openBucket(address: BucketAddress, user: BucketUser): Promise<ConditionalBucket> {
  if (address.kind === "file") return new FileBucket(address.directory, user);
  return (await withGlobalRequire(() => import("./s3-bucket.ts"))).openS3Bucket(address);
}
