/**
 * Builds the Debian package, an `ar` archive of two tar files. It uses no Debian tools, and the
 * result is reproducible.
 */
import { createHash } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { TIME } from "../lib/parts.mjs";
import { ROOT } from "../lib/setup.mjs";
import { installedFiles, VERSION } from "./installed-files.mjs";
import { compressed, tarOf } from "./tar.mjs";

const MACHINES = { x64: "amd64", arm64: "arm64" };

/** By the name under which a program asks for a library. */
const LIBRARIES = { "libstdc++.so.6": "libstdc++6 (>= 8)", "libgcc_s.so.1": "libgcc-s1 | libgcc1", "libatomic.so.1": "libatomic1" };

/**
 * Writes `holdfast_VERSION_MACHINE.deb` into `directory`, and returns its path. `executable`: path
 * of the one file; `machine`: "x64" or "arm64".
 * @param {{ executable: string, machine: "x64" | "arm64", directory: string, version?: string }}
 * options
 */
export async function makeDebianPackage({ executable, machine, directory, version = VERSION }) {
  const program = readFileSync(executable);
  const files = installedFiles({ program, bin: "usr/bin", lib: "usr/lib", share: "usr/share", zsh: "usr/share/zsh/vendor-completions" });
  files["etc/default/holdfast"] = { bytes: readFileSync(join(ROOT, "deploy/systemd/default")), mode: 0o600 };
  const architecture = MACHINES[machine];
  const depends = Object.entries(LIBRARIES).flatMap(([name, dependency]) => (program.includes(`\0${name}\0`) ? [dependency] : []));
  const bodies = Object.entries(files).filter(([, { link }]) => link === undefined);
  const kilobytes = bodies.reduce((sum, [, { bytes, text = "" }]) => sum + Math.ceil((bytes?.length ?? text.length) / 1024), 0);
  const control = [
    "Package: holdfast",
    `Version: ${version}`,
    `Architecture: ${architecture}`,
    "Maintainer: holdfast <holdfast@localhost>",
    `Installed-Size: ${kilobytes}`,
    `Depends: ${["adduser", "debconf (>= 0.5) | debconf-2.0", "libc6 (>= 2.28)", ...depends].join(", ")}`,
    "Section: database",
    "Priority: optional",
    "Description: key-value store with the API, the flags and the tools of etcd",
    " A consistent store for the configuration of distributed systems, replicated by",
    " Raft, with watches, leases and transactions. Clients of etcd v3 work as they are.",
    "",
  ].join("\n");
  const sums = bodies
    .map(
      ([path, { bytes, text = "" }]) =>
        `${createHash("md5")
          .update(bytes ?? text)
          .digest("hex")}  ${path}\n`,
    )
    .sort((a, b) => (a.slice(34) < b.slice(34) ? -1 : 1));
  const script = (name) => ({ bytes: readFileSync(join(ROOT, "deploy/debian", name)), mode: 0o755 });
  const about = {
    control: { text: control },
    conffiles: { text: "/etc/default/holdfast\n" },
    md5sums: { text: sums.join("") },
    templates: { bytes: readFileSync(join(ROOT, "deploy/debian/templates")) },
    ...{ postinst: script("postinst"), prerm: script("prerm"), postrm: script("postrm") },
  };
  const path = join(directory, `holdfast_${version}_${architecture}.deb`);
  const member = (name, bytes) => {
    const head = `${name.padEnd(16)}${String(TIME).padEnd(12)}${"0".padEnd(6)}${"0".padEnd(6)}${"100644".padEnd(8)}${String(bytes.length).padEnd(10)}\`\n`;
    return Buffer.concat([Buffer.from(head), bytes, Buffer.from(bytes.length % 2 === 1 ? "\n" : "")]);
  };
  writeFileSync(
    path,
    Buffer.concat([
      Buffer.from("!<arch>\n"),
      member("debian-binary", Buffer.from("2.0\n")),
      member("control.tar.gz", compressed(await tarOf(about, { prefix: "./" }))),
      member("data.tar.gz", compressed(await tarOf(files, { prefix: "./" }))),
    ]),
  );
  return path;
}
