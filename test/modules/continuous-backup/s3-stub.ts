/** Enough of S3 on loopback to show that a build of holdfast can load and use the SDK. */
import { createHash } from "node:crypto";
import { createServer, type IncomingMessage } from "node:http";
import { buffer } from "node:stream/consumers";
import { listening } from "../../support/free-ports.ts";

/** With these, the SDK looks for no other source of credentials. */
export const S3_ENVIRONMENT = {
  AWS_ACCESS_KEY_ID: "test-key",
  AWS_SECRET_ACCESS_KEY: "test-secret",
  AWS_EC2_METADATA_DISABLED: "true",
} as const;

export interface S3Stub extends Disposable {
  readonly url: string;
  readonly objects: Map<string, Buffer>;
  /** Returns the status with which a request fails. */
  reject?: (request: IncomingMessage, body: Buffer, exists: boolean) => number | undefined;
}

export async function startS3Stub(): Promise<S3Stub> {
  const objects = new Map<string, Buffer>();
  const server = createServer(async (request, response) => {
    const { pathname, searchParams } = new URL(request.url ?? "", "http://stub");
    const key = decodeURIComponent(pathname).slice("/bucket/".length);
    const prefix = searchParams.get("prefix");
    const body = await buffer(request);
    const status = stub.reject?.(request, body, objects.has(key));
    if (status !== undefined) return response.writeHead(status).end();
    if (request.method === "PUT") objects.set(key, body);
    // Like some real servers, it has ETags but ignores the conditions of a PUT.
    const object = objects.get(key);
    if (object !== undefined) response.setHeader("ETag", `"${createHash("md5").update(object).digest("hex")}"`);
    if (prefix === null && request.method === "GET" && object === undefined)
      return response.writeHead(404).end("<Error><Code>NoSuchKey</Code></Error>");
    if (prefix === null) return response.end(request.method === "GET" ? objects.get(key) : undefined);
    const names = new Set(
      [...objects.keys()].filter((one) => one.startsWith(prefix)).map((one) => one.slice(prefix.length).replace(/\/.*/, "/")),
    );
    const entry = (name: string): string =>
      name.endsWith("/")
        ? `<CommonPrefixes><Prefix>${prefix}${name}</Prefix></CommonPrefixes>`
        : `<Contents><Key>${prefix}${name}</Key></Contents>`;
    return response.end(`<ListBucketResult>${[...names].map(entry).join("")}</ListBucketResult>`);
  });
  const port = await listening(server);
  const stub: S3Stub = {
    url: `s3://bucket/prefix?endpoint=http://127.0.0.1:${port}`,
    objects,
    [Symbol.dispose]: () => server.close().closeAllConnections(),
  };
  return stub;
}
