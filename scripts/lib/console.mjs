/**
 * Builds the console from `src/console/ui`: one HTML page with inline styles, one script, and
 * chunks that load on demand. Each file also gets compressed copies. File names contain a content
 * hash, so browsers can cache everything except the page forever.
 */
import { createHash } from "node:crypto";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { basename, join } from "node:path";
import { brotliCompressSync, constants, gzipSync } from "node:zlib";
import { foldersOf, licenseTexts } from "./parts.mjs";

/** Size limits in gzipped bytes, for the first view and for the whole console. */
const FIRST_VIEW_MAX = 63_000;
const EVERYTHING_MAX = 151_000;
const BROWSERS = ["chrome123", "firefox128", "safari17.5"];
/** The directory of the files that browsers may cache. */
const ASSETS = "assets";

/**
 * Builds into `target`, and throws if the console exceeds its size limits. Returns the bundled
 * files.
 */
export function buildConsole(root, target) {
  const source = join(root, "src/console/ui");
  // Not a static import: this file is loaded before dependencies are installed.
  const { buildSync } = createRequire(import.meta.url)("esbuild");
  const { outputFiles, metafile } = buildSync({
    absWorkingDir: root,
    entryPoints: { console: join(source, "main.tsx"), style: join(source, "style/console.css") },
    outdir: target,
    entryNames: "[name]-[hash]",
    chunkNames: "part-[hash]",
    bundle: true,
    splitting: true,
    minify: true,
    format: "esm",
    platform: "browser",
    target: BROWSERS,
    tsconfig: join(source, "tsconfig.json"),
    legalComments: "none",
    logLevel: "warning",
    metafile: true,
    write: false,
  });
  const outputOf = (file) => Object.entries(metafile.outputs).find(([, { entryPoint }]) => entryPoint === `src/console/ui/${file}`)[0];
  const [script, style] = [outputOf("main.tsx"), outputOf("style/console.css")];
  const files = new Map(outputFiles.map(({ path, contents }) => [basename(path), contents]));
  const icon = readFileSync(join(source, "icon.svg"));
  const iconName = `icon-${createHash("sha256").update(icon).digest("hex").slice(0, 8)}.svg`;
  files.set(iconName, icon);
  const imported = [...importedBy(script, metafile.outputs)];
  const first = buildSync({
    absWorkingDir: root,
    entryPoints: [join(source, "first.ts")],
    bundle: true,
    minify: true,
    format: "iife",
    define: { PROGRAM: JSON.stringify(`./${ASSETS}/${basename(script)}`) },
    external: [`./${ASSETS}/*`],
    target: BROWSERS,
    tsconfig: join(source, "tsconfig.json"),
    write: false,
  }).outputFiles[0].text.trim();
  const css = new TextDecoder().decode(files.get(basename(style))).trim();
  files.delete(basename(style));
  const places = {
    '<style src="console.css"></style>': `<style>${css}</style>`,
    '<script src="first.js"></script>': `<script>${first}</script>`,
    '<link rel="modulepreload" href="parts">': imported
      .slice(1)
      .map((name) => `<link rel="modulepreload" href="${ASSETS}/${name}">`)
      .join(""),
    'href="icon.svg"': `href="${ASSETS}/${iconName}"`,
  };
  let page = readFileSync(join(source, "index.html"), "utf8");
  for (const [place, content] of Object.entries(places)) {
    if (!page.includes(place)) throw new Error(`the console's index.html has no ${place}`);
    page = page.replace(place, () => content);
  }
  mkdirSync(join(target, ASSETS), { recursive: true });

  let firstView = writePacked(join(target, "index.html"), Buffer.from(page));
  let everything = firstView;
  for (const [name, contents] of files) {
    const size = writePacked(join(target, ASSETS, name), contents);
    everything += size;
    if (name === iconName || imported.includes(name)) firstView += size;
  }
  writeFileSync(join(target, "licenses.txt"), licenseTexts(foldersOf(Object.keys(metafile.inputs))));
  if (firstView > FIRST_VIEW_MAX || everything > EVERYTHING_MAX) {
    throw new Error(
      `the console has outgrown its budget: ${firstView} of ${FIRST_VIEW_MAX} bytes for the first view, ${everything} of ${EVERYTHING_MAX} for everything`,
    );
  }
  return Object.keys(metafile.inputs);
}

/** Writes a file and its compressed copies. Returns its gzipped size. */
function writePacked(path, contents) {
  // A lower memory level makes shorter blocks, whose codes fit minified code better.
  const gzip = gzipSync(contents, { level: 9, memLevel: 7 });
  writeFileSync(path, contents);
  writeFileSync(`${path}.gz`, gzip);
  writeFileSync(`${path}.br`, brotliCompressSync(contents, { params: { [constants.BROTLI_PARAM_SIZE_HINT]: contents.length } }));
  return gzip.length;
}

/** The file names of a script and of its static imports. */
function importedBy(path, outputs, found = new Set()) {
  if (found.has(basename(path))) return found;
  found.add(basename(path));
  for (const { path: next, kind } of outputs[path].imports) if (kind === "import-statement") importedBy(next, outputs, found);
  return found;
}
