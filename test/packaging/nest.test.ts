/**
 * Installs the tarball into the project in `nest`, which has NestJS's default Jest setup and
 * TypeScript 6. This needs the npm registry.
 */
import { execFile } from "node:child_process";
import { cpSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { prepareBuild, ROOT } from "../support/built.ts";

const TIMEOUT_MS = 400_000;

describe("a NestJS project", { timeout: TIMEOUT_MS }, () => {
  let project: string;

  /** Resolves with the output if the command exits by itself with status 0. */
  function run(command: string, ...args: string[]): Promise<string> {
    return new Promise((resolve, reject) => {
      const options = { cwd: project, timeout: TIMEOUT_MS, env: { ...process.env, NODE_OPTIONS: "", FORCE_COLOR: "0" } };
      execFile(command, args, options, (error, stdout, stderr) =>
        error === null ? resolve(stdout + stderr) : reject(new Error(error.message + stdout)),
      );
    });
  }

  beforeAll(async () => {
    prepareBuild();
    project = mkdtempSync(join(tmpdir(), "holdfast-nest-"));
    cpSync(join(ROOT, "test/packaging/nest"), project, { recursive: true });
    await run("npm", "pack", "--ignore-scripts", "--silent", ROOT);
    const tarball = readdirSync(project).find((name) => name.endsWith(".tgz"));
    await run("npm", "install", "--ignore-scripts", "--prefer-offline", "--no-audit", `./${tarball}`);
  }, TIMEOUT_MS);

  afterAll(() => rmSync(project, { recursive: true, force: true }));

  const jest = (nodeFlags: string[], ...files: string[]): Promise<string> =>
    run(
      process.execPath,
      ...nodeFlags,
      "node_modules/jest/bin/jest.js",
      "--runInBand",
      "--cacheDirectory",
      join(project, "cache"),
      ...files,
    );

  // NestJS itself consists of ES modules, so its projects start Jest with this flag.
  it("passes its Jest tests, and Jest exits by itself", async () => {
    expect(await jest(["--experimental-vm-modules"])).toContain("Test Suites: 2 passed, 2 total");
  });

  it("runs a member in Jest without any flag", async () => {
    expect(await jest([], "member.spec")).toContain("Test Suites: 1 passed, 1 total");
  });

  it.each(["commonjs", "node16", "nodenext"])("compiles the declarations of all entry points with module %s", async (module) => {
    const paths = ["", "/client", "/concurrency", "/console", "/fastify", "/grpc", "/msgpack", "/testing"];
    writeFileSync(join(project, "all.ts"), paths.map((path, i) => `export * as entry${i} from "holdfast${path}";\n`).join(""));
    const flags = [
      "--ignoreConfig",
      "--noEmit",
      "--strict",
      "--esModuleInterop",
      "--target",
      "es2021",
      "--types",
      "node",
      "--module",
      module,
    ];
    expect(await run(process.execPath, "node_modules/typescript/bin/tsc", ...flags, "all.ts")).toBe("");
  });
});
