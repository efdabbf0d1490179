/**
 * Builds the library for loaders that cannot require an ES module, such as Jest's. Node and bundlers
 * match the `module-sync` or `module` export condition first, so `require` and `import` give them
 * the same instance.
 *
 * All entry points share one file, because Jest loads the library again for each test file.
 */
import { writeFileSync } from "node:fs";
import { join, posix } from "node:path";

/** These dependencies are published only as ES modules, so this build needs a converted copy. */
const CONVERTED = ["@peculiar/asn1-schema", "@peculiar/asn1-x509", "age-encryption", "asn1js", "jose", "tinyqueue"];

/**
 * `built` is the compiler's output directory, and `entries` are paths in it without an extension.
 */
export function buildCommonJs(bundle, built, entries, dependencies) {
  const loaders = entries.map((entry) => `exports["${entry}"] = () => require("./${entry}.js");`);
  bundle({
    stdin: { contents: loaders.join("\n"), resolveDir: built },
    outfile: join(built, "library.cjs"),
    format: "cjs",
    external: dependencies.filter((name) => !CONVERTED.includes(name)),
    supported: { "dynamic-import": false },
    define: { "import.meta.url": "undefined" },
    sourcemap: true,
    minifyWhitespace: true,
    lineLimit: 200,
  });
  for (const entry of entries) {
    const library = posix.relative(posix.dirname(entry), "library.cjs");
    // Plain properties instead of the bundler's getters, so that `jest.spyOn` can replace them.
    writeFileSync(join(built, `${entry}.cjs`), `module.exports = { __esModule: true, ...require("./${library}")["${entry}"]() };\n`);
  }
}
