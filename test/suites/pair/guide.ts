/** Runs the shell blocks of docs/guides/two-machines.md as they are written. */
import assert from "node:assert/strict";
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../../support/built.ts";
import { shellBlocks } from "../../support/guide.ts";
import { until } from "../examples/disasters/deployment.ts";
import type { Host, Pair } from "./pair.ts";

const blocks = (heading: string): readonly string[] => shellBlocks("guides/two-machines", heading);

export async function followGuide(pair: Pair): Promise<void> {
  const [first, second] = pair.list;
  const [prepare = "", serve = ""] = blocks("Starting the pair");
  const [[doctor = ""], [recover = ""]] = [blocks("Checking that it is protected"), blocks("If only the outdated machine returns")];
  const hosts = { HOST_A: pair.machines.peer(0), HOST_B: pair.machines.peer(1) };
  const env = { ...process.env, ...hosts, BACKUP_URL: pair.bucket.url, PATH: `${installCommands(pair.directory)}:${process.env.PATH}` };
  const start = (host: Host): void => host.serve(["bash", "-ec", serve], { ...env, HOST: pair.machines.peer(host.at) });
  const shell = async (host: Host, script: string): Promise<string> => {
    const program = host.run(["bash", "-ec", script], env);
    await program.ended;
    return program.output();
  };
  const untilPrinted = (host: Host, script: string, text: RegExp): Promise<unknown> =>
    until(`${host.name} prints ${text}`, async () => assert.match(await shell(host, script), text) ?? true);

  await first.run(["bash", "-ec", prepare], env).succeeds();
  copyFileSync(join(first.home, "cluster.secret"), join(second.home, "cluster.secret"));
  for (const host of pair.list) start(host);
  await untilPrinted(first, doctor, /Failure tolerance: +1/);

  await first.process?.kill();
  await untilPrinted(second, "holdfastctl --cluster-secret-file cluster.secret put written alone", /^OK$/m);
  await untilPrinted(second, doctor, /The pair runs unprotected/);

  await second.process?.kill();
  start(first);
  await first.process?.prints("may have continued alone", 120_000);
  await first.run(["bash", "-ec", `${recover.trim()} --yes`], env).succeeds();
  start(second);
  await untilPrinted(first, doctor, /Failure tolerance: +1/);
  assert.equal((await pair.bucket.record())?.generation.number, 2);
}

/** Returns the directory with the package's commands. */
function installCommands(directory: string): string {
  const { bin } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8")) as { bin: Record<string, string> };
  const path = join(directory, "bin");
  mkdirSync(path);
  for (const [name, file] of Object.entries(bin))
    writeFileSync(join(path, name), `#!/bin/sh\nexec '${process.execPath}' '${join(ROOT, file)}' "$@"\n`, { mode: 0o755 });
  return path;
}
