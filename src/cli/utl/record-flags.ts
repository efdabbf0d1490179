/** What the commands that change the cluster record have in common. */
import { stat } from "node:fs/promises";
import { dirname } from "node:path";
import { fileURLToPath } from "node:url";
import type { RecordOptions } from "../../add-ons/recovery/tools/open-record.ts";
import { archiveOptions } from "../backup-flags.ts";
import type { FlagSpec } from "../cobra/flags.ts";
import type { Call } from "./context.ts";

export const RECORD_URL_FLAG: FlagSpec = { name: "record-url", kind: "string", help: "The members' --backup-record-url, if they have one" };

/** The URL is the command's argument. */
export async function recordOptions(call: Call): Promise<RecordOptions> {
  const [url, recordUrl] = [call.args[0] as string, call.flags.string("record-url") || undefined];
  const place = URL.parse(recordUrl ?? url);
  if (place?.protocol === "file:" && place.host === "") await becomeOwnerOf(fileURLToPath(place));
  return { ...archiveOptions(call, url, ""), recordUrl };
}

/** Under sudo, the members could not read what the command writes. A new directory follows its parent. */
export async function becomeOwnerOf(directory: string): Promise<void> {
  if (process.getuid?.() !== 0) return;
  const owner = await stat(directory).catch(() => stat(dirname(directory)).catch(() => undefined));
  if (owner === undefined || owner.uid === 0) return;
  process.setgid?.(owner.gid);
  process.setuid?.(owner.uid);
}
