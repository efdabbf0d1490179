/**
 * Code with deliberate faults: a module of the repository and everything that it imports, put into
 * one file of JavaScript, with the edits of some mutants made on the way. Without mutants it is the
 * sound code, made the same way.
 */
import { mkdir, mkdtemp, readdir, readFile, rm } from "node:fs/promises";
import { createRequire } from "node:module";
import { dirname, join, relative } from "node:path";
import { pathToFileURL } from "node:url";
import { build, type Plugin } from "esbuild";
import { groupOf, mutantNamed } from "../mutants/index.ts";
import type { Edit, Mutant } from "../mutants/mutant.ts";

/** Also when this file was compiled to somewhere else. */
export const ROOT = dirname(createRequire(import.meta.url).resolve("holdfast/package.json"));
/** Within the repository, so that packages are found from there. */
const BUNDLES = join(ROOT, ".build/mutants");
export interface Bundle extends AsyncDisposable {
  /** Of the JavaScript made from each entry, in their order. */
  readonly paths: readonly string[];
}

/**
 * `entries`: TypeScript files, from the repository's root. Disposing removes the bundle; code that
 * was loaded goes on.
 */
export async function bundle(mutants: readonly string[], entries: readonly string[], plugins: readonly Plugin[] = []): Promise<Bundle> {
  const planted = mutants.map(mutantNamed);
  const texts = await plant(planted);
  await mkdir(BUNDLES, { recursive: true });
  await removeForgotten();
  const directory = await mkdtemp(join(BUNDLES, `${process.pid}-${mutants.join("+") || "sound"}-`));
  const remove = (): Promise<void> => rm(directory, { recursive: true, force: true });
  try {
    const { metafile } = await build({
      absWorkingDir: ROOT,
      entryPoints: [...entries],
      outdir: directory,
      outbase: ".",
      outExtension: { ".js": ".mjs" },
      bundle: true,
      format: "esm",
      platform: "node",
      target: "node26",
      packages: "external",
      sourcemap: "inline",
      sourcesContent: false,
      metafile: true,
      logLevel: "silent",
      plugins: [...plugins, ...(texts.size === 0 ? [] : [replacing(texts)])],
    });
    const unseen = planted.find(({ edits }) => edits.every(({ file }) => metafile.inputs[file] === undefined));
    if (unseen !== undefined)
      throw new Error(`${entries.join(", ")} can notice nothing of ${unseen.name}: it uses none of the files with the fault`);
  } catch (error) {
    await remove();
    throw error;
  }
  return { paths: entries.map((entry) => join(directory, entry.replace(/\.ts$/, ".mjs"))), [Symbol.asyncDispose]: remove };
}

/** What processes have left that are no more. */
async function removeForgotten(): Promise<void> {
  for (const name of await readdir(BUNDLES)) {
    if (!isAlive(Number.parseInt(name, 10))) await rm(join(BUNDLES, name), { recursive: true, force: true });
  }
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === "EPERM";
  }
}

/**
 * Loads a module with everything that it imports into this process, with those faults. Nothing in
 * it is shared with the sound code.
 */
export async function importFaulty<Module>(mutants: readonly string[], entry: string): Promise<Module> {
  await using made = await bundle(mutants, [entry]);
  return (await import(pathToFileURL(made.paths[0] as string).href)) as Module;
}

/**
 * The sources with the faults in them, by file. @throws with what is to be done when an edit does
 * not find its place
 */
export async function plant(mutants: readonly Mutant[]): Promise<ReadonlyMap<string, string>> {
  const texts = new Map<string, string>();
  for (const mutant of mutants) {
    for (const edit of mutant.edits) {
      const text = texts.get(edit.file) ?? (await readFile(join(ROOT, edit.file), "utf8").catch(() => undefined));
      if (text === undefined) throw new Error(howToMend(mutant, edit, `there is no ${edit.file}`));
      const pieces = text.split(edit.from);
      if (pieces.length !== 2)
        throw new Error(howToMend(mutant, edit, `its text stands ${pieces.length - 1} times in ${edit.file}, not once`));
      texts.set(edit.file, pieces.join(edit.to));
    }
  }
  return texts;
}

/** Has esbuild take these texts, by file, in place of the files. */
function replacing(texts: ReadonlyMap<string, string>): Plugin {
  const names = [...texts.keys()].map((file) => file.replaceAll(/\W/g, "\\$&"));
  return {
    name: "mutants",
    setup({ onLoad }) {
      onLoad({ filter: new RegExp(`/(${names.join("|")})$`) }, ({ path }) => {
        const contents = texts.get(relative(ROOT, path));
        return contents === undefined ? undefined : { contents, loader: "ts" };
      });
    },
  };
}

function howToMend(mutant: Mutant, edit: Edit, problem: string): string {
  const { name, breaks } = mutant;
  const group = groupOf(mutant);
  const tests = group?.tests === undefined ? "" : `; npm test -- ${group.tests}`;
  return `the mutant ${name} cannot be planted: ${problem}:

${edit.from}

Whoever changed that code: ${name} is the fault that this no longer holds: ${breaks}.
1. Look it up in ${group?.file ?? "test/mutants"}.
2. Set \`file\` and \`from\` to the code that sees to it now, with enough around it to stand there only once, and \`to\` to the same code with the fault.
3. See that it is still noticed: npm run mutants -- --only ${name}${tests}
If nothing of that kind is promised any more, remove the mutant.`;
}
