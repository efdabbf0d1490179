/**
 * Publishes the declaration files that the entry points reach, in `types`. That directory is marked
 * as CommonJS, which TypeScript lets both kinds of module import. Two copies would make the classes
 * of `require` and `import` incompatible types.
 */
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join, posix } from "node:path";

const RELATIVE_IMPORT = /(?:from |import |import\()"(\.[^"]+)\.[jt]s"/g;

/** `built` is the compiler's output directory, and `entries` are paths in it without an extension. */
export function publishDeclarations(built, entries) {
  const emitted = readdirSync(built, { recursive: true }).filter((file) => /\.d\.c?ts$/.test(file));
  const reached = new Set(entries);
  for (const name of reached) {
    const file = join(built, `${name}.d.ts`);
    for (const [, path] of readFileSync(file, "utf8").matchAll(RELATIVE_IMPORT)) reached.add(posix.join(posix.dirname(name), path));
    cpSync(file, join(built, `types/${name}.d.ts`));
  }
  for (const file of emitted) rmSync(join(built, file));
  writeFileSync(join(built, "types/package.json"), '{ "type": "commonjs" }\n');
  for (const entry of entries) {
    const path = posix.relative(posix.dirname(entry), `types/${entry}.js`);
    writeFileSync(join(built, `${entry}.d.ts`), `export * from "./${path}";\n`);
  }
}
