/** Rewrites a message about flags for a program, which knows the settings in camelCase. */
import { isSettingName, keyOf } from "./settings.ts";

/** A command keeps its flags. It ends with its quotes, its clause or its sentence. */
const COMMAND = /`[^`]*`|\b(?:holdfastctl|holdfastutl|etcdctl|etcdutl|[Ee]tcd(?:'s| 3\.\d with| ran with)?(?= --)) .*?(?=[;"\n]|[.,] |$)/;
/** The choices that messages recommend follow their flag. */
const FLAG = /(?<![\w/-])--([a-z][a-z0-9-]*[a-z0-9])(?: (existing|read-only)\b|(?<=--console|--backup-url) (on|off|none)\b)?/;
const EITHER = new RegExp(`${COMMAND.source}|${FLAG.source}`, "g");

/** `set --wal-dir` becomes `set walDir`. */
export function withOptionNames(message: string): string {
  return message.replace(EITHER, (whole, flag: string | undefined, choice?: string, mode?: string) => {
    if (flag === undefined || !isSettingName(flag)) return whole;
    const value = choice ?? mode;
    return value === undefined ? keyOf(flag) : `${keyOf(flag)}: "${value}"`;
  });
}
