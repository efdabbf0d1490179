/**
 * What `npm start`, `npm test` and the others do before anything else, so that they work in a fresh clone: install what is missing, build what is stale.
 * Plain Node without dependencies. Messages go to stderr.
 */
import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, statSync, utimesSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join, relative, sep } from "node:path";
import { fileURLToPath } from "node:url";
import { buildBrowserClient } from "./browser-client.mjs";
import { buildCommonJs } from "./commonjs.mjs";
import { buildConsole } from "./console.mjs";
import { publishDeclarations } from "./declarations.mjs";
import { logCallers } from "./log-callers.mjs";
import { writeSettingTexts } from "./setting-texts.mjs";

export const ROOT = fileURLToPath(new URL("../..", import.meta.url)).replace(/[\\/]$/, "");
/** The server's command. */
export const SERVER = join(ROOT, "dist/cli/holdfast.cjs");

const TSC = join(ROOT, "node_modules/typescript/bin/tsc");
/** What every build depends on, beside the sources. */
const SETTINGS = ["package-lock.json", "tsconfig.json"];
const SIMULATORS = join(ROOT, ".build/sim");
/** After its last start. */
const KEEP_SIMULATORS_MS = 24 * 3_600_000;

/** Facts about the files for which `dist` was last found to be what they make. */
const CHECKED = join(ROOT, ".build/checked");
const SAME_TIME_MS = 1000;

const LOCK = join(ROOT, ".build/lock");
const LOCK_WAIT_MS = 600_000;
/** Set for an installation by this file, which builds by itself. */
const INSTALLING = "HOLDFAST_INSTALLING";

/** Installs and builds, if need be. Ends the process with a message when that fails. */
export function prepare() {
  if (!stale()) return;
  withLock(() => {
    // Somebody else may have done it meanwhile.
    if (installedIsOld()) install();
    if (builtIsOld()) build();
  });
}

/** Only installs, for what runs from the sources. */
export function prepareModules() {
  if (!installedIsOld()) return;
  withLock(() => {
    if (installedIsOld()) install();
  });
}

/**
 * Compiles the simulator and what it runs, if need be, and gives the path of one of its modules as JavaScript; `name` is that of the file in `test/chaos/sim`.
 * Every state of the sources has a folder of its own, so that a long hunt goes on with its code while somebody changes it.
 */
export function prepareSimulator(name) {
  prepareModules();
  const sources = [...filesBelow(join(ROOT, "src")), ...filesBelow(join(ROOT, "test")).filter((path) => path.endsWith(".ts"))];
  const folder = join(SIMULATORS, hashOf([...SETTINGS, "tsconfig.sim.json", ...sources]).slice(0, 16));
  if (!existsSync(folder)) withLock(() => existsSync(folder) || buildSimulator(folder));
  const now = Date.now() / 1000;
  utimesSync(folder, now, now);
  return join(folder, "test/chaos/sim", `${name}.js`);
}

function buildSimulator(folder) {
  const fresh = `${folder}-${process.pid}`;
  run(process.execPath, [TSC, "-p", "tsconfig.sim.json", "--outDir", fresh], "the simulator does not compile", fresh);
  renameSync(fresh, folder);
  for (const name of readdirSync(SIMULATORS)) {
    const path = join(SIMULATORS, name);
    if (Date.now() - statSync(path).mtimeMs > KEEP_SIMULATORS_MS) rmSync(path, { recursive: true, force: true });
  }
}

/** Builds, if need be, with the modules that are there. For npm, which calls it at the end of an installation, also of ours. */
export function buildInstalled() {
  if (process.env[INSTALLING] === undefined && builtIsOld()) withLock(() => builtIsOld() && build());
}

/** Builds, whether it is needed or not. */
export function rebuild() {
  withLock(() => {
    if (installedIsOld()) install();
    build();
  });
}

function stale() {
  return installedIsOld() || builtIsOld();
}

function installedIsOld() {
  const wanted = join(ROOT, "package-lock.json");
  const installed = join(ROOT, "node_modules/.package-lock.json");
  if (!existsSync(installed)) return true;
  if (statSync(installed).mtimeMs >= statSync(wanted).mtimeMs) return false;
  // Git touches files without changing them: what counts is whether every package is there in its version. Optional ones may be for other platforms.
  const { packages: present } = JSON.parse(readFileSync(installed, "utf8"));
  const { packages } = JSON.parse(readFileSync(wanted, "utf8"));
  return Object.entries(packages).some(
    ([path, { version, optional }]) => path !== "" && optional !== true && present[path]?.version !== version,
  );
}

function install() {
  say("installing what is missing (npm ci)");
  const npm = process.env.npm_execpath;
  const [command, ...first] = npm?.endsWith(".js")
    ? [process.execPath, npm]
    : process.platform === "win32"
      ? ["cmd", "/c", "npm"]
      : ["npm"];
  const quiet = ["--no-audit", "--no-fund"];
  process.env[INSTALLING] = "1";
  if (attempt(command, [...first, "ci", ...quiet]) === undefined) return;
  // `npm ci` insists on every optional package for every platform, which not every registry has; this takes the same versions and leaves those out.
  say("npm ci failed; trying npm install");
  run(command, [...first, "install", "--no-save", ...quiet], "npm install failed");
}

function builtIsOld() {
  const stamp = join(ROOT, "dist/.stamp");
  if (!existsSync(stamp)) return true;
  const files = [relative(ROOT, stamp), ...inputs()];
  const facts = factsOf(files);
  if (existsSync(CHECKED) && readFileSync(CHECKED, "utf8") === facts.text) return false;
  const nowMs = Date.now();
  if (readFileSync(stamp, "utf8") !== sourceHash()) return true;
  // A file that was changed just now could change again without looking different.
  if (facts.newestMs < nowMs - SAME_TIME_MS) remember(facts.text);
  return false;
}

/** What the system says of files without reading them: whoever changes one changes that. */
function factsOf(files) {
  const hash = createHash("sha256");
  let newestMs = 0;
  for (const file of files) {
    const { ino, size, ctimeMs } = statSync(join(ROOT, file));
    hash.update(`${file}\0${ino} ${size} ${ctimeMs}\0`);
    newestMs = Math.max(newestMs, ctimeMs);
  }
  return { text: hash.digest("hex"), newestMs };
}

function remember(text) {
  try {
    mkdirSync(join(ROOT, ".build"), { recursive: true });
    writeFileSync(CHECKED, text);
  } catch {
    // Somebody who may not write here: the next start reads the sources again.
  }
}

/** Of everything that the build is made from. */
function sourceHash() {
  return hashOf(inputs());
}

function inputs() {
  return [...SETTINGS, "package.json", "tsconfig.build.json", ...filesBelow(join(ROOT, "scripts/lib")), ...sources()];
}

function sources() {
  return filesBelow(join(ROOT, "src")).filter((path) => !path.endsWith(".test.ts"));
}

function hashOf(files) {
  const hash = createHash("sha256");
  for (const file of files)
    hash
      .update(file)
      .update("\0")
      .update(readFileSync(join(ROOT, file)))
      .update("\0");
  return hash.digest("hex");
}

/** Import paths and log callers have the same form on Windows. */
function withSlashes(path) {
  return path.replaceAll(sep, "/");
}

function filesBelow(directory) {
  return readdirSync(directory, { withFileTypes: true })
    .sort((a, b) => (a.name < b.name ? -1 : 1))
    .flatMap((entry) => {
      const path = join(directory, entry.name);
      return entry.isDirectory() ? filesBelow(path) : [withSlashes(path.slice(ROOT.length + 1))];
    });
}

function build() {
  say("building");
  const hash = sourceHash();
  // Made aside and put in place by renaming, so that nobody ever runs half of it, and nothing of removed sources stays. As deep as `dist`, for the source maps.
  const fresh = join(ROOT, `.dist-${process.pid}`);
  const old = join(ROOT, `.dist-old-${process.pid}`);
  try {
    run(process.execPath, [TSC, "-p", "tsconfig.build.json", "--outDir", fresh], "the build failed", fresh);
    writeSettingTexts(fresh);
    bundle(fresh);
    buildConsole(ROOT, join(fresh, "console"), licensesOf);
    writeFileSync(join(fresh, "cli/log-callers.json"), JSON.stringify(logCallers(ROOT, sources())));
    if (existsSync(join(ROOT, "dist"))) renameSync(join(ROOT, "dist"), old);
    renameSync(fresh, join(ROOT, "dist"));
    // Whoever needs the build waits until it is whole.
    writeFileSync(join(ROOT, "dist/.stamp"), hash);
  } finally {
    for (const path of [fresh, old]) rmSync(path, { recursive: true, force: true });
  }
}

/**
 * Puts the hundreds of small modules of a build into a few files, one for each entry and one for what the same entries share: loading the package takes less than
 * half of the time then. Types stay as they are, and so does what is loaded on demand only.
 */
function bundle(built) {
  const { exports, bin, dependencies } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8"));
  const library = [...Object.values(exports).map((one) => one.default), "dist/embed/thread/worker.js"];
  const entriesOf = (files) => files.filter((file) => file?.endsWith(".js")).map((file) => join(built, relative("dist", file)));
  const bundled = `${built}-bundled`;
  const settings = { absWorkingDir: ROOT, outdir: bundled, bundle: true, platform: "node", target: "node20", logLevel: "warning" };
  try {
    // Not imported above: this file runs before anything is installed.
    const { buildSync } = createRequire(import.meta.url)("esbuild");
    const modules = {
      ...settings,
      outbase: built,
      chunkNames: "shared/[name]-[hash]",
      splitting: true,
      format: "esm",
      // What is no dependency of the package goes into it. Its own `install` script would run a compiler on every user's machine.
      external: ["node:*", ...Object.keys(dependencies), ...Object.keys(INCLUDED)],
      sourcemap: true,
      sourcesContent: false,
    };
    // Commands by themselves: every entry more cuts what the others share into more files, and each file takes time to load.
    for (const files of [library, Object.values(bin)]) buildSync({ ...modules, entryPoints: entriesOf(files) });
    buildBrowserClient(buildSync, settings, built);
    includePackages(buildSync, settings);
    bundleServer(buildSync, settings, built);
    const entries = Object.values(exports).flatMap((one) => one.default?.slice("./dist/".length, -".js".length) ?? []);
    buildCommonJs(
      buildSync,
      { ...settings, ...ON_DEMAND_SETTINGS.s3, lineLimit: 200, alias: FASTIFY_ALIASES },
      built,
      entries,
      Object.keys(dependencies),
    );
    publishDeclarations(built, entries);
    for (const file of filesBelow(built)) if (/\.js(\.map)?$/.test(file)) rmSync(join(ROOT, file));
    cpSync(bundled, built, { recursive: true });
    cpSync(join(ROOT, "node_modules/msgpackr/LICENSE"), join(built, "client/msgpack.js.LICENSE"));
    cpSync(join(ROOT, "node_modules/croner/LICENSE"), join(built, "client/concurrency/croner.LICENSE"));
  } finally {
    rmSync(bundled, { recursive: true, force: true });
  }
}

/**
 * Packages that are part of ours, with what is taken from them. They are CommonJS and ask for Node's own modules, which fails when a user's program is bundled to one
 * ES module: there is no `require` there. So each gets one of its own, and users have a package less to install.
 */
const INCLUDED = {
  "@aws-sdk/client-s3": "DeleteObjectCommand, GetObjectCommand, ListObjectsV2Command, PutObjectCommand, S3Client",
  "@aws-sdk/credential-provider-node": "defaultProvider",
  "@aws-sdk/lib-storage": "Upload",
  "https-proxy-agent": "HttpsProxyAgent",
  "proxy-from-env": "getProxyForUrl",
  "age-encryption": "Decrypter, Encrypter, generateX25519Identity, identityToRecipient",
  fastify: "fastify",
  pino: "pino, multistream",
  ws: "WebSocketServer",
};

/** The included packages that are loaded on demand, by the name of the file that holds them. */
const ON_DEMAND = {
  age: ["age-encryption"],
  fastify: ["fastify"],
  s3: ["@aws-sdk/client-s3", "@aws-sdk/credential-provider-node", "@aws-sdk/lib-storage", "https-proxy-agent", "proxy-from-env"],
};

function onDemandFile(name) {
  return Object.keys(ON_DEMAND).find((file) => ON_DEMAND[file].includes(name));
}

/**
 * An esbuild `alias` that leaves out what fastify needs only for schemas, `inject` and the version
 * checks of third-party plugins. That is more than half of its size. It also wraps the router.
 */
export const FASTIFY_ALIASES = {
  ...leftOut("@fastify/ajv-compiler", "@fastify/fast-json-stringify-compiler", "light-my-request", "semver"),
  "find-my-way": "./scripts/lib/router.cjs",
};

function leftOut(...names) {
  return Object.fromEntries(names.map((name) => [name, "./scripts/lib/unused.cjs"]));
}

/** Node prints the source line of an uncaught error, so lines must stay short. */
const SMALL = { minify: true, lineLimit: 120, legalComments: "none" };

const OWN_REQUIRE = 'import { createRequire } from "node:module";\nconst require = createRequire(import.meta.url ?? __filename);';

/** What differs in the build of a file of {@link ON_DEMAND}. */
const ON_DEMAND_SETTINGS = {
  // fastify neither logs nor speaks HTTP/2 here.
  fastify: {
    stdin: undefined,
    entryPoints: ["fastify"],
    alias: { ...FASTIFY_ALIASES, ...leftOut("pino", "node:http2") },
  },
  s3: {
    // Its ES modules allow unused commands to be left out.
    mainFields: ["module", "main"],
    // The warning is about future versions of the SDK, which a user cannot install into this file.
    define: { "process.env.AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED": '"true"' },
  },
};

/**
 * Writes the one copy of packages that the library and the server's command both load on demand.
 * It is CommonJS, because the command cannot require an ES module on every supported Node version.
 * It exports a function of `require`, so that it also works inside a user's ES module bundle.
 */
function includeOnDemand(buildSync, settings, file) {
  const names = ON_DEMAND[file];
  const { metafile } = buildSync({
    ...settings,
    outdir: undefined,
    outfile: join(settings.outdir, `packages/${file}.cjs`),
    ...SMALL,
    stdin: { contents: names.map((name) => `export { ${INCLUDED[name]} } from "${name}";`).join("\n"), resolveDir: ROOT },
    format: "cjs",
    supported: { "dynamic-import": false },
    banner: { js: "module.exports = function (require) { const module = { exports: {} };" },
    footer: { js: "return module.exports; };" },
    metafile: true,
    ...ON_DEMAND_SETTINGS[file],
  });
  const taken = names.map((name) => INCLUDED[name]).join(", ");
  const wrapper = `${OWN_REQUIRE}\nimport load from "./${file}.cjs";\nexport const { ${taken} } = load(require);\n`;
  writeFileSync(join(settings.outdir, `packages/${file}.js`), wrapper);
  return Object.keys(metafile.inputs);
}

function includePackages(buildSync, settings) {
  const inputs = Object.entries(INCLUDED).flatMap(([name, taken]) => {
    const file = onDemandFile(name);
    if (file !== undefined) return ON_DEMAND[file][0] === name ? includeOnDemand(buildSync, settings, file) : [];
    const { metafile } = buildSync({
      ...settings,
      outdir: undefined,
      outfile: join(settings.outdir, `packages/${name}.js`),
      ...SMALL,
      stdin: { contents: `export { ${taken} } from "${name}";`, resolveDir: ROOT },
      format: "esm",
      banner: { js: OWN_REQUIRE },
      metafile: true,
    });
    return Object.keys(metafile.inputs);
  });
  writeFileSync(join(settings.outdir, "packages/licenses.txt"), licensesOf(inputs));
  for (const file of filesBelow(settings.outdir).filter((path) => path.endsWith(".js"))) {
    const path = join(ROOT, file);
    const text = readFileSync(path, "utf8");
    const pointed = text.replace(/ from "([\w@/-]+)";/g, (whole, name) => {
      if (!Object.hasOwn(INCLUDED, name)) return whole;
      return ` from "${withSlashes(relative(dirname(path), join(settings.outdir, "packages", onDemandFile(name) ?? name)))}.js";`;
    });
    if (pointed !== text) writeFileSync(path, pointed);
  }
}

/** What finds the native code beside itself, so that it has to stay where it is. */
const NATIVE = "classic-level/binding.js";

/** The server's command is one file with all packages in it, except those loaded on demand: finding and reading theirs took longer than running them. */
function bundleServer(buildSync, settings, built) {
  const { metafile } = buildSync({
    ...settings,
    entryPoints: { "cli/holdfast": join(built, "cli/holdfast.js"), "cli/server": join(built, "cli/etcd.js") },
    outExtension: { ".js": ".cjs" },
    format: "cjs",
    external: [`./node_modules/${NATIVE}`, ...Object.values(ON_DEMAND).flat()],
    // What is imported on demand is in the file as well.
    supported: { "dynamic-import": false },
    define: { "import.meta.url": "importMetaUrl" },
    // Names stay, for stacks of errors.
    minifyWhitespace: true,
    minifySyntax: true,
    lineLimit: 200,
    banner: {
      js: [
        'const importMetaUrl = require("node:url").pathToFileURL(__filename).href;',
        "const loadOnDemand = (load) => (load.loaded ??= load(require));",
      ].join("\n"),
    },
    metafile: true,
  });
  const server = join(settings.outdir, "cli/server.cjs");
  writeFileSync(server, pointToOnDemand(pointToNative(readFileSync(server, "utf8"))));
  writeFileSync(join(settings.outdir, "cli/server.licenses.txt"), licensesOf(Object.keys(metafile.inputs)));
}

function pointToOnDemand(text) {
  return text.replace(/require\(\s*"([\w@/-]+)"\s*\)/g, (whole, name) => {
    const file = onDemandFile(name);
    return file === undefined ? whole : `loadOnDemand(require("../packages/${file}.cjs"))`;
  });
}

/** The package may be installed anywhere, and that one beside it. */
function pointToNative(text) {
  const pointed = text.replace(new RegExp(`"(?:\\.\\./)+node_modules/${NATIVE}"`, "g"), `"${NATIVE}"`);
  if (pointed === text) throw new Error(`the server's bundle does not require ${NATIVE} as expected`);
  return pointed;
}

/** Of the packages that files were taken from. */
function licensesOf(inputs) {
  const folders = new Set(inputs.flatMap((file) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(file) ?? []));
  return [...folders]
    .sort()
    .map((folder) => {
      const { name, version, license } = JSON.parse(readFileSync(join(ROOT, folder, "package.json"), "utf8"));
      const file = readdirSync(join(ROOT, folder)).find((entry) => /^licen[cs]e/i.test(entry));
      const text = file === undefined ? "" : readFileSync(join(ROOT, folder, file), "utf8").trim();
      return `${name} ${version} (${license})\n\n${text}\n`;
    })
    .join(`\n${"-".repeat(80)}\n\n`);
}

/** Undefined, or how it failed. */
function attempt(command, args) {
  // Everything that a tool prints goes to stderr: stdout belongs to what is started.
  const { status, signal, error } = spawnSync(command, args, { cwd: ROOT, stdio: ["ignore", 2, 2] });
  return status === 0 ? undefined : (error?.message ?? (signal === null ? `status ${status}` : signal));
}

function run(command, args, failure, leftOver) {
  const how = attempt(command, args);
  if (how === undefined) return;
  if (leftOver !== undefined) rmSync(leftOver, { recursive: true, force: true });
  say(`${failure} (${how})`);
  rmSync(LOCK, { recursive: true, force: true });
  process.exit(1);
}

/** One at a time, also across processes. A lock of a process that is gone does not count. */
function withLock(work) {
  mkdirSync(join(ROOT, ".build"), { recursive: true });
  const until = Date.now() + LOCK_WAIT_MS;
  while (!takeLock()) {
    if (Date.now() > until) {
      say(`waited too long for another process; remove ${relative(ROOT, LOCK)} if there is none`);
      process.exit(1);
    }
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 100);
  }
  try {
    work();
  } finally {
    rmSync(LOCK, { recursive: true, force: true });
  }
}

function takeLock() {
  try {
    writeFileSync(LOCK, String(process.pid), { flag: "wx" });
    return true;
  } catch (error) {
    if (error.code !== "EEXIST") throw error;
  }
  if (!holderLives()) rmSync(LOCK, { force: true });
  return false;
}

function holderLives() {
  try {
    const pid = Number(readFileSync(LOCK, "utf8"));
    // Empty: its holder is about to write into it.
    if (pid > 0) process.kill(pid, 0);
    return true;
  } catch (error) {
    return error.code === "EPERM";
  }
}

function say(text) {
  process.stderr.write(`holdfast: ${text}\n`);
}
