/**
 * Rejects a backup that symbolic links place inside the data directory. The configuration compares
 * only the names, because it is resolved synchronously, and the backup's mount may hang.
 */
import { readlink, realpath } from "node:fs/promises";
import { basename, dirname, join, resolve } from "node:path";
import { settlesWithin } from "../../base/async/waiting.ts";
import { backupInsideProblem } from "../../config/backup-settings.ts";
import { ConfigError } from "../../config/index.ts";
import type { EmbedContext } from "./context.ts";

/** After this time the member starts unchecked, because a failing backup must not keep it down. */
const TIMEOUT_MS = 2000;
const LINKS_MAX = 40;

/** @throws ConfigError */
export async function checkBackupLocation({ config: { backup, server }, clock }: EmbedContext): Promise<void> {
  if (backup?.address.kind !== "file" || server.inMemory) return;
  const paths = Promise.all([realPathOf(backup.address.directory), realPathOf(server.dataDirectory)]);
  const message = (await settlesWithin(clock, TIMEOUT_MS, paths)) ? backupInsideProblem(...(await paths)) : undefined;
  if (message !== undefined) throw new ConfigError([{ setting: "backup-url", message }]);
}

/** Like `realpath`, but the path, or the target of a link in it, need not exist yet. */
async function realPathOf(path: string, links = 0): Promise<string> {
  const real = await realpath(path).catch((error: NodeJS.ErrnoException) => (error.code === "ENOENT" ? undefined : path));
  if (real !== undefined || dirname(path) === path) return real ?? path;
  const parent = await realPathOf(dirname(path), links);
  const target = await readlink(path).catch(() => undefined);
  return target === undefined || links >= LINKS_MAX ? join(parent, basename(path)) : realPathOf(resolve(parent, target), links + 1);
}
