/** A bucket of S3 or a compatible server. The AWS SDK finds credentials and retries. */
import { Readable } from "node:stream";
import { addAbortListener, removeAbortListener } from "../../../base/async/abort-listeners.ts";
import { concatBytes, utf8Bytes } from "../../../base/bytes/bytes.ts";
import { DamagedObjectError, httpStatusOf } from "../errors.ts";
import {
  DeleteObjectCommand,
  GetObjectCommand,
  type GetObjectCommandOutput,
  ListObjectsV2Command,
  PutObjectCommand,
  type S3Client,
  Upload,
} from "./aws-sdk.ts";
import type { ConditionalBucket, SwapResult, VersionedText } from "./bucket.ts";
import { type S3Address, type S3Clients, s3Clients } from "./s3-client.ts";
import { S3Dialect } from "./s3-dialect.ts";

/** S3 allows 10,000 parts, so an object may have 78 GiB. */
const PART_BYTES = 8 * 1024 * 1024;
const CONCURRENT_PARTS = 2;

export async function openS3Bucket(address: S3Address): Promise<ConditionalBucket> {
  return new S3Bucket(address, await s3Clients(address));
}

class S3Bucket implements ConditionalBucket {
  keepsVersions = false;
  readonly #dialect = new S3Dialect();
  readonly #address: S3Address;
  readonly #clients: S3Clients;
  #client: S3Client;

  constructor(address: S3Address, clients: S3Clients) {
    this.#address = address;
    this.#clients = clients;
    this.#client = this.#createClient();
  }

  useBareEtags(): void {
    if (this.#dialect.name === "standard") this.#dialect.name = "bare-etag";
  }

  /** The SDK keeps the keys from a file forever, so a client whose keys are rejected is replaced. */
  #createClient(): S3Client {
    const client = this.#clients.create();
    this.#dialect.observe(client);
    client.middlewareStack.add(
      (next) => (args) =>
        next(args).catch((error: unknown) => {
          if (this.#client === client && [400, 401, 403].includes(httpStatusOf(error) ?? 0)) this.#client = this.#createClient();
          throw error;
        }),
    );
    return client;
  }

  async put(path: string, chunks: AsyncIterable<Uint8Array>, abortSignal: AbortSignal): Promise<void> {
    const source = chunks[Symbol.asyncIterator]();
    const first: Uint8Array[] = [];
    for (let bytes = 0; bytes < PART_BYTES;) {
      const next = await source.next();
      if (next.done === true) {
        await this.#client.send(new PutObjectCommand({ ...this.#object(path), Body: concatBytes(first) }), { abortSignal });
        return;
      }
      first.push(next.value);
      bytes += next.value.length;
    }
    async function* all(): AsyncGenerator<Uint8Array, void, undefined> {
      yield* first.splice(0);
      yield* { [Symbol.asyncIterator]: () => source };
    }
    await this.#putParts(path, Readable.from(all(), { objectMode: false }), abortSignal);
  }

  async #putParts(path: string, body: Readable, signal: AbortSignal): Promise<void> {
    signal.throwIfAborted();
    const params = { ...this.#object(path), Body: body };
    const upload = new Upload({ client: this.#client, params, partSize: PART_BYTES, queueSize: CONCURRENT_PARTS });
    const abort = (): void => void upload.abort();
    addAbortListener(signal, abort);
    try {
      await upload.done();
    } finally {
      removeAbortListener(signal, abort);
    }
  }

  async *get(path: string, abortSignal: AbortSignal, offset = 0): AsyncGenerator<Uint8Array, void, undefined> {
    const output = await this.#getObject(path, abortSignal, offset);
    if (output === undefined) throw new DamagedObjectError(path, "is missing");
    yield* output.Body as Readable;
  }

  /** Undefined if the object does not exist. */
  async #getObject(path: string, abortSignal: AbortSignal, offset = 0): Promise<GetObjectCommandOutput | undefined> {
    const input = { ...this.#object(path), ...(offset === 0 ? {} : { Range: `bytes=${offset}-` }) };
    try {
      return await this.#client.send(new GetObjectCommand(input), { abortSignal });
    } catch (error) {
      if (await this.#isMissing(path, error as Error, abortSignal)) return undefined;
      if ((error as Error).name !== "AccessDenied") throw error;
      // Another process may have created the object between the request and the listing.
      return this.#client.send(new GetObjectCommand(input), { abortSignal });
    }
  }

  /**
   * If a policy limits listings to a prefix, Ceph denies access to a missing object. Only a full
   * listing without the object distinguishes that from a real denial.
   */
  async #isMissing(path: string, { name }: Error, abortSignal: AbortSignal): Promise<boolean> {
    if (name !== "AccessDenied") return name === "NoSuchKey";
    const { Bucket, Key } = this.#object(path);
    return this.#client.send(new ListObjectsV2Command({ Bucket, Prefix: Key, Delimiter: "/" }), { abortSignal }).then(
      ({ Contents = [], IsTruncated }) => IsTruncated !== true && !Contents.some((object) => object.Key === Key),
      () => false,
    );
  }

  async list(folder: string, abortSignal: AbortSignal, onNextPage?: () => void): Promise<string[]> {
    const { bucket, prefix } = this.#address;
    const start = prefix + folder;
    const names: string[] = [];
    let token: string | undefined;
    do {
      const command = new ListObjectsV2Command({ Bucket: bucket, Prefix: start, Delimiter: "/", ContinuationToken: token });
      const { Contents = [], CommonPrefixes = [], IsTruncated, NextContinuationToken } = await this.#client.send(command, { abortSignal });
      for (const { Key = "" } of Contents) names.push(Key.slice(start.length));
      for (const { Prefix = "" } of CommonPrefixes) names.push(Prefix.slice(start.length, -1));
      // A server that repeats a page makes no progress, so the deadline ends its listing.
      if (IsTruncated === true && NextContinuationToken !== token) onNextPage?.();
      token = IsTruncated === true ? NextContinuationToken : undefined;
    } while (token !== undefined);
    return names;
  }

  async remove(path: string, abortSignal: AbortSignal): Promise<void> {
    try {
      await this.#client.send(new DeleteObjectCommand(this.#object(path)), { abortSignal });
    } catch (error) {
      // For a missing object, AWS responds with 204 and Google Cloud Storage with 404.
      if (httpStatusOf(error) !== 404 || (error as Error).name === "NoSuchBucket") throw error;
    }
  }

  async read(path: string, abortSignal: AbortSignal): Promise<VersionedText | undefined> {
    const output = await this.#getObject(path, abortSignal);
    if (output === undefined) return undefined;
    // The ID is "null" while versioning is suspended. An ID in a PUT response proves nothing,
    // because R2 sends one without keeping versions.
    this.keepsVersions = (output.VersionId || "null") !== "null";
    return { text: (await output.Body?.transformToString()) ?? "", version: this.#dialect.versionOf(output) ?? "" };
  }

  async swap(path: string, text: string, expected: string | undefined, abortSignal: AbortSignal): Promise<SwapResult> {
    try {
      return await this.#dialect.putIf(this.#client, { ...this.#object(path), Body: utf8Bytes(text) }, expected, abortSignal);
    } catch (error) {
      const [status, { name }] = [httpStatusOf(error), error as Error];
      if (status === 412 || status === 409 || name === "NoSuchKey") return "conflict";
      if (expected !== undefined && (await this.#isMissing(path, error as Error, abortSignal))) return "conflict";
      if (status === 501 || name === "NotImplemented" || name === "InvalidArgument") return "unsupported";
      throw error;
    }
  }

  close(): void {
    this.#clients.close();
  }

  #object(path: string): { Bucket: string; Key: string } {
    return { Bucket: this.#address.bucket, Key: this.#address.prefix + path };
  }
}
