/** Builds the `holdfastctl` command that is equivalent to each console action. */
import { type ByteText, fromText, isRangeOfPrefix, shown, toText } from "../bytes/byte-text.ts";
import { about } from "../member/about.ts";
import { thisMember } from "../member/health.ts";

/** A placeholder for the user to replace. */
const NO_URL = "CLIENT_URL";
const PLAIN = /^[\w./:@%+=,-]+$/;

/** Quotes for a POSIX shell. Unprintable bytes are produced with `printf`. */
function quote(bytes: ByteText): string {
  const text = toText(bytes);
  if (text !== undefined && !/[^\P{C}\n\t]/u.test(text)) return PLAIN.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`;
  const octal = bytes.replace(/[^\w./:-]/g, (byte) => `\\${byte.charCodeAt(0).toString(8).padStart(3, "0")}`);
  return `"$(printf '${octal}')"`;
}

/**
 * The address for etcd clients. Under a path prefix, the page's own address belongs to a proxy or
 * an application. Undefined if the member's client URL is then unknown.
 */
export function clientUrl(): string | undefined {
  if (about.value?.withoutClientUrl !== undefined) return undefined;
  return location.pathname === "/console/" ? location.origin : thisMember.value?.clientUrls[0];
}

function tool(...words: readonly string[]): string {
  const local = about.value?.withoutClientUrl;
  if (local !== undefined) return ["holdfastctl", `--data-dir=${quote(fromText(local.dataDir ?? "DATA_DIR"))}`, ...words].join(" ");
  const url = clientUrl()?.replace(/^http:\/\//, "") ?? NO_URL;
  const isDefault = /^(localhost|127\.0\.0\.1|\[::1\]):2379$/.test(url);
  return ["holdfastctl", ...(isDefault ? [] : [`--endpoints=${quote(fromText(url))}`]), ...words].join(" ");
}

export const commands = {
  get: (key: ByteText, at?: string) => tool("get", quote(key), ...(at === undefined ? [] : [`--rev=${at}`])),
  list: (prefix: ByteText, at?: string) =>
    tool("get", "--keys-only", prefix === "" ? "--from-key ''" : `--prefix ${quote(prefix)}`, ...(at === undefined ? [] : [`--rev=${at}`])),
  put: (key: ByteText, value: ByteText) => tool("put", quote(key), value.length > 200 ? "< value" : quote(value)),
  delete: (key: ByteText) => tool("del", quote(key)),
  deletePrefix: (prefix: ByteText) => tool("del", "--prefix", quote(prefix)),
  watch: (prefix: ByteText) => tool("watch", "--prefix", prefix === "" ? "''" : quote(prefix)),
  curl: (path: string, json: string) => `curl ${quote(fromText(`${clientUrl() ?? NO_URL}/v3/${path}`))} -d ${quote(json)}`,
  any: (...words: string[]) => tool(...words),
  /** Quotes every word. Use this for user and role names. */
  named: (...words: string[]) => tool(...words.map((word) => quote(fromText(word)))),
  revokePermission: (role: string, from: ByteText, end: ByteText) => {
    const to = end === "" ? [] : isRangeOfPrefix(from, end) ? ["--prefix"] : end === "\0" ? ["--from-key"] : [quote(end)];
    return tool("role", "revoke-permission", quote(fromText(role)), quote(from), ...to);
  },
} as const;

/** Formats a key as a shortened plain string, for titles where markup is not possible. */
export function inWords(bytes: ByteText, longest = 60): string {
  const text = shown(bytes);
  return text.length <= longest ? text : `${text.slice(0, longest / 2 - 1)}…${text.slice(-longest / 2)}`;
}
