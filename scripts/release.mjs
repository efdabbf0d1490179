/**
 * `npm run release` builds the release files in `release/` and tests them. The build is
 * reproducible on the same system. Arguments select files of `test/packaging/` by name.
 */
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { copyFileSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { endLike, runNode } from "./lib/child.mjs";
import { prepare, ROOT } from "./lib/setup.mjs";

prepare();
const { makeArchive } = await import("./release/archive.mjs");
const { makeChart } = await import("./release/chart.mjs");
const { makeDebianPackage } = await import("./release/debian.mjs");
const { makeExecutable } = await import("./release/executable.mjs");
const { CERTIFICATES, librariesOf, makeImage } = await import("./release/image.mjs");
const { licenseTexts, spdxOf } = await import("./lib/parts.mjs");

const FOLDER = join(ROOT, "release");
const { version } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8"));
const commit = execFileSync("git", ["rev-parse", "--short=9", "HEAD"], { cwd: ROOT, encoding: "utf8" }).trim();
const release = { version, commit };

rmSync(FOLDER, { recursive: true, force: true });
mkdirSync(FOLDER, { recursive: true });
const place = (name) => join(FOLDER, name);

const folders = [];
for (const arch of ["x64", "arm64"]) {
  const output = place(`holdfast-linux-${arch}`);
  folders.push(...(await makeExecutable({ arch, release, output })));
  for (const make of [makeDebianPackage, makeArchive]) await make({ executable: output, machine: arch, directory: FOLDER });
}

const executable = place(`holdfast-linux-${process.arch}`);
const licenses = licenseTexts(folders);
writeFileSync(place("licenses.txt"), licenses);
await makeImage({ executable, version, licenses, output: place(`holdfast-${version}-oci.tar`) });
writeFileSync(place(`holdfast-${version}.spdx.json`), spdxOf({ release, folders, libraries: [...librariesOf(executable), CERTIFICATES] }));
await makeChart(place(`holdfast-chart-${version}.tgz`));
copyFileSync(join(ROOT, "deploy/kubeadm/etcd+strategic.yaml"), place("etcd+strategic.yaml"));

const sums = readdirSync(FOLDER)
  .sort()
  .map(
    (name) =>
      `${createHash("sha256")
        .update(readFileSync(place(name)))
        .digest("hex")}  ${name}\n`,
  );
writeFileSync(place("SHA256SUMS"), sums.join(""));

process.env.HOLDFAST_RELEASE = "1";
const selected = process.argv.length > 2 ? process.argv.slice(2) : [""];
endLike(await runNode([join(ROOT, "scripts/test.mjs"), ...selected.map((name) => `test/packaging/${name}`)]));
