/** Writes reproducible tar archives: sorted names, numeric owners and a fixed timestamp. */
import { gzipSync } from "node:zlib";
import { packTar } from "modern-tar";
import { TIME } from "../lib/parts.mjs";

/**
 * `files`: by path without a leading slash, `{ bytes | text, mode, owner }` or `{ link }`.
 * Directories are made for them; a path that ends with a slash is one, too.
 * @returns {Promise<Buffer>}
 */
export async function tarOf(files, { prefix = "" } = {}) {
  const directories = new Set();
  for (const path of Object.keys(files)) {
    const parts = path.split("/");
    for (let depth = 1; depth < parts.length; depth += 1) directories.add(`${parts.slice(0, depth).join("/")}/`);
  }
  const all = { ...Object.fromEntries([...directories].map((path) => [path, { mode: 0o755 }])), ...files };
  const entries = Object.keys(all)
    .sort()
    .map((path) => {
      const { bytes, text, mode = 0o644, link, owner = 0 } = all[path];
      const body = bytes ?? Buffer.from(text ?? "");
      const kind =
        link === undefined ? { type: path.endsWith("/") ? "directory" : "file", mode } : { type: "symlink", linkname: link, mode: 0o777 };
      const names = owner === 0 ? { uname: "root", gname: "root" } : {};
      return {
        header: { name: prefix + path, size: body.length, mtime: new Date(TIME * 1000), uid: owner, gid: owner, ...kind, ...names },
        body,
      };
    });
  return Buffer.from(await packTar(entries));
}

/** The same again from the same: no name and no time in its head. */
export function compressed(bytes) {
  return gzipSync(bytes, { level: 6 });
}
