/** The programs as one file of JavaScript each, with all packages in it, for the executable. */
import { join } from "node:path";
import { build } from "esbuild";
import { ROOT } from "../lib/setup.mjs";

const EXECUTABLE = join(ROOT, "src/cli/executable");

/** What finds things beside itself in an installation has another form in the executable. */
const REPLACED = {
  [join(ROOT, "src/base/system/require.ts")]: join(EXECUTABLE, "require.ts"),
  [join(ROOT, "src/base/system/installed.ts")]: join(EXECUTABLE, "installed.ts"),
  [join(ROOT, "src/embed/link/thread-program.ts")]: join(EXECUTABLE, "thread.ts"),
};

/** fastify needs these only for schemas, `inject` and third-party plugins. They are half its size. */
const UNUSED = ["@fastify/ajv-compiler", "@fastify/fast-json-stringify-compiler", "light-my-request", "semver"];
const FASTIFY_ALIASES = Object.fromEntries(UNUSED.map((name) => [name, "./scripts/release/unused.cjs"]));

const inExecutable = {
  name: "in-executable",
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^\..*\.ts$/ }, ({ path, resolveDir }) => {
      const replacement = REPLACED[join(resolveDir, path)];
      return replacement === undefined ? undefined : { path: replacement };
    });
    onLoad({ filter: /classic-level\/binding\.js$/ }, () => ({
      contents: `module.exports = require(${JSON.stringify(join(EXECUTABLE, "addons.ts"))}).loadAddon("classic-level");`,
      resolveDir: ROOT,
    }));
  },
};

const SETTINGS = {
  absWorkingDir: ROOT,
  bundle: true,
  write: false,
  format: "cjs",
  platform: "node",
  target: "node26",
  // Names stay, for stacks of errors.
  minifyWhitespace: true,
  minifySyntax: true,
  lineLimit: 200,
  legalComments: "none",
  logLevel: "warning",
  // A module that looks for files beside itself must be replaced above.
  logOverride: { "empty-import-meta": "error" },
  metafile: true,
};

/** Gives the text, and the files that it was made from. `entry` is a path from the root of the tree. */
export async function bundle(entry) {
  const { outputFiles, metafile } = await build({
    ...SETTINGS,
    entryPoints: [entry],
    // What is imported on demand is in the file as well.
    supported: { "dynamic-import": false },
    alias: FASTIFY_ALIASES,
    plugins: [inExecutable],
  });
  return { text: outputFiles[0].text, inputs: Object.keys(metafile.inputs) };
}

/** As a function of `require` that gives the exports: whoever compiles it need not put it into one. */
export async function bundleProgram(entry) {
  const { text, inputs } = await bundle(entry);
  return {
    text: `(function (require) {var module = {exports: {}}, exports = module.exports;${text.replace(/^#!.*/, "")}\nreturn module.exports;})`,
    inputs,
  };
}

/** Code of a package as text, for threads. */
export async function bundlePackage(name) {
  const { outputFiles } = await build({ ...SETTINGS, stdin: { contents: `module.exports = require("${name}");`, resolveDir: ROOT } });
  return outputFiles[0].text;
}
