/** Opens an archive for the commands. */

import { systemClock } from "../../../base/system/clock.ts";
import { type BucketAddress, parseBucketUrl } from "../../../config/backup-settings.ts";
import { threadedCodec } from "../../../storage/backend/segments/codec.ts";
import type { ConditionalBucket } from "../bucket/bucket.ts";
import { openBucket } from "../bucket/open-bucket.ts";
import { patientBucket } from "../bucket/patient-bucket.ts";
import { TimedBucket } from "../bucket/timed-bucket.ts";
import { ArchiveError, messageOf } from "../errors.ts";
import type { PluginUser } from "../format/age-plugin.ts";
import { readSummaries, type Summary } from "../format/lineage.ts";
import type { Archive } from "../restore/archive.ts";
import { chooseTimeline, type Target } from "../restore/plan.ts";

export interface ArchiveOptions extends Pick<Archive, "url" | "onProgress" | "onWarning"> {
  /** A file with age secret keys. */
  readonly identityFile?: string | undefined;
  /** Without one, the identities of age plugins in that file are ignored. */
  readonly pluginUser?: PluginUser | undefined;
}

export interface PointOptions extends ArchiveOptions {
  readonly target: Target;
  /** Default: the only current timeline that has the target. */
  readonly timeline?: string | undefined;
}

/** `timelines` is oldest first. @throws ArchiveError for a bad URL, or one without a backup */
export function withArchive<T>(options: ArchiveOptions, work: (archive: Archive, timelines: readonly Summary[]) => Promise<T>): Promise<T> {
  return withBucket(options, async (archive) => {
    const timelines = await readSummaries(archive.bucket, archive.signal);
    if (timelines.length === 0) throw noBackupAt(options.url);
    return work(archive, timelines);
  });
}

export function noBackupAt(url: string): Error {
  return new ArchiveError(`there is no backup at ${url}: compare the URL with the members' --backup-url`);
}

/** The URL may be unused. @throws ArchiveError for a bad one */
export async function withBucket<T>(
  options: ArchiveOptions,
  work: (archive: Archive, conditional: ConditionalBucket) => Promise<T>,
): Promise<T> {
  const { url, identityFile, pluginUser, onProgress, onWarning } = options;
  const address = addressOf(url);
  const cipher =
    identityFile === undefined ? undefined : await (await import("../format/encryption.ts")).decryptWith(identityFile, pluginUser);
  const opened = await openBucket(address, "tool");
  const bucket = patientBucket(new TimedBucket(opened, url, systemClock()), systemClock(), onProgress);
  const abort = new AbortController();
  const { signal } = abort;
  try {
    return await work({ url, bucket, coding: { codec: threadedCodec, cipher }, signal, onProgress, onWarning }, opened);
  } finally {
    abort.abort();
    bucket.close();
  }
}

export function addressOf(url: string): BucketAddress {
  try {
    return parseBucketUrl(url);
  } catch (error) {
    throw new ArchiveError(messageOf(error), { cause: error });
  }
}

export function timelineFor(timelines: readonly Summary[], { target, timeline: name, onWarning }: PointOptions): Summary {
  const timeline = chooseTimeline(timelines, target, name);
  if (name === undefined && timelines.length > 1) {
    onWarning(`the backup has ${timelines.length} timelines, and this is ${timeline.name}: choose another one with --timeline`);
  }
  return timeline;
}
