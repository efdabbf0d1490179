import type { Bucket } from "../bucket/bucket.ts";
import type { Coding } from "../format/object.ts";

/** An archive that is open for reading. */
export interface Archive {
  readonly url: string;
  readonly bucket: Bucket;
  readonly coding: Coding;
  readonly signal: AbortSignal;
  /** Called often during long work, with a line that describes its progress. */
  onProgress(status: string): void;
  onWarning(message: string): void;
}
