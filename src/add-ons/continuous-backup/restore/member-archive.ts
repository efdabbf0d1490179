/** Opens the archive for one attempt of a member to restore it. */
import { dirname } from "node:path";
import type { BackupConfig } from "../../../config/backup-settings.ts";
import type { ServerDependencies } from "../../../server/config/config.ts";
import { threadedCodec } from "../../../storage/backend/segments/codec.ts";
import { openBucket } from "../bucket/open-bucket.ts";
import { patientBucket } from "../bucket/patient-bucket.ts";
import { TimedBucket } from "../bucket/timed-bucket.ts";
import { ArchiveError } from "../errors.ts";
import type { Archive } from "./archive.ts";

const PROGRESS_MS = 2000;

interface Reader {
  readonly deps: ServerDependencies;
  readonly onProgress: (status: string) => void;
  readonly signal: AbortSignal;
  /** Whether its reads outlast an outage of the bucket. */
  readonly isPatient: boolean;
}

/** It reads the key again, so that one that is mounted late ends the wait. */
export async function withMemberArchive<T>(config: BackupConfig, reader: Reader, work: (archive: Archive) => Promise<T>): Promise<T> {
  const { address, identityFile } = config;
  const { signal, deps } = reader;
  const { clock, disk, logger } = deps;
  let reportedMs = clock.monotonicMs();
  const onProgress = (status: string): void => {
    signal.throwIfAborted();
    if (clock.monotonicMs() - reportedMs < PROGRESS_MS) return;
    reportedMs = clock.monotonicMs();
    reader.onProgress(status);
  };
  const onWarning = (reason: string): void => logger.warn({ reason }, "the backup has a defect");
  if (address.kind === "file" && !(await disk.exists(dirname(address.directory)))) {
    throw new ArchiveError(`${dirname(address.directory)} does not exist: mount it`);
  }
  const cipher = identityFile === undefined ? undefined : await (await import("../format/encryption.ts")).decryptWith(identityFile);
  const timed = new TimedBucket(await openBucket(address, "member"), address.url, clock);
  const bucket = reader.isPatient ? patientBucket(timed, clock, onProgress) : timed;
  return work({ url: address.url, bucket, coding: { codec: threadedCodec, cipher }, signal, onProgress, onWarning }).finally(() =>
    bucket.close(),
  );
}
