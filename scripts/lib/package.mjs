/**
 * Turns the compiler's output into the package.
 *
 * It bundles the member and the commands, because they start much more slowly from separate files.
 * `src/base/system/source-stack.ts` applies their source maps to errors. fastify, the AWS SDK and
 * age are loaded on first use. `tracing-hints.mjs` shows file tracers what is loaded by a computed
 * name. `declarations.mjs` publishes only the types that the entry points reach, without those that
 * are tagged as internal.
 */
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join, normalize, posix } from "node:path";
import { buildBrowserClient } from "./browser-client.mjs";
import { buildCommonJs } from "./commonjs.mjs";
import { buildConsole } from "./console.mjs";
import { publishDeclarations } from "./declarations.mjs";
import { foldersOf, licenseTexts, spdxOf } from "./parts.mjs";
import { writeSettingTexts } from "./setting-texts.mjs";
import { writeTracingHints } from "./tracing-hints.mjs";

const AWS_SDK = "add-ons/continuous-backup/bucket/aws-sdk.js";
/** These import the member's code statically. */
const MEMBER_ENTRIES = ["testing/index.js", "embed/thread/worker.js", "cli/etcd.js"];
/** Dependencies stay in `node_modules`. Function names stay, for stack traces. */
const OWN_CODE = { packages: "external", sourcemap: true, minifyWhitespace: true, minifySyntax: true, lineLimit: 200 };

/** `built` is the compiler's output directory. */
export function buildPackage(root, built) {
  // Not a static import: this file is loaded before dependencies are installed.
  const { buildSync } = createRequire(import.meta.url)("esbuild");
  const { version, exports, dependencies } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
  const entries = Object.values(exports).flatMap((one) => one.default?.slice("./dist/".length, -".js".length) ?? []);
  const settings = { absWorkingDir: root, bundle: true, platform: "node", target: "node26", logLevel: "warning", sourcesContent: false };
  const inputs = [];
  const bundle = (options) => inputs.push(...Object.keys(buildSync({ ...settings, ...options, metafile: true }).metafile.inputs));

  const compiled = readdirSync(built, { recursive: true }).filter((file) => /\.js(\.map)?$/.test(file));
  writeSettingTexts(built);
  publishDeclarations(built, entries);
  bundleAwsSdk(bundle, built);
  buildBrowserClient(bundle, built);
  buildCommonJs(bundle, built, entries, Object.keys(dependencies));
  bundleCommands(bundle, built);
  const kept = [...bundleMember(bundle, built, entries), chooseBytesByCondition(built)].map(normalize);
  for (const file of compiled) if (!kept.includes(file)) rmSync(join(built, file));
  cpSync(join(built, "commands"), join(built, "cli"), { recursive: true });
  rmSync(join(built, "commands"), { recursive: true });
  inputs.push(...buildConsole(root, join(built, "console")));
  writeTracingHints(built, entries);

  const folders = foldersOf(inputs);
  writeFileSync(join(built, "licenses.txt"), licenseTexts(folders));
  writeFileSync(join(built, "bundled.spdx.json"), spdxOf({ release: { version, commit: "npm" }, folders, libraries: [] }));
}

/** As a dependency, the SDK would add 22 MB to every installation. holdfast uses 0.5 MB of it. */
function bundleAwsSdk(bundle, built) {
  bundle({
    entryPoints: [join(built, AWS_SDK)],
    outfile: join(built, AWS_SDK),
    allowOverwrite: true,
    format: "esm",
    // Its ES modules allow unused commands to be left out.
    mainFields: ["module", "main"],
    minify: true,
    // Node prints the source line of an uncaught error.
    lineLimit: 120,
    // The warning is about future versions of the SDK, which a user cannot install into this file.
    define: { "process.env.AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED": '"true"' },
  });
}

/**
 * Lets the runtime or the user's bundler choose the byte operations, by `#bytes` in package.json.
 * The sources cannot import that name, because it points into `dist`. Returns the added file.
 */
function chooseBytesByCondition(built) {
  const file = join(built, "base/bytes/bytes.js");
  writeFileSync(file, readFileSync(file, "utf8").replaceAll('"./platform.js"', '"#bytes"'));
  const added = "base/bytes/platform-browser.js";
  writeFileSync(join(built, added), withoutSourceMap(readFileSync(join(built, added), "utf8")));
  return added;
}

function withoutSourceMap(text) {
  return text.replace(/\/\/# sourceMappingURL=.*$/, "");
}

function bundleCommands(bundle, built) {
  const settings = { ...OWN_CODE, outdir: join(built, "commands"), external: [join(built, AWS_SDK)] };
  const file = (name) => join(built, `cli/${name}.js`);
  bundle({ ...settings, entryPoints: [file("etcdctl"), file("etcdutl")], format: "esm", splitting: true });
  const commonJs = { ...settings, format: "cjs", outExtension: { ".js": ".cjs" }, define: { "import.meta.url": "undefined" } };
  bundle({ ...commonJs, entryPoints: [file("holdfast")], external: ["./etcd.js"] });
  bundle({ ...commonJs, entryPoints: { server: file("etcd") }, supported: { "dynamic-import": false } });
}

/**
 * The client's modules stay separate files. The modules that they load on demand are bundled into
 * `member`, and re-exported from their old paths. Returns the compiled files that are still needed.
 */
function bundleMember(bundle, built, entries) {
  const client = new Set(entries.map((entry) => `${entry}.js`).filter((file) => !MEMBER_ENTRIES.includes(file)));
  const onDemand = new Set(MEMBER_ENTRIES);
  for (const file of client) {
    const text = readFileSync(join(built, file), "utf8");
    for (const [, keyword, path] of text.matchAll(/(from |import |import\()"(\.[^"]+\.js)"/g)) {
      (keyword === "import(" ? onDemand : client).add(posix.join(posix.dirname(file), path));
    }
    writeFileSync(join(built, file), withoutSourceMap(text));
  }
  const bundled = [...onDemand].filter((file) => !client.has(file));
  const nameOf = (file) => file.slice(0, -".js".length).replaceAll("/", "-");
  bundle({
    ...OWN_CODE,
    entryPoints: bundled.map((file) => ({ in: join(built, file), out: nameOf(file) })),
    outdir: join(built, "member"),
    external: [...client, AWS_SDK].map((file) => join(built, file)),
    format: "esm",
    splitting: true,
  });
  for (const file of bundled) {
    writeFileSync(join(built, file), `export * from "./${posix.relative(posix.dirname(file), `member/${nameOf(file)}.js`)}";\n`);
  }
  return [...client, ...bundled, AWS_SDK];
}
