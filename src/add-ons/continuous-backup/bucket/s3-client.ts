/** Configures the AWS SDK for an address: region, checksums, proxy and credentials. */
import { createHash, getFips } from "node:crypto";
import { Agent as HttpAgent } from "node:http";
import { homedir } from "node:os";
import type { BucketAddress } from "../../../config/backup-settings.ts";
import { httpStatusOf } from "../errors.ts";
import { defaultProvider, S3Client } from "./aws-sdk.ts";
import { customEndpointOf } from "./endpoint.ts";
import { httpsAgentOf } from "./https-agent.ts";

export type S3Address = Extract<BucketAddress, { kind: "s3" }>;

/** Its clients share their connections. */
export interface S3Clients {
  /** Each client reads the credentials again. */
  create(): S3Client;
  close(): void;
}

/** AWS redirects from here to the bucket's region. */
const DEFAULT_REGION = "us-east-1";
const POOL = { keepAlive: true, maxSockets: 50 };

export async function s3Clients(address: S3Address): Promise<S3Clients> {
  ensureHomeDirectory();
  const { AWS_REGION, AWS_REQUEST_CHECKSUM_CALCULATION } = process.env;
  const custom = customEndpointOf(address);
  // A custom server has no use for the region of an EC2 instance.
  const region = address.region ?? (custom === undefined ? await configuredRegion() : AWS_REGION || DEFAULT_REGION);
  const [httpAgent, httpsAgent] = [new HttpAgent(POOL), custom?.startsWith("http:") === true ? undefined : httpsAgentOf(POOL)];
  // Many compatible servers reject the SDK's checksum headers. Object Lock also accepts an MD5.
  const usesMd5 = custom !== undefined && AWS_REQUEST_CHECKSUM_CALCULATION?.toUpperCase() !== "WHEN_SUPPORTED";
  return {
    create() {
      const client = new S3Client({
        ...(address.endpoint === undefined ? {} : { endpoint: address.endpoint }),
        region,
        credentials: defaultProvider({ ignoreCache: true }),
        forcePathStyle: address.pathStyle ?? custom !== undefined,
        followRegionRedirects: true,
        requestChecksumCalculation: usesMd5 ? "WHEN_REQUIRED" : "WHEN_SUPPORTED",
        responseChecksumValidation: "WHEN_REQUIRED",
        // The timeout closes the sockets of parts, which an aborted multipart upload leaves running.
        requestHandler: { httpAgent, ...(httpsAgent && { httpsAgent }), connectionTimeout: 5000, socketTimeout: 60_000 },
      });
      if (usesMd5 && getFips() === 0) addContentMd5(client);
      if (custom !== undefined) requestGlobalConsistency(client);
      retryTimeouts(client);
      return client;
    },
    close() {
      httpAgent.destroy();
      httpsAgent?.destroy();
    },
  };
}

/**
 * The SDK looks up the home directory even if it needs no file there, and has no option for it. That
 * throws without HOME and a passwd entry. Docker gives such a user the same value.
 */
function ensureHomeDirectory(): void {
  try {
    homedir();
  } catch {
    process.env.HOME = "/";
  }
}

function configuredRegion(): Promise<string> {
  return new S3Client({}).config.region().catch(() => DEFAULT_REGION);
}

/**
 * By default, Tigris evaluates a request on the copy in the caller's region. This header asks for the
 * authoritative copy. Other servers ignore it, and Tigris may be behind any host name.
 */
function requestGlobalConsistency(client: S3Client): void {
  client.middlewareStack.add(
    (next) => (args) => {
      (args.request as { headers: Record<string, string> }).headers["x-tigris-consistent"] = "true";
      return next(args);
    },
    { step: "build" },
  );
}

/** Google Cloud Storage reports a stalled request with status 408, which the SDK does not retry. */
function retryTimeouts(client: S3Client): void {
  client.middlewareStack.add(
    (next) => (args) =>
      next(args).catch((error: unknown) => {
        throw httpStatusOf(error) === 408 ? Object.assign(error as Error, { $retryable: {} }) : error;
      }),
    { step: "finalizeRequest", priority: "low" },
  );
}

/** A middleware reaches the parts of a multipart upload too. */
function addContentMd5(client: S3Client): void {
  client.middlewareStack.add(
    (next) => (args) => {
      const { body, headers } = args.request as { body: unknown; headers: Record<string, string> };
      if (body instanceof Uint8Array) headers["content-md5"] = createHash("md5").update(body).digest("base64");
      return next(args);
    },
    { step: "build" },
  );
}
