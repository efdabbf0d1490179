/** Builds the single executable: Node with the programs, native addons and package files. */
import { execFileSync } from "node:child_process";
import { chmodSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, relative } from "node:path";
import { EXECUTABLE_OPTIONS } from "../../src/base/system/node-options.ts";
import { foldersOf } from "../lib/parts.mjs";
import { SHIPPED_NODE, shippedNode } from "../lib/runtimes.mjs";
import { ROOT } from "../lib/setup.mjs";
import { bundle, bundlePackage, bundleProgram } from "./bundle.mjs";
import { prependEntry, withoutSymbols } from "./elf.mjs";
import { ENTRIES } from "./entry.mjs";
import { packageFolder } from "./packages.mjs";

const KOFFI = "3.5.1";

const STARTS_MAX = 9;

const PROGRAMS = { server: "src/cli/etcd.ts", etcdctl: "src/cli/etcdctl.ts", etcdutl: "src/cli/etcdutl.ts" };
/** Of threads, which compile what they need by themselves. */
const THREAD_PROGRAMS = { clients: "src/embed/listeners/serve-clients.ts" };

/**
 * Gives the folders of the packages that are inside. @param arch Node's name of the machine, `x64`
 * or `arm64`. @param release `{ version, commit }`
 */
export async function makeExecutable({ arch, release, output }) {
  mkdirSync(join(ROOT, ".build"), { recursive: true });
  const work = mkdtempSync(join(ROOT, ".build/executable-"));
  try {
    const runtimeFolder = packageFolder(`node-linux-${arch}@${SHIPPED_NODE}`);
    const { assets, inputs } = await programs(work);
    Object.assign(assets, addons(arch), installedFiles(work, release));
    assets["text/bcryptjs"] = written(work, "bcryptjs.js", await bundlePackage("bcryptjs"));
    written(work, "main.js", (await bundle("src/cli/executable/main.ts")).text);
    const program = withoutSymbols(readFileSync(join(runtimeFolder, "bin/node")));
    prependEntry(program, ENTRIES[arch]);
    renameOptionsVariable(program);
    const fresh = written(work, "holdfast", program);
    chmodSync(fresh, 0o755);
    // What another machine's runtime compiles cannot be had here.
    for (const name of Object.keys(PROGRAMS))
      assets[`programs/${name}.compiled`] = arch === process.arch ? compiled(work, fresh, name, assets) : written(work, "none", "");
    const built = join(work, "built");
    // By a name without a folder, because it is in the result.
    const config = {
      main: "main.js",
      executable: fresh,
      output: built,
      disableExperimentalSEAWarning: true,
      execArgv: ["--disable-sigusr1"],
      assets,
    };
    // This machine's Node also builds the executables of other machines.
    run(runtime(), ["--build-sea", written(work, "config.json", JSON.stringify(config))], work);
    renameSync(built, output);
    const native = ["fs-native-extensions", "koffi"].map((name) => join(ROOT, "node_modules", name));
    return [...new Set([runtimeFolder, ...native, ...consolePackages(), ...foldersOf(inputs)])];
  } finally {
    rmSync(work, { recursive: true, force: true });
  }
}

/**
 * Makes Node read our variable instead of `NODE_OPTIONS`, so that another application's `--require`
 * neither runs nor ends the process. The linker stores the name as the end of an error message.
 *
 * Node's own `execArgvExtension` would not do. With "none", the server could not size its heap.
 * With "cli", any argument that starts with `--node-options=` could run code, even a put's value.
 */
function renameOptionsVariable(program) {
  const message = " is not allowed in ";
  const at = program.indexOf(`${message}NODE_OPTIONS\0`);
  if (at < 0) throw new Error("this Node does not store the name NODE_OPTIONS where the build expects it");
  program.write(EXECUTABLE_OPTIONS, at + message.length, "NODE_OPTIONS".length, "latin1");
}

/** Node as it is in the executable, for the machine that makes it. */
function runtime() {
  return shippedNode();
}

async function programs(work) {
  const assets = {};
  const all = [];
  for (const [name, entry] of Object.entries({ ...PROGRAMS, ...THREAD_PROGRAMS })) {
    const { text, inputs } = await bundleProgram(entry);
    all.push(...inputs);
    assets[`programs/${name}.js`] = written(work, `${name}.js`, text);
  }
  return { assets, inputs: all };
}

function addons(arch) {
  const modules = join(ROOT, "node_modules");
  const level = { x64: "classic-level.node", arm64: "classic-level.armv8.node" };
  return {
    "addons/classic-level.node": join(modules, `classic-level/prebuilds/linux-${arch}`, level[arch]),
    "addons/fs-native-extensions.node": join(modules, `fs-native-extensions/prebuilds/linux-${arch}/fs-native-extensions.node`),
    "addons/koffi.node": join(packageFolder(`@koromix/koffi-linux-${arch}@${KOFFI}`), `linux_${arch}/koffi.node`),
  };
}

/** The build of the console heads each licence with the package that it belongs to. */
function consolePackages() {
  const licenses = readFileSync(join(ROOT, "dist/console/licenses.txt"), "utf8");
  return Array.from(licenses.matchAll(/^(\S+) \d\S* \(.*\)\n\n/gm), ([, name]) => join(ROOT, "node_modules", name));
}

/** By their paths in the package. */
function installedFiles(work, { version, commit }) {
  const console = readdirSync(join(ROOT, "dist/console"), { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => relative(ROOT, join(entry.parentPath, entry.name)))
    .sort();
  const own = ["cluster.config.json", "dist/cli/log-callers.json", ...console];
  return {
    "package.json": written(work, "package.json", JSON.stringify({ version })),
    "dist/commit": written(work, "commit", commit),
    ...Object.fromEntries(own.map((path) => [path, join(ROOT, path)])),
  };
}

/**
 * Gives the path of what V8 has compiled of a program. The seed is for the same bytes each time.
 */
function compiled(work, node, name, assets) {
  const source = assets[`programs/${name}.js`];
  const output = join(work, `${name}.compiled`);
  const functions = written(work, `${name}.json`, startedFunctions(work, node, name, assets));
  run(node, ["--random-seed=1", join(ROOT, "scripts/release/compile.cjs"), source, `holdfast:${name}`, output, functions]);
  return output;
}

/**
 * Where the functions begin that a start takes, as two starts agree: one may have met something
 * rare.
 */
function startedFunctions(work, node, name, assets) {
  const output = join(work, "started.json");
  const list = written(work, "assets.json", JSON.stringify(assets));
  const seen = new Set();
  for (let tries = 0; tries < STARTS_MAX; tries += 1) {
    // The paths of sockets have to be short.
    const folder = mkdtempSync(join(tmpdir(), "holdfast-release-"));
    const urls = ["--listen-client-urls", `unix://${folder}/client`, "--listen-peer-urls", `unix://${folder}/peer`];
    const server = ["--data-dir", join(folder, "data"), ...urls, "--advertise-client-urls", "http://localhost:2379", "--threads", "0"];
    try {
      const words = name === "server" ? server : ["version"];
      run(node, [join(ROOT, "scripts/release/started.cjs"), assets[`programs/${name}.js`], `holdfast:${name}`, output, list, ...words]);
    } finally {
      rmSync(folder, { recursive: true, force: true });
    }
    const functions = readFileSync(output, "utf8");
    if (seen.has(functions)) return functions;
    seen.add(functions);
  }
  throw new Error(`no two of ${STARTS_MAX} starts of ${name} took the same functions`);
}

function written(work, name, content) {
  const path = join(work, name);
  writeFileSync(path, content);
  return path;
}

function run(command, args, cwd = ROOT) {
  // Settings of whoever runs this are none of the result's.
  execFileSync(command, args, { cwd, env: {}, stdio: ["ignore", "ignore", "pipe"] });
}
