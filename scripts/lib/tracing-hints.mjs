/**
 * Lists for file tracers what a member loads by a computed name. Next.js and serverless platforms
 * deploy only the files that their static analysis finds.
 *
 * The list is a module that never runs, and the entry points refer to it in a function that is
 * never called. A bundler must not follow that reference, because it would fail on the native code.
 * Most bundlers ignore `createRequire`. Turbopack does not, but it matches the `module` condition of
 * `#tracing-hints` in package.json, and so gets an empty file.
 */
import { appendFileSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { extname, join, posix } from "node:path";

/** Each way to start a member passes through one of these. */
const STARTERS = ["embed/start.js", "testing/index.js"];
/** The build writes it later. A member reads it to find out that it is not inside a bundle. */
const LOG_CALLERS = "cli/log-callers.json";
const ARCHITECTURES = ["x64", "arm64"];
/** All of them, because an output is often built on another system than it runs on. */
const PLATFORMS = ["linux", "darwin", "win32"].flatMap((system) => ARCHITECTURES.map((arch) => `${system}-${arch}`));

/** `built` is the finished package, and `entries` are paths in it without an extension. */
export function writeTracingHints(built, entries) {
  const files = [LOG_CALLERS, ...consoleFiles(built)];
  const packages = packagesIn(readFileSync(join(built, "library.cjs"), "utf8"));
  const lines = [
    "// This file never runs. It shows file tracers what holdfast loads by a computed name.",
    'const { readFileSync } = require("node:fs");',
    'const { join } = require("node:path");',
    'import("./embed/thread/worker.js");',
    // A tracer accepts a missing package only inside `try`.
    ...packages.map((name) => `try { require("${name}"); } catch {}`),
    ...files.map((file) => `readFileSync(join(__dirname, "${file}"));`),
  ];
  writeFileSync(join(built, "tracing-hints.cjs"), `${lines.join("\n")}\n`);
  writeFileSync(join(built, "no-hints.cjs"), "");
  for (const file of STARTERS) refer(built, file, "#tracing-hints");
  // A tracer may ignore the `module-sync` condition, by which Node loads the ES module instead.
  for (const entry of entries) refer(built, `${entry}.cjs`, `./${posix.basename(entry)}.js`);
}

function consoleFiles(built) {
  const names = readdirSync(join(built, "console"), { recursive: true }).filter((name) => extname(name) !== "");
  return names.map((name) => `console/${name.replaceAll("\\", "/")}`).sort();
}

/** The arguments of the functions in `base/system/require.ts`, with their native code. */
function packagesIn(code) {
  const calls = [...code.matchAll(/\brequire(Package|Text|Addon)\(\s*"([^"]+)"/g)];
  const named = calls.flatMap(([, kind, name]) => [name, ...(kind === "Addon" ? prebuildsOf(name) : [])]);
  return [...new Set(named), ...ARCHITECTURES.flatMap(koffiFor)];
}

function prebuildsOf(name) {
  return PLATFORMS.map((platform) => `${name}/prebuilds/${platform}/${name}.node`);
}

/** koffi's own loader computes the names of its binaries too. */
function koffiFor(arch) {
  const name = `@koromix/koffi-linux-${arch}`;
  return [name, `${name}/linux_${arch}/koffi.node`, `${name}/musl_${arch}/koffi.node`];
}

function refer(built, file, target) {
  const [head, here] = file.endsWith(".cjs")
    ? ['const { createRequire } = require("node:module");', "__filename"]
    : ['import { createRequire } from "node:module";', "import.meta.url"];
  const code = `\n${head}\nfunction forFileTracers() {\n  const require = createRequire(${here});\n  require("${target}");\n}\n`;
  appendFileSync(join(built, file), code);
}
