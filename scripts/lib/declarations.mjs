/**
 * Publishes the declarations that the entry points reach, in `types`. The compiler has already left
 * out those tagged `@internal`. The directory is marked as CommonJS, which TypeScript lets both
 * kinds of module import. Two copies would make the classes of `require` and `import` incompatible.
 */
import { mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join, posix } from "node:path";
import { reachedDeclarations } from "./reached-declarations.mjs";

/** `built` is the compiler's output directory, and `entries` are paths in it without an extension. */
export function publishDeclarations(built, entries) {
  const emitted = readdirSync(built, { recursive: true }).filter((file) => /\.d\.c?ts$/.test(file));
  for (const [path, text] of reachedDeclarations(built, entries)) {
    const file = join(built, `types/${path}.d.ts`);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, text);
  }
  for (const file of emitted) rmSync(join(built, file));
  writeFileSync(join(built, "types/package.json"), '{ "type": "commonjs" }\n');
  for (const entry of entries) {
    const path = posix.relative(posix.dirname(entry), `types/${entry}.js`);
    writeFileSync(join(built, `${entry}.d.ts`), `export * from "./${path}";\n`);
  }
}
