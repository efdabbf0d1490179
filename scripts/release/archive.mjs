/** Builds the tar archive for systems without Debian packages. It unpacks into /usr/local. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../lib/setup.mjs";
import { installedFiles, VERSION } from "./installed-files.mjs";
import { compressed, tarOf } from "./tar.mjs";

/**
 * Writes `holdfast-VERSION-linux-MACHINE.tar.gz` into `directory`, and returns its path.
 * @param {{ executable: string, machine: "x64" | "arm64", directory: string, version?: string }}
 * options
 */
export async function makeArchive({ executable, machine, directory, version = VERSION }) {
  const program = readFileSync(executable);
  const files = installedFiles({ program, bin: "bin", lib: "lib", share: "share", zsh: "share/zsh/site-functions" });
  const unit = files["lib/systemd/system/holdfast.service"];
  unit.text = unit.text.replace("ExecStart=/usr/bin/", "ExecStart=/usr/local/bin/");
  files["lib/sysusers.d/holdfast.conf"] = { bytes: readFileSync(join(ROOT, "deploy/systemd/sysusers.conf")) };
  files["share/doc/holdfast/default"] = { bytes: readFileSync(join(ROOT, "deploy/systemd/default")) };
  const name = `holdfast-${version}-linux-${machine}`;
  const path = join(directory, `${name}.tar.gz`);
  writeFileSync(path, compressed(await tarOf(files, { prefix: `${name}/` })));
  return path;
}
