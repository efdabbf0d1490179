/** Fetches a backup: the same file that `snapshot save` writes. */
import { fromBase64, toArray } from "../bytes/byte-text.ts";
import type { ErrorAnswer } from "../contract.ts";
import { CallError, streamV3, UNREACHABLE } from "./calls.ts";

/** Handed to the browser at a time, which may keep it on its disk. */
const PART_BYTES = 8 << 20;
/** A store's file has whole sectors, and its checksum follows. */
const SECTOR_BYTES = 512;
const CHECKSUM_BYTES = 32;

interface Line {
  readonly result?: { readonly blob?: string; readonly remaining_bytes?: string };
  readonly error?: ErrorAnswer;
}

/** `onProgress` gets the share that has come. @throws CallError, the signal's reason */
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
  // A proxy may have ended the stream as if all was well.
  if (bytes % SECTOR_BYTES !== CHECKSUM_BYTES) throw new CallError({ code: UNREACHABLE, message: "the backup has not come whole" });
  return new Blob([...parts, ...pieces]);
}
