/**
 * Paths in the form that `Disk` takes, with `/` as the separator. Windows accepts that form too, so
 * only the places where a user's path enters need to convert it.
 */
import { dirname, resolve, sep } from "node:path";

/** Like `path.resolve`, but the separator is always `/`: `C:/data/member` on Windows. */
export function absolutePath(...parts: readonly string[]): string {
  return resolve(...parts).replaceAll(sep, "/");
}

/** A root, such as `/`, `C:/` or `//server/share/`, is its own parent. So is `.`. */
export function parentOf(path: string): string {
  return dirname(path);
}
