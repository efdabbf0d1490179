/**
 * Produces the stream for `Maintenance.Snapshot`: a bbolt database with etcd's buckets at one log
 * index, followed by its SHA-256. etcd's tools can verify and restore it. The file is generated
 * while it is sent and is never stored. See src/storage/etcd-compat/formats.md, "Backup".
 */
import { abortError } from "../../api/rpc-errors.ts";
import { addAbortListener, removeAbortListener } from "../../base/async/abort-listeners.ts";
import { allocateBytes } from "../../base/bytes/bytes.ts";
import { type StreamHash, sha256Of } from "../../base/system/sha256.ts";
import type { BoltWriter } from "../../storage/etcd-compat/bolt/writer.ts";
import type { State } from "../state/state.ts";
import { beginContents, type CopiedState, writeContents } from "./backup-contents.ts";
import { StateCopy } from "./state-copy.ts";

export interface BackupOptions {
  readonly defer: (fn: () => void) => void;
  readonly signal: AbortSignal;
}

const BLOB_BYTES = 32_768;
const ZEROS: Uint8Array = new Uint8Array(BLOB_BYTES);

/** A backup whose size is known but which has not been sent yet. Send it, or close the copy. */
export interface BegunBackup {
  readonly copy: StateCopy;
  readonly writer: BoltWriter;
}

/** `clusterVersion`: instead of the cluster's own. Rejects with the store's error. */
export async function beginBackup(state: State, clusterVersion?: string): Promise<BegunBackup> {
  const copy = await StateCopy.take(state);
  try {
    return { copy, writer: await beginContents(copy, clusterVersion) };
  } catch (error) {
    copy.close();
    throw error;
  }
}

/**
 * Blobs of 32 KiB, the last ones shorter; the very last one is the digest of all others.
 * A blob is valid only until the next is requested. `remainingBytes` counts what is still to
 * come, without the digest. Rejects with CopyAbortedError, with the store's error (a damaged row,
 * too) or the signal's reason: what came is no backup then.
 */
export async function* sendBackup(
  { copy, writer }: BegunBackup,
  { defer, signal }: BackupOptions,
): AsyncGenerator<{ blob: Uint8Array; remainingBytes: number }> {
  // A reader that abandons the generator never runs `finally`, and the hash's thread would then keep
  // the process alive after the member has stopped.
  let hash: StreamHash | undefined;
  const onAbort = (): void => {
    hash?.close();
    copy.close(abortError(signal));
  };
  addAbortListener(signal, onAbort);
  try {
    copy.sentBytes = 0;
    hash = await sha256Of(writer.sizeBytes);
    let remainingBytes = writer.sizeBytes;
    for await (const blob of blobsOf(copy, writer, defer)) {
      if (signal.aborted) throw abortError(signal);
      await hash.update(blob);
      remainingBytes -= blob.length;
      copy.sentBytes += blob.length;
      yield { blob, remainingBytes };
    }
    yield { blob: await hash.digest(), remainingBytes: 0 };
  } catch (error) {
    throw signal.aborted ? abortError(signal) : error;
  } finally {
    hash?.close();
    removeAbortListener(signal, onAbort);
    copy.close();
  }
}

/** The file in pieces of one size. Each is valid only until the next is requested. */
export async function* blobsOf(
  copy: CopiedState,
  writer: BoltWriter,
  defer: BackupOptions["defer"],
): AsyncGenerator<Uint8Array, void, undefined> {
  const blob = allocateBytes(BLOB_BYTES);
  let used = 0;
  const full = function* (pages: readonly Uint8Array[]): Generator<Uint8Array, void, undefined> {
    for (const page of pages) {
      for (let at = 0; at < page.length;) {
        const part = page.subarray(at, at + BLOB_BYTES - used);
        at += part.length;
        if (part.length === BLOB_BYTES) {
          yield part;
          continue;
        }
        blob.set(part, used);
        used += part.length;
        if (used < BLOB_BYTES) continue;
        yield blob;
        used = 0;
      }
    }
  };
  for await (const _ of writeContents(copy, writer)) {
    yield* full(writer.take());
    await new Promise<void>(defer);
  }
  const { freeBytes, root } = writer.finish();
  yield* full(writer.take());
  for (let left = freeBytes; left > 0; left -= ZEROS.length) yield* full([ZEROS.subarray(0, left)]);
  yield* full([root]);
  if (used > 0) yield blob.subarray(0, used);
}
