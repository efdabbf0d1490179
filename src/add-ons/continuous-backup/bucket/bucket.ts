/**
 * The object store that holds an archive. Paths are relative to the archive's URL, with `/` as the
 * separator. An object appears completely or not at all, and a listing shows it once `put` has
 * resolved. A request that fails or is aborted may still take effect later.
 */
export interface Bucket {
  put(path: string, chunks: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void>;
  /** The object's bytes from `offset` on. @throws DamagedObjectError if it does not exist */
  get(path: string, signal: AbortSignal, offset?: number): AsyncIterable<Uint8Array>;
  /**
   * The names of the objects and folders directly in `folder`, which is "" or ends with `/`.
   * `onNextPage` is called before each further request of a listing.
   */
  list(folder: string, signal: AbortSignal, onNextPage?: () => void): Promise<string[]>;
  /** Does nothing if the object does not exist. */
  remove(path: string, signal: AbortSignal): Promise<void>;
  close(): void;
}

/** Small texts that change by compare-and-swap. A server may ignore the condition. */
export interface ConditionalBucket extends Bucket {
  /** The last read of an existing object showed that the bucket keeps overwritten versions. */
  readonly keepsVersions?: boolean;
  /** Undefined if the object does not exist. */
  read(path: string, signal: AbortSignal): Promise<VersionedText | undefined>;
  /**
   * Writes if the object has the version `expected`, or for undefined if it does not exist. A
   * "conflict" may follow a write that took effect, such as one that the client has retried.
   */
  swap(path: string, text: string, expected: string | undefined, signal: AbortSignal): Promise<SwapResult>;
  /** Later swaps send ETags without their quotes. Only `probeSwaps` knows whether that is safe. */
  useBareEtags?(): void;
}

export interface VersionedText {
  readonly text: string;
  readonly version: string;
}

export type SwapResult = { readonly version: string } | "conflict" | "unsupported";

export type BucketUser = "member" | "tool";

export function bareEtag(version: string): string {
  return version.replace(/^"(.+)"$/, "$1");
}
