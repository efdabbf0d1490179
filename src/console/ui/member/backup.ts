/** Downloads a backup: the same file that `snapshot save` writes. */
import { fromBase64, toArray } from "../bytes/byte-text.ts";
import type { ErrorResponse } from "../contract.ts";
import { CallError, streamV3, UNREACHABLE } from "./calls.ts";

/** The size of each Blob. The browser may move finished Blobs to disk. */
const PART_BYTES = 8 << 20;
/** A backup consists of whole sectors followed by a checksum. */
const SECTOR_BYTES = 512;
const CHECKSUM_BYTES = 32;

interface Line {
  readonly result?: { readonly blob?: string; readonly remaining_bytes?: string };
  readonly error?: ErrorResponse;
}

/**
 * `onProgress` receives the fraction downloaded.
 * @throws CallError, or the signal's reason
 */
export async function fetchBackup(signal: AbortSignal, onProgress: (share: number) => void): Promise<Blob> {
  const parts: Blob[] = [];
  let pieces: BlobPart[] = [];
  let [bytes, handedOver] = [0, 0];
  for await (const { result, error } of streamV3<Line>("maintenance/snapshot", signal)) {
    if (error !== undefined) throw new CallError(error);
    const piece = toArray(fromBase64(result?.blob ?? ""));
    pieces.push(piece);
    bytes += piece.length;
    if (bytes - handedOver < PART_BYTES) continue;
    parts.push(new Blob(pieces));
    [pieces, handedOver] = [[], bytes];
    onProgress(bytes / (bytes + Number(result?.remaining_bytes ?? 0)));
  }
  // A proxy may have truncated the stream without an error.
  if (bytes % SECTOR_BYTES !== CHECKSUM_BYTES) throw new CallError({ code: UNREACHABLE, message: "the backup download is incomplete" });
  return new Blob([...parts, ...pieces]);
}
