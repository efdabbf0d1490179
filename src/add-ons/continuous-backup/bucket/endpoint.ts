/** Recognizes a bucket's S3 provider by its endpoint, without a request and without the AWS SDK. */
import type { Logger } from "../../../base/logger.ts";
import type { BucketAddress } from "../../../config/backup-settings.ts";

const TIGRIS = /[./](tigris\.dev|t3\.storage\.dev)(:\d+)?(\/|$)/;

/** Undefined for AWS and for a directory. */
export function customEndpointOf(address: BucketAddress): string | undefined {
  const { AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL } = process.env;
  return address.kind === "s3" ? (address.endpoint ?? (AWS_ENDPOINT_URL_S3 || AWS_ENDPOINT_URL || undefined)) : undefined;
}

/** Tigris's default buckets evaluate conditions in each region, which no probe from one region shows. */
export function warnIfRegional(address: BucketAddress, logger: Logger): void {
  if (!TIGRIS.test(customEndpointOf(address) ?? "")) return;
  const advice = "use a Single-region or Multi-region bucket; with another type, a partition between regions can leave two clusters";
  logger.warn({ url: address.url, advice }, "the cluster record is on Tigris, whose default buckets are consistent only within a region");
}
