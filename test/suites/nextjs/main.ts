/**
 * Follows docs/guides/nextjs.md in a real Next.js application. Options, such as `--webpack`, go to
 * `next dev` and `next build`.
 */
import assert from "node:assert/strict";
import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { eventually } from "../../support/waiting.ts";
import { createApplication, NEXT, run, type Site, withServer } from "./application.ts";

const MAILS = 20;
const STANDALONE = ".next/standalone/server.js";

const options = process.argv.slice(2);
const scratch = mkdtempSync(join(tmpdir(), "holdfast-nextjs-"));
const project = join(scratch, "project");
const production = { DATA_DIR: join(scratch, "volume"), NEXT_MANUAL_SIG_HANDLE: "true" };
let passed = 0;

async function step(name: string, check: () => Promise<unknown>): Promise<void> {
  await check();
  passed += 1;
  console.log(`ok: ${name}`);
}

async function expectVisit({ get }: Site, count: number): Promise<void> {
  assert.equal(/visit (\d+)\./.exec(await get("/"))?.[1], String(count));
}

/** Adds a job, and returns the word that its handler prints. */
async function handle({ program, get }: Site, to: string): Promise<string> {
  assert.equal(await get(`/mail?to=${to}`), "added");
  return eventually(`the job for ${to} runs`, () => new RegExp(`(\\w+) ${to}$`, "m").exec(program.stdout)?.[1]);
}

async function editHandler(site: Site): Promise<void> {
  await expectVisit(site, 1);
  assert.equal(await handle(site, "first"), "sending");
  const file = join(project, "lib/jobs.ts");
  writeFileSync(file, readFileSync(file, "utf8").replace('"sending"', '"edited"'));
  let probes = 0;
  await eventually("the edited handler runs", async () => (await handle(site, `probe${probes++}`)) === "edited");
  for (let mail = 0; mail < MAILS; mail++) assert.equal(await handle(site, `mail${mail}`), "edited");
  await expectVisit(site, 2);
}

async function build(): Promise<void> {
  const unused = join(scratch, "build-data");
  const output = await run(project, [process.execPath, NEXT, "build", ...options], { DATA_DIR: unused });
  assert.doesNotMatch(output, /warning/i);
  assert.ok(!existsSync(unused), "the build has started a member");
  const copied = readdirSync(join(project, ".next/standalone"), { recursive: true, encoding: "utf8" });
  assert.deepEqual(
    copied.filter((file) => /(^|\/)member\/(wal|snap)$/.test(file)),
    [],
    "the build has copied the data of next dev",
  );
}

/** The server must find its data, run a job, and shut down gracefully without a warning. */
async function serve(cwd: string, args: readonly string[], env: NodeJS.ProcessEnv, visit: number): Promise<void> {
  const program = await withServer(cwd, args, env, async (site) => {
    await expectVisit(site, visit);
    assert.equal(await handle(site, "jane"), "edited");
    if (env.FEATURES_DIR !== undefined) assert.equal(await site.get("/features"), "done");
  });
  assert.doesNotMatch(program.output(), /HoldfastWarning/);
  assert.equal(program.ending?.code, 0, program.output());
}

try {
  await step("the tarball installs", () => createApplication(project));
  await step("next dev runs only the edited handler", () =>
    withServer(project, [NEXT, "dev", "-H", "127.0.0.1", ...options], {}, editHandler),
  );
  await step("next build starts no member", build);
  await step("the standalone server runs", () => serve(project, [STANDALONE], production, 1));
  await step("a relative dataDir is rejected", () =>
    withServer(project, [STANDALONE], {}, ({ program }) => program.prints("which the next build deletes")),
  );
  await step("a second build starts no member", build);
  await step("the data survives the build", () => serve(project, [STANDALONE], production, 2));
  await step("next start finds the same data", () => serve(project, [NEXT, "start", "-H", "127.0.0.1"], production, 3));
  const image = join(scratch, "image");
  cpSync(join(project, ".next/standalone"), image, { recursive: true, verbatimSymlinks: true });
  await step("the hints for file tracers do not break a build that bundles holdfast", () => {
    writeFileSync(join(project, "next.config.ts"), 'export default { serverExternalPackages: ["level"] };');
    return run(project, [process.execPath, NEXT, "build", ...options]);
  });
  await step("a copy of the output has every feature, and may hold a volume", () => {
    rmSync(project, { recursive: true });
    return serve(image, ["server.js"], { ...production, DATA_DIR: "data", FEATURES_DIR: join(scratch, "features") }, 1);
  });
  console.log(`${passed} passed, 0 failed`);
} finally {
  rmSync(scratch, { recursive: true, force: true });
}
