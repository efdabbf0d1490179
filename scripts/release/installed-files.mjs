/** The files that both the Debian package and the archive install, except configuration. */
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../lib/setup.mjs";
import { compressed } from "./tar.mjs";

export const VERSION = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8")).version;

/**
 * By path, for `tarOf`. `program`: bytes of the one file; the others: where programs, units, shared
 * files and zsh's completions go.
 */
export function installedFiles({ program, bin, lib, share, zsh }) {
  // Made from the tables of settings and commands, which are TypeScript.
  const made = execFileSync(process.execPath, [join(ROOT, "scripts/release/manual.ts"), VERSION], {
    cwd: ROOT,
    encoding: "utf8",
    maxBuffer: 1 << 26,
  });
  const files = {
    [`${bin}/holdfast`]: { bytes: program, mode: 0o755 },
    [`${bin}/holdfastctl`]: { link: "holdfast" },
    [`${bin}/holdfastutl`]: { link: "holdfast" },
    [`${lib}/systemd/system/holdfast.service`]: { text: readFileSync(join(ROOT, "deploy/systemd/holdfast.service"), "utf8") },
    [`${share}/doc/holdfast/copyright`]: { bytes: readFileSync(join(ROOT, "LICENSE")) },
  };
  for (const { name, manual, bash, zsh: zshText } of JSON.parse(made)) {
    files[`${share}/man/man1/${name}.1.gz`] = { bytes: compressed(Buffer.from(manual)) };
    files[`${share}/bash-completion/completions/${name}`] = { text: bash };
    files[`${zsh}/_${name}`] = { text: zshText };
  }
  return files;
}
