/** Continuous backup, as a member runs it. The restore commands use `tools/`. */
import { threadedCodec } from "../backend/segments/codec.ts";
import { memoryBytes } from "../base/system/memory.ts";
import type { BackupConfig } from "../config/backup-settings.ts";
import type { ServerOptions } from "../server/index.ts";
import { openBucket } from "./bucket/open-bucket.ts";
import { TimedBucket } from "./bucket/timed-bucket.ts";
import { DEFAULT_LIMITS } from "./upload/context.ts";
import { Uploader } from "./upload/uploader.ts";

/**
 * Prepares the backup of one server instance. It sends no request, so a member starts while its
 * bucket is down. @throws ArchiveError for an invalid recipient
 */
export async function prepareBackup(config: BackupConfig): Promise<ServerOptions["createBackup"]> {
  const { address, recipients } = config;
  const cipher = recipients.length === 0 ? undefined : (await import("./format/encryption.ts")).encryptTo(recipients);
  const opened = await openBucket(address, "member");
  const limits = { ...DEFAULT_LIMITS, journalBytes: Math.min(DEFAULT_LIMITS.journalBytes, memoryBytes() / 16) };
  return (member) => {
    const bucket = new TimedBucket(opened, address.url, member.deps.clock);
    return new Uploader({ member, config, limits, bucket, coding: { codec: threadedCodec, cipher } });
  };
}
