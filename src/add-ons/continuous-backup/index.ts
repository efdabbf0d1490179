/** Continuous backup, as a member runs it. The restore commands use `tools/`. */

import { Readable } from "node:stream";
import type { BackupConfig } from "../../config/backup-settings.ts";
import type { AddOns } from "../../server/index.ts";
import { threadedCodec } from "../../storage/backend/segments/codec.ts";
import type { ConditionalBucket } from "./bucket/bucket.ts";
import { openBucket } from "./bucket/open-bucket.ts";
import { TimedBucket } from "./bucket/timed-bucket.ts";
import { messageOf } from "./errors.ts";
import type { Cipher } from "./format/object.ts";
import { DEFAULT_LIMITS, type UploadContext, type UploadOwner } from "./upload/context.ts";
import { Uploader } from "./upload/uploader.ts";

const HARDWARE_KEY = /^age1tag(pq)?1[^1]+$/;

export interface PreparedBackup {
  readonly config: BackupConfig;
  readonly bucket: ConditionalBucket;
  /** Why an automatic restore could not decrypt the backup. */
  readonly keyProblem: string | undefined;
  /** The owner decides whether the member may serve and upload. */
  backupWith(createOwner: (context: UploadContext, endStreams: () => void) => UploadOwner): AddOns["createBackup"];
}

/**
 * Prepares the backup of one server instance. It sends no request, so a member starts while its
 * bucket is down. @throws ArchiveError for an invalid recipient
 */
export async function prepareBackup(config: BackupConfig, memoryBytes: number, restoresItself: boolean): Promise<PreparedBackup> {
  const { address, recipients } = config;
  const cipher = recipients.length === 0 ? undefined : (await import("./format/encryption.ts")).encryptTo(recipients);
  const keyProblem = cipher !== undefined && restoresItself ? await tryKey(cipher, config.identityFile) : undefined;
  const opened = await openBucket(address, "member");
  const limits = { ...DEFAULT_LIMITS, journalBytes: Math.min(DEFAULT_LIMITS.journalBytes, memoryBytes / 16) };
  return {
    ...{ config, keyProblem, bucket: opened },
    backupWith: (createOwner) => (member, endStreams) => {
      if (keyProblem !== undefined) {
        member.deps.logger.warn({ reason: keyProblem }, "an automatic restore would fail");
        member.observer.onWarning?.("HOLDFAST_BACKUP_FAILING", `an automatic restore would fail: ${keyProblem}`);
      }
      if (cipher !== undefined && recipients.every((recipient) => HARDWARE_KEY.test(recipient))) {
        const advice = "a restore needs the device and its age plugin for each object; add a key from `holdfastutl backup keygen`";
        member.deps.logger.warn({ advice }, "--backup-recipient has only hardware keys");
      }
      const bucket = new TimedBucket(opened, address.url, member.deps.clock);
      return new Uploader({ member, config, limits, bucket, coding: { codec: threadedCodec, cipher } }, (context) =>
        createOwner(context, endStreams),
      );
    },
  };
}

/** Returns why the identity does not decrypt. A disaster is too late to learn that. */
async function tryKey(encrypt: Cipher, identityFile: string | undefined): Promise<string | undefined> {
  if (identityFile === undefined) return "--backup-identity-file is not set";
  try {
    const decrypt = await (await import("./format/encryption.ts")).decryptWith(identityFile);
    for await (const _ of decrypt(encrypt(Readable.from([Uint8Array.of(0)]))));
    return undefined;
  } catch (error) {
    return messageOf(error);
  }
}
