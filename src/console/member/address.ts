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
  /** An alternative view within the page. */
  readonly view?: string | undefined;
}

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
  const key = fields.get("key");
  const at = fields.get("at");
  const view = fields.get("view");
  return {
    page: PAGES.find((page) => page === name) ?? "keys",
    prefix: slash < 0 ? "" : decode(path.slice(slash + 1)),
    ...(key === undefined ? {} : { key: decode(key) }),
    ...(at === undefined || !/^\d{1,19}$/.test(at) ? {} : { at }),
    ...(view === undefined ? {} : { view: decode(view) }),
  };
}

export function addressOf({ page, prefix, key, at, view }: Route): string {
  const fields = [
    ...(key === undefined ? [] : [`key=${encode(key)}`]),
    ...(view === undefined ? [] : [`view=${encode(view)}`]),
    ...(at === undefined ? [] : [`at=${at}`]),
  ];
  return `#/${page}/${encode(prefix)}${fields.length === 0 ? "" : `?${fields.join("&")}`}`;
}
