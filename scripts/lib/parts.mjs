/**
 * Writes SPDX bills of materials and license texts, for the third-party code in the Node package,
 * the executable and the image.
 */
import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync, realpathSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

/** The timestamp of all release files, in seconds: 1 January 2020. It makes them reproducible. */
export const TIME = 1_577_836_800;

const ROOT = fileURLToPath(new URL("../..", import.meta.url));

/** Debian states these licenses only in prose, so their SPDX names are listed here. */
const LIBRARY_LICENSES = {
  libc6: "LGPL-2.1-or-later",
  "libstdc++6": "GPL-3.0-or-later WITH GCC-exception-3.1",
  "libgcc-s1": "GPL-3.0-or-later WITH GCC-exception-3.1",
  libatomic1: "GPL-3.0-or-later WITH GCC-exception-3.1",
  "ca-certificates": "MPL-2.0",
};

/** Returns the package folders in `node_modules` that contain the bundler's input files. */
export function foldersOf(inputs) {
  return [...new Set(inputs.flatMap((file) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(file) ?? []))]
    .sort()
    .map((folder) => join(ROOT, folder));
}

/** `folders` are npm packages, and `libraries` are the paths of the system files in the image. */
export function spdxOf({ release: { version, commit }, folders, libraries }) {
  const own = { name: "holdfast", version, license: "Apache-2.0", from: "npm" };
  const parts = [own, ...folders.map(npmPart), ...debianParts(libraries)];
  const unique = [...new Map(parts.map((part) => [`${part.from}-${part.name}-${part.version}`, part])).entries()].sort(([a], [b]) =>
    a < b ? -1 : 1,
  );
  const idOf = (key) => `SPDXRef-${key.replace(/[^\w.-]+/g, "-")}`;
  const root = idOf(`npm-${own.name}-${version}`);
  const document = {
    spdxVersion: "SPDX-2.3",
    dataLicense: "CC0-1.0",
    SPDXID: "SPDXRef-DOCUMENT",
    name: `holdfast-${version}`,
    documentNamespace: `urn:holdfast:${version}:${commit}`,
    creationInfo: { created: new Date(TIME * 1000).toISOString().replace(".000", ""), creators: ["Tool: holdfast-release"] },
    packages: unique.map(([key, { name, version: versionInfo, license, from }]) => ({
      SPDXID: idOf(key),
      name,
      versionInfo,
      downloadLocation: "NOASSERTION",
      filesAnalyzed: false,
      licenseConcluded: "NOASSERTION",
      licenseDeclared: license,
      copyrightText: "NOASSERTION",
      // The name holdfast on npm is another project.
      externalRefs: from === "system" || name === own.name ? [] : [packageUrl(from, name, versionInfo)],
    })),
    relationships: [
      { spdxElementId: "SPDXRef-DOCUMENT", relationshipType: "DESCRIBES", relatedSpdxElement: root },
      ...unique
        .map(([key]) => idOf(key))
        .filter((id) => id !== root)
        .map((id) => ({ spdxElementId: root, relationshipType: "CONTAINS", relatedSpdxElement: id })),
    ],
  };
  return `${JSON.stringify(document, undefined, 2)}\n`;
}

/** Vulnerability scanners identify a package by this reference. */
function packageUrl(from, name, version) {
  const path = name.split("/").map(encodeURIComponent).join("/");
  const referenceLocator = `pkg:${from === "npm" ? "npm" : "deb/debian"}/${path}@${encodeURIComponent(version)}`;
  return { referenceCategory: "PACKAGE-MANAGER", referenceType: "purl", referenceLocator };
}

/** Joins holdfast's license and those of the packages, which must ship with their code. */
export function licenseTexts(folders) {
  const texts = folders.map((folder) => {
    const { name, version, license } = npmPart(folder);
    const file = readdirSync(folder).find((entry) => /^licen[cs]e/i.test(entry));
    return `${name} ${version} (${license})\n\n${file === undefined ? "" : readFileSync(join(folder, file), "utf8").trim()}\n`;
  });
  return [readFileSync(join(ROOT, "LICENSE"), "utf8"), ...texts.sort()].join(`\n${"-".repeat(80)}\n\n`);
}

function npmPart(folder) {
  const { name, version, license } = JSON.parse(readFileSync(join(folder, "package.json"), "utf8"));
  return { name, version, license: license ?? "NOASSERTION", from: "npm" };
}

/** Looks up each library's Debian package. A library without one is listed by its file name. */
function debianParts(libraries) {
  return libraries.map((path) => {
    for (const candidate of [path, realpathSync(path)]) {
      try {
        const name = execFileSync("dpkg", ["-S", candidate], { encoding: "utf8", stdio: ["ignore", "pipe", "ignore"] }).split(/[:,]/)[0];
        const version = execFileSync("dpkg-query", ["-W", name], { encoding: "utf8" }).trim().split("\t")[1];
        return { name, version, license: LIBRARY_LICENSES[name] ?? "NOASSERTION", from: "debian" };
      } catch {
        // dpkg is missing, or no package owns this path.
      }
    }
    return { name: path.slice(path.lastIndexOf("/") + 1), version: "NOASSERTION", license: "NOASSERTION", from: "system" };
  });
}
