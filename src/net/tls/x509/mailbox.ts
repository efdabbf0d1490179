/** Email addresses in certificates (RFC 5321 section 4.1.2), read as Go reads them. */
import { isHostName } from "./general-names.ts";

export interface Mailbox {
  /** Without quotes and escapes, so that two spellings of one address are equal. */
  readonly local: string;
  /** In lower case. */
  readonly domain: string;
}

const QUOTED = /^"((?:[^\0\t\n\r"\\]|\\[^\0\n\r])*)"@([^@]*)$/s;
const UNQUOTED = /^((?:[\w!#$%&'*+\-/=?^`{|}~.]|\\.)+)@([^@]*)$/s;

/** Undefined if `text`, which is ASCII, is malformed. */
export function mailboxOf(text: string): Mailbox | undefined {
  const isQuoted = text.startsWith('"');
  const [, written, domain = ""] = (isQuoted ? QUOTED : UNQUOTED).exec(text) ?? [];
  if (written === undefined || !isHostName(domain, false)) return undefined;
  const local = written.replace(/\\(.)/gs, "$1");
  return !isQuoted && local.split(".").includes("") ? undefined : { local, domain: domain.toLowerCase() };
}
