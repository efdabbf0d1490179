/** Rewrites advice, which is written for the command line, to fit the member that serves the page. */
import { hasClientUrl } from "../member/about.ts";
import { commands } from "../parts/commands.ts";

/** A command extends to the end of its clause, so that its own flags stay. */
const COMMAND_OR_FLAG = /holdfastctl( (?:(?![.,] |[()]).)*)|--([a-z][a-z-]+)/g;

/** Only an app runs a member without a client URL, and an app sets options instead of flags. */
export function fitted(advice: string): string {
  return advice.replace(COMMAND_OR_FLAG, (whole, words: string | undefined, flag: string) => {
    if (words !== undefined) return commands.any() + words;
    return hasClientUrl.value ? whole : `the option ${flag.replace(/-(.)/g, (_, letter: string) => letter.toUpperCase())}`;
  });
}
