/**
 * Installs missing dependencies and rebuilds a stale `dist`, so that `npm start`, `npm test` and
 * the other scripts work in a fresh clone. This file runs before the installation, so it can import
 * no dependency statically. It prints to stderr.
 */
import "./require-node.cjs";
import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, statSync, utimesSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join, relative, sep } from "node:path";
import { fileURLToPath } from "node:url";
import { logCallers } from "./log-callers.mjs";
import { buildPackage } from "./package.mjs";

export const ROOT = fileURLToPath(new URL("../..", import.meta.url)).replace(/[\\/]$/, "");
/** The built `holdfast` command. */
export const SERVER = join(ROOT, "dist/cli/holdfast.cjs");

const TSC = join(ROOT, "node_modules/typescript/bin/tsc");
/** Both `dist` and the simulator's bundle depend on these files. */
const SETTINGS = ["package-lock.json", "tsconfig.json"];
const SIMULATORS = join(ROOT, ".build/sim");
/** A simulator bundle is deleted when it has not been started for this long. */
const KEEP_SIMULATORS_MS = 24 * 3_600_000;

/**
 * Caches the last successful check of `dist`, as a hash of the metadata of the build's inputs.
 * While that hash is unchanged, a start need not read the sources.
 */
const CHECKED = join(ROOT, ".build/checked");
/** Two writes within this time may give a file the same timestamp. */
const SAME_TIME_MS = 1000;

const LOCK = join(ROOT, ".build/lock");
const LOCK_WAIT_MS = 600_000;
/** Set while this file runs npm, so that npm's `prepare` hook does not wait for our lock. */
const INSTALLING = "HOLDFAST_INSTALLING";

/** Installs and builds if necessary. If that fails, it prints a message and exits. */
export function prepare() {
  if (!stale()) return;
  withLock(() => {
    // Another process may have done the work while this one waited for the lock.
    if (installedIsOld()) install();
    if (builtIsOld()) build();
  });
}

/** Only installs: for a script that runs the sources, or a tool with its own `package.json`. */
export function prepareModules(directory = ROOT) {
  if (!installedIsOld(directory)) return;
  withLock(() => {
    if (installedIsOld(directory)) install(directory);
  });
}

/**
 * Bundles the simulator if necessary, and returns the bundle of `test/chaos/sim/<name>.ts`. Each
 * version of the sources gets its own folder, so that edits do not affect a run in progress.
 */
export function prepareSimulator(name) {
  prepareModules();
  const sources = [...filesBelow(join(ROOT, "src")), ...filesBelow(join(ROOT, "test")).filter((path) => path.endsWith(".ts"))];
  const folder = join(SIMULATORS, hashOf([...SETTINGS, "scripts/lib/setup.mjs", ...sources]).slice(0, 16));
  if (!existsSync(folder)) withLock(() => existsSync(folder) || buildSimulator(folder));
  const now = Date.now() / 1000;
  utimesSync(folder, now, now);
  return join(folder, "test/chaos/sim", `${name}.js`);
}

function buildSimulator(folder) {
  const fresh = `${folder}-${process.pid}`;
  // Not a static import: this file is loaded before dependencies are installed.
  const { buildSync } = createRequire(import.meta.url)("esbuild");
  // A bundle starts and runs faster than hundreds of modules.
  buildSync({
    absWorkingDir: ROOT,
    entryPoints: ["main", "mutants", "worker"].map((name) => `test/chaos/sim/${name}.ts`),
    outdir: fresh,
    outbase: ".",
    bundle: true,
    format: "esm",
    platform: "node",
    target: "node26",
    packages: "external",
    sourcemap: true,
    sourcesContent: false,
  });
  renameSync(fresh, folder);
  for (const name of readdirSync(SIMULATORS)) {
    const path = join(SIMULATORS, name);
    if (Date.now() - statSync(path).mtimeMs > KEEP_SIMULATORS_MS) rmSync(path, { recursive: true, force: true });
  }
}

/** Builds if necessary, without installing. npm's `prepare` hook calls it after an installation. */
export function buildInstalled() {
  if (process.env[INSTALLING] === undefined && builtIsOld()) withLock(() => builtIsOld() && build());
}

/** Builds even if `dist` is up to date. */
export function rebuild() {
  withLock(() => {
    if (installedIsOld()) install();
    build();
  });
}

function stale() {
  return installedIsOld() || builtIsOld();
}

function installedIsOld(directory = ROOT) {
  const wanted = join(directory, "package-lock.json");
  const installed = join(directory, "node_modules/.package-lock.json");
  if (!existsSync(installed)) return true;
  if (statSync(installed).mtimeMs >= statSync(wanted).mtimeMs) return false;
  // Git can touch the lockfile without changing it, so compare the versions. An optional package
  // may be missing because it is for another platform.
  const { packages: present } = JSON.parse(readFileSync(installed, "utf8"));
  const { packages } = JSON.parse(readFileSync(wanted, "utf8"));
  return Object.entries(packages).some(
    ([path, { version, optional }]) => path !== "" && optional !== true && present[path]?.version !== version,
  );
}

function install(directory = ROOT) {
  say("installing what is missing (npm ci)");
  const npm = process.env.npm_execpath;
  const [command, ...first] = npm?.endsWith(".js")
    ? [process.execPath, npm]
    : process.platform === "win32"
      ? ["cmd", "/c", "npm"]
      : ["npm"];
  const flags = ["--no-audit", "--no-fund", ...(directory === ROOT ? [] : ["--prefix", directory])];
  process.env[INSTALLING] = "1";
  if (attempt(command, [...first, "ci", ...flags]) === undefined) return;
  // `npm ci` requires the optional packages of all platforms, which some registries lack.
  // `npm install` uses the same versions, and skips those packages.
  say("npm ci failed; trying npm install");
  run(command, [...first, "install", "--no-save", ...flags], "npm install failed");
}

function builtIsOld() {
  const stamp = join(ROOT, "dist/.stamp");
  if (!existsSync(stamp)) return true;
  const files = [relative(ROOT, stamp), ...inputs()];
  const facts = factsOf(files);
  if (existsSync(CHECKED) && readFileSync(CHECKED, "utf8") === facts.text) return false;
  const nowMs = Date.now();
  if (readFileSync(stamp, "utf8") !== sourceHash()) return true;
  // Do not cache the result if a file is so new that another write could keep its timestamp.
  if (facts.newestMs < nowMs - SAME_TIME_MS) remember(facts.text);
  return false;
}

/** Hashes each file's inode, size and ctime. This detects a change without reading the files. */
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
    // The checkout may be read-only. The next start then hashes the sources again.
  }
}

/** Hashes the contents of all inputs of the build. */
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
  // Build in a new directory and rename it, so that no process runs a partial build, and no output
  // of a deleted source remains. It is beside `dist`, because source maps have relative paths.
  const fresh = join(ROOT, `.dist-${process.pid}`);
  const old = join(ROOT, `.dist-old-${process.pid}`);
  try {
    // `npm run typecheck` checks the types. That would double the time, for the same output.
    run(process.execPath, [TSC, "-p", "tsconfig.build.json", "--noCheck", "--outDir", fresh], "the build failed", fresh);
    buildPackage(ROOT, fresh);
    writeFileSync(join(fresh, "cli/log-callers.json"), JSON.stringify(logCallers(ROOT, sources())));
    if (existsSync(join(ROOT, "dist"))) renameSync(join(ROOT, "dist"), old);
    renameSync(fresh, join(ROOT, "dist"));
    // The stamp is written last. Until it exists, other scripts wait for the lock.
    writeFileSync(join(ROOT, "dist/.stamp"), hash);
  } finally {
    for (const path of [fresh, old]) rmSync(path, { recursive: true, force: true });
  }
}

/** Runs a command. Returns undefined if it succeeds, and otherwise the reason. */
function attempt(command, args) {
  // The tool prints to stderr, because stdout is reserved for the program that the script starts.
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

/** Runs `work` under a lock that all processes share. The lock of a dead process is removed. */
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
    // An empty file means that the holder has not written its process ID yet.
    if (pid > 0) process.kill(pid, 0);
    return true;
  } catch (error) {
    return error.code === "EPERM";
  }
}

function say(text) {
  process.stderr.write(`holdfast: ${text}\n`);
}
