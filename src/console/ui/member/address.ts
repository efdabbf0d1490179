/**
 * The console's URL format. All state is in the fragment, so every view can be bookmarked and no
 * key appears in server or proxy logs.
 */
import type { ByteText } from "../bytes/byte-text.ts";

export const PAGES = ["keys", "changes", "locks", "jobs", "cluster", "storage", "access"] as const;
export type PageName = (typeof PAGES)[number];

export interface Route {
  readonly page: PageName;
  /** The key prefix that the page shows. */
  readonly prefix: ByteText;
  /** The open key. */
  readonly key?: ByteText | undefined;
  /** The selected revision; undefined for the current one. */
  readonly at?: string | undefined;
  /** An alternative view within the page. On the Jobs page, the name of a queue. */
  readonly view?: string | undefined;
  /** The state whose jobs a queue's page lists. */
  readonly tab?: string | undefined;
  /** The text that is searched for in a queue. */
  readonly find?: ByteText | undefined;
  /** The ID of the open job. */
  readonly job?: ByteText | undefined;
  /** The compared revisions, as `FROM-TO`. */
  readonly span?: string | undefined;
}

const TEXT_FIELDS = ["key", "view", "tab", "find", "job", "span"] as const;

/** Percent-encodes bytes for a URL. Slashes are kept for readability. */
function encode(bytes: ByteText): string {
  return bytes.replace(/[^\w\-.~/:@,]/g, (byte) => `%${byte.charCodeAt(0).toString(16).padStart(2, "0")}`);
}

function decode(text: string): ByteText {
  return text.replace(/%([0-9a-f]{2})/gi, (_, code: string) => String.fromCharCode(Number.parseInt(code, 16)));
}

export function readAddress(fragment: string): Route {
  const [path = "", query = ""] = fragment.replace(/^#?\/?/, "").split("?");
  const slash = path.indexOf("/");
  const name = slash < 0 ? path : path.slice(0, slash);
  const fields = new Map(query.split("&").map((field) => field.split("=", 2) as [string, string | undefined]));
  const at = fields.get("at");
  const named = TEXT_FIELDS.filter((field) => fields.get(field) !== undefined);
  return {
    page: PAGES.find((page) => page === name) ?? "keys",
    prefix: slash < 0 ? "" : decode(path.slice(slash + 1)),
    ...Object.fromEntries(named.map((field) => [field, decode(fields.get(field) ?? "")])),
    ...(at === undefined || !/^\d{1,19}$/.test(at) ? {} : { at }),
  };
}

export function addressOf({ page, prefix, at, ...rest }: Route): string {
  const fields = [
    ...TEXT_FIELDS.flatMap((field) => (rest[field] === undefined ? [] : [`${field}=${encode(rest[field])}`])),
    ...(at === undefined ? [] : [`at=${at}`]),
  ];
  return `#/${page}/${encode(prefix)}${fields.length === 0 ? "" : `?${fields.join("&")}`}`;
}
