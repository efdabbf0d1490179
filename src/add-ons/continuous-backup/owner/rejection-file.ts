/**
 * The file `member/backup-rejection` records that the store has read another store's claim. A start
 * that cannot reach the bucket relies on it. It applies only to the same URL and history identity,
 * so a restored or rejoined store in the same directory is not affected.
 */
import { utf8Bytes, utf8Text } from "../../../base/bytes/bytes.ts";
import { memberDirectory } from "../../../server/config/directories.ts";
import { readSnapshotFile, WalCorruptError, writeSnapshotFile } from "../../../storage/wal/index.ts";
import { messageOf } from "../errors.ts";
import type { UploadContext } from "../upload/context.ts";
import { historyIdentityDigest } from "../upload/evidence.ts";

const NAME = "backup-rejection";

interface Rejection {
  readonly url: string;
  readonly history: string;
  /** The names of the owner's timelines. */
  readonly owners: readonly string[];
}

type Context = Pick<UploadContext, "member" | "config">;

/** The owner's timelines, if this store was rejected. A damaged file is a rejection too. */
export async function readRejection({ member, config }: Context): Promise<readonly string[] | undefined> {
  if (member.config.inMemory) return undefined;
  try {
    const bytes = await readSnapshotFile(member.deps.disk, memberDirectory(member.config), NAME);
    if (bytes === undefined) return undefined;
    const { url, history, owners }: Rejection = JSON.parse(utf8Text(bytes));
    return url === config.address.url && history === historyIdentityDigest(member) ? owners : undefined;
  } catch (error) {
    member.deps.logger.warn({ error: messageOf(error) }, `cannot read the file ${NAME}`);
    return error instanceof WalCorruptError ? [] : undefined;
  }
}

/** Without `owners`, it removes the file. False after a failure, such as a full disk. */
export async function writeRejection({ member, config }: Context, owners: readonly string[] | undefined): Promise<boolean> {
  if (member.config.inMemory) return true;
  const { disk, logger } = member.deps;
  const directory = memberDirectory(member.config);
  try {
    if (owners !== undefined) {
      const rejection: Rejection = { url: config.address.url, history: historyIdentityDigest(member), owners };
      await writeSnapshotFile(disk, directory, NAME, utf8Bytes(JSON.stringify(rejection)));
    } else if (await disk.exists(`${directory}/${NAME}`)) {
      await disk.remove(`${directory}/${NAME}`);
      await disk.syncDirectory(directory);
    }
    return true;
  } catch (error) {
    logger.warn({ error: messageOf(error) }, `cannot update the file ${NAME}`);
    return false;
  }
}
