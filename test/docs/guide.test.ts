/**
 * Every program in docs/guides is compiled and run, and prints what the guide says. See
 * test/docs/snippets.ts for what the fences mean.
 */
import { type ChildProcess, type ExecFileException, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { transformSync } from "esbuild";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { startTestCluster, startTestEtcd } from "../../src/testing/index.ts";
import { prepareBuild, programOf, ROOT } from "../support/built.ts";
import { freePorts } from "../support/free-ports.ts";
import { checkedOnce, filesIn, PACKAGE_TYPES } from "../support/known-good.ts";
import { type Snippet, snippetsOf } from "./snippets.ts";

const GUIDE = join(ROOT, "docs/guides");
/** Inside of the package, so that packages resolve as they do for a program beside it. */
const BUILD = join(ROOT, `.build/guide-${process.pid}`);

/** Looks for tests nowhere else: the repository is large. */
const VITEST_CONFIG = `export default { test: { dir: ${JSON.stringify(BUILD)}, include: ["*.test.mjs"], exclude: [] } };\n`;

const documents = readdirSync(GUIDE)
  .filter((file) => file.endsWith(".md"))
  .map((file) => ({
    name: file.slice(0, -3),
    snippets: snippetsOf(file.slice(0, -3), readFileSync(join(GUIDE, file), "utf8")),
  }));
const all = documents.flatMap(({ snippets }) => snippets);

let scratch: string;
beforeAll(() => {
  prepareBuild();
  scratch = mkdtempSync(join(tmpdir(), "holdfast-guide-"));
  mkdirSync(BUILD, { recursive: true });
  const tsconfig = {
    extends: "../../tsconfig.json",
    compilerOptions: { noUnusedLocals: false },
    include: ["*.ts", "../../types"],
  };
  writeFileSync(join(BUILD, "tsconfig.json"), JSON.stringify(tsconfig));
  for (const snippet of all) writeFileSync(join(BUILD, `${snippet.name}.ts`), snippet.code);
}, 120_000);

afterAll(() => {
  rmSync(BUILD, { recursive: true, force: true });
  rmSync(scratch, { recursive: true, force: true });
});

/** Writes the code as JavaScript, and gives the file. */
function compiled({ name, kind }: Snippet, code: string): string {
  const file = join(BUILD, `${name}${kind === "vitest" ? ".test" : ""}.mjs`);
  writeFileSync(file, transformSync(code, { loader: "ts", format: "esm", target: "node26" }).code);
  return file;
}

interface Ended {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

function runNode(args: readonly string[], cwd: string, timeout = 60_000): Promise<Ended> {
  return new Promise((resolve) => {
    const env = { ...process.env, NODE_TEST_CONTEXT: undefined, NO_COLOR: "1" };
    execFile(process.execPath, args, { cwd, timeout, env, maxBuffer: 1 << 24 }, (error: ExecFileException | null, stdout, stderr) => {
      const code = error === null ? 0 : typeof error.code === "number" ? error.code : -1;
      resolve({ code, stdout, stderr: error?.killed === true ? `${stderr}\nit did not end by itself` : stderr });
    });
  });
}

const SERVED = /http:\/\/(?:127\.0\.0\.1|localhost):(2379|22379|32379)\b/g;
/** Where members of the guide's clusters hear each other. */
const PEERS = /http:\/\/127\.0\.0\.1:(2380|22380|32380)\b/g;
const DATA = /"\/var\/lib\/([\w/.-]+)"/g;
const EXAMPLE = /"(examples\/[\w/.-]+)"/g;

/**
 * The program with servers of this machine in the place of those in the text; closes them when it
 * has run.
 */
async function prepared(snippet: Snippet): Promise<{ file: string; close(): Promise<void> }> {
  const wanted = new Set([...snippet.code.matchAll(SERVED)].map(([, port]) => port));
  let endpoints: readonly string[] = [];
  let close = async (): Promise<void> => undefined;
  if (wanted.has("22379") || wanted.has("32379")) {
    const cluster = await startTestCluster({ listen: true });
    endpoints = cluster.endpoints;
    close = () => cluster.close();
  } else if (wanted.has("2379")) {
    const etcd = await startTestEtcd({ listen: true });
    endpoints = etcd.endpoints;
    close = () => etcd.close();
  }
  const ports = ["2379", "22379", "32379"];
  const peers = new Map<string, string>();
  for (const [, port = ""] of snippet.code.matchAll(PEERS)) if (!peers.has(port)) peers.set(port, `http://127.0.0.1:${await freePorts(1)}`);
  const code = snippet.code
    .replace(PEERS, (_, port: string) => peers.get(port) as string)
    .replace(SERVED, (_, port: string) => endpoints[ports.indexOf(port)] as string)
    .replace(DATA, (_, path: string) => JSON.stringify(join(scratch, snippet.name, path)))
    .replace(EXAMPLE, (_, path: string) => JSON.stringify(join(ROOT, path)));
  return { file: compiled(snippet, code), close };
}

/** A process that runs programs as they come. */
class Runner {
  stderr = "";
  readonly #child: ChildProcess;
  readonly #lines: AsyncIterator<string>;
  readonly #ended: Promise<unknown[]>;

  constructor(path: string) {
    const child = spawn(process.execPath, [path, scratch], { env: { ...process.env, NODE_TEST_CONTEXT: undefined, NO_COLOR: "1" } });
    child.stderr.setEncoding("utf8").on("data", (text: string) => {
      this.stderr += text;
    });
    this.#child = child;
    this.#lines = createInterface(child.stdout)[Symbol.asyncIterator]();
    this.#ended = once(child, "close");
  }

  async run(file: string): Promise<{ readonly printed?: string; readonly error?: string }> {
    this.#child.stdin?.write(`${file}\n`);
    for (;;) {
      const { value, done } = await this.#lines.next();
      if (done === true) return { error: `the process ended: ${this.stderr}` };
      if (value.startsWith("{")) return JSON.parse(value);
    }
  }

  /** Its status, when it has ended by itself. */
  async end(): Promise<unknown> {
    this.#child.stdin?.end();
    return (await this.#ended)[0];
  }

  kill(): void {
    this.#child.kill("SIGKILL");
  }
}

describe("the guide", () => {
  let runner: Runner;
  beforeAll(async () => {
    runner = new Runner((await programOf("test/docs/run-snippets.ts")).path);
  });
  afterAll(() => runner.kill());

  it("compiles", async () => {
    const tsc = join(ROOT, "node_modules/typescript/bin/tsc");
    const read = [
      ...PACKAGE_TYPES,
      ...filesIn("docs/guides").filter((path) => path.endsWith(".md")),
      "test/docs/run-snippets.ts",
      "test/docs/snippets.ts",
      "test/docs/guide.test.ts",
    ];
    await checkedOnce("guide", read, async () => {
      const { code, stdout } = await runNode([tsc, "-p", join(BUILD, "tsconfig.json"), "--noEmit"], ROOT, 120_000);
      const named = all.reduce((text, { name, place }) => text.replaceAll(`${name}.ts`, `${place} `), stdout);
      expect(named).toBe("");
      expect(code).toBe(0);
    });
  }, 120_000);

  it.each(documents)(
    "runs: $name",
    async ({ snippets }) => {
      const programs = snippets.filter(({ kind }) => kind === "program");
      const ready = await Promise.all(programs.map(prepared));
      const tests = snippets.filter(({ kind }) => kind === "vitest" || kind === "node:test");
      try {
        if (programs.length > 0) {
          for (const [i, { place, output }] of programs.entries()) {
            const { error, printed } = await runner.run((ready[i] as { file: string }).file);
            expect({ place, error }).toEqual({ place, error: undefined });
            if (output !== undefined) expect({ place, printed }).toEqual({ place, printed: output });
          }
          expect(runner.stderr).toBe("");
        }
        for (const snippet of tests) {
          const args =
            snippet.kind === "vitest"
              ? [join(ROOT, "node_modules/vitest/vitest.mjs"), "run", "--root", ROOT, "--config", join(BUILD, "vitest.config.mjs")]
              : ["--test"];
          if (snippet.kind === "vitest") writeFileSync(join(BUILD, "vitest.config.mjs"), VITEST_CONFIG);
          const ended = await runNode([...args, compiled(snippet, snippet.code)], ROOT);
          expect({ place: snippet.place, ...ended, ...(ended.code === 0 ? { stdout: "", stderr: "" } : {}) }).toEqual({
            place: snippet.place,
            code: 0,
            stdout: "",
            stderr: "",
          });
        }
      } finally {
        await Promise.all(ready.map(({ close }) => close()));
      }
    },
    120_000,
  );

  it("closes all that it opens: the process of its programs ends by itself", async () => {
    expect({ code: await runner.end(), stderr: runner.stderr }).toEqual({ code: 0, stderr: "" });
  });
});
