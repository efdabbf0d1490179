/**
 * The object store that holds an archive. Paths are relative to the archive's URL, with `/` as the
 * separator. An object appears completely or not at all, and a listing shows it once `put` has
 * resolved. A request that fails or is aborted may still take effect later.
 */
export interface Bucket {
  put(path: string, chunks: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void>;
  /** The object's bytes from `offset` on. @throws DamagedObjectError if it does not exist */
  get(path: string, signal: AbortSignal, offset?: number): AsyncIterable<Uint8Array>;
  /** The names of the objects and folders directly in `folder`, which is "" or ends with `/`. */
  list(folder: string, signal: AbortSignal): Promise<string[]>;
  /** Does nothing if the object does not exist. */
  remove(path: string, signal: AbortSignal): Promise<void>;
  close(): void;
}

export type BucketUser = "member" | "tool";
