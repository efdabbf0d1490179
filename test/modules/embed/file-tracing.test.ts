/**
 * Next.js and serverless platforms deploy only the files that a static analysis finds. These tests
 * use such an analysis. If one fails after you have added a file or a dependency that is loaded by
 * a computed name, see scripts/lib/tracing-hints.mjs.
 */
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { nodeFileTrace } from "@vercel/nft";
import { afterAll, beforeAll, expect, it } from "vitest";
import { prepareBuild, ROOT } from "../../support/built.ts";
import { LAZY_FEATURES } from "../../support/lazy-features.ts";
import { Program } from "../../support/program.ts";

const NOT_CHECKED = [
  // A program does not load these.
  /^dist\/(cli\/(?!log-callers)|member\/cli-etcd|browser\/|types\/|licenses|bundled|\.stamp)|\.d\.ts$/,
  // A stack trace without its source map is still valid.
  /\.map$/,
  // Chunks are imported by their literal names, some only by the commands.
  /^dist\/member\/.*-[A-Z\d]{8}\.js$/,
  /\.cjs$/,
  // Only a bundler for browsers takes it.
  /^dist\/base\/bytes\/platform-browser\.js$/,
];
/** For the commands, and for browsers. */
const NOT_FOR_PROGRAMS = ["yaml", "uint8array-extras"];

const { exports, dependencies } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8")) as {
  exports: Record<string, { default?: string; require?: string }>;
  dependencies: Record<string, string>;
};
const scratch = mkdtempSync(join(tmpdir(), "holdfast-file-tracing-"));
/** Each file is analyzed once. */
const cache = {};
let traced: ReadonlySet<string>;

async function trace(entries: readonly string[], ignore: readonly string[] = []): Promise<ReadonlySet<string>> {
  const files = entries.map((entry) => join(ROOT, entry));
  return (await nodeFileTrace(files, { base: ROOT, processCwd: scratch, cache, ignore: [...ignore] })).fileList;
}

beforeAll(async () => {
  prepareBuild();
  traced = await trace(["dist/index.js"]);
}, 240_000);
afterAll(() => rmSync(scratch, { recursive: true, force: true }));

it("finds every file and dependency that a program can load", async () => {
  const found = await trace(Object.values(exports).flatMap((entry) => entry.default ?? []));
  const files = readdirSync(join(ROOT, "dist"), { recursive: true, encoding: "utf8" })
    .map((file) => `dist/${file}`)
    .filter((file) => statSync(join(ROOT, file)).isFile() && !NOT_CHECKED.some((pattern) => pattern.test(file)));
  const packages = Object.keys(dependencies).filter((name) => !NOT_FOR_PROGRAMS.includes(name));
  expect([...files, ...packages.map((name) => `node_modules/${name}/package.json`)].filter((file) => !found.has(file))).toEqual([]);
});

it.each([".", "./fastify", "./testing"])("finds the worker thread from %s, also from CommonJS", async (name) => {
  const found = await trace([exports[name]?.require ?? ""], ["dist/library.cjs", "node_modules/**"]);
  expect(found).toContain("dist/embed/thread/worker.js");
});

/** Runs with nothing but `files`. Returns all output, which includes warnings. */
async function runWith(files: Iterable<string>, code: string): Promise<string> {
  const folder = mkdtempSync(join(scratch, "deployed-"));
  for (const file of files) cpSync(join(ROOT, file), join(folder, file.startsWith("node_modules/") ? "" : "node_modules/holdfast", file));
  writeFileSync(join(folder, "features.mjs"), LAZY_FEATURES);
  writeFileSync(join(folder, "main.mjs"), code);
  const program = new Program([process.execPath, "main.mjs"], { cwd: folder });
  try {
    await program.says(/done/, 60_000);
    return program.output();
  } finally {
    await program.kill();
  }
}

it("the traced files suffice for the features that load on demand", async () => {
  const code = 'import { useLazyFeatures } from "./features.mjs"; console.log(await useLazyFeatures(process.cwd()));';
  expect(await runWith(traced, code)).toBe("done\n");
}, 120_000);

it("a member warns if the file lock's library is missing", async () => {
  const code = `import { startEtcd } from "holdfast";
    await (await startEtcd({ listenClientUrls: [], listenPeerUrls: [] }, { onWarning: console.log })).ready;
    console.log("done");`;
  const files = [...traced].filter((file) => !file.includes("fs-native-extensions"));
  expect(await runWith(files, code)).toMatch(/^HOLDFAST_FILE_LOCKS the package fs-native-extensions is missing/);
}, 120_000);
