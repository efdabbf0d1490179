/**
 * Follows the tutorial in a project outside the checkout. Its files import each other and run as
 * several processes, so guide.test.ts cannot run them. A `js` fence is the file that its first line
 * names. A `console` fence has commands and their output.
 */
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { promisify } from "node:util";
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { IS_FULL } from "../support/amounts.ts";
import { prepareBuild, ROOT } from "../support/built.ts";
import { freePorts } from "../support/free-ports.ts";
import { eventually } from "../support/waiting.ts";

let project: string;
let page: string;

beforeAll(async () => {
  prepareBuild();
  const firstPort = await freePorts(6);
  page = readFileSync(join(ROOT, "docs/guides/tutorial.md"), "utf8").replace(/\b710(\d)\b/g, (_, n) => `${firstPort + Number(n)}`);
  project = mkdtempSync(join(tmpdir(), "holdfast-tutorial-"));
  mkdirSync(join(project, "node_modules"));
  symlinkSync(ROOT, join(project, "node_modules/holdfast"), "junction");
  for (const [, name = "", code = ""] of page.matchAll(/```js\n\/\/ (\S+)\n([\s\S]*?)```/g)) writeFileSync(join(project, name), code);
  await runLine("init");
}, 120_000);

afterAll(() => rmSync(project, { recursive: true, force: true }));

/** Runs the page's shell line with that command of `holdfastutl`. */
async function runLine(command: string): Promise<void> {
  const line = new RegExp(`^.*npx holdfastutl ${command} .*$`, "m").exec(page)?.[0] ?? "false";
  const script = line.replace("npx holdfastutl", '"$NODE" node_modules/holdfast/dist/cli/etcdutl.js');
  await promisify(execFile)("sh", ["-ec", script], { cwd: project, env: { NODE: process.execPath }, timeout: 120_000 });
}

/** The commands that start with `prefix`, without it. */
function commands(prefix: string): { args: string; output: string }[] {
  return [...page.matchAll(new RegExp(`^\\$ ${prefix} (.*)\\n([^$\`]*)`, "gm"))].map(([, args = "", output = ""]) => ({ args, output }));
}

/** Resolves when the replica is ready. */
async function startReplica(n: number) {
  const child = spawn(process.execPath, ["--env-file=.env", "server.mjs", `${n}`], { cwd: project, env: {} });
  onTestFinished(() => void child.kill("SIGKILL"));
  const [closed, errors] = [once(child, "close"), child.stderr.toArray()];
  const ended = closed.then(async ([code]) => ({ code, stderr: (await errors).join("") }));
  expect(await Promise.race([once(child.stdout, "data").then(String), ended])).toEqual(`ready, process ${child.pid}\n`);
  return {
    stop(signal: NodeJS.Signals) {
      child.kill(signal);
      return ended;
    },
  };
}

import { openUnusedConnection } from "../support/unused-connection.ts";

const startAll = () => Promise.all([startReplica(0), startReplica(1), startReplica(2)]);

describe("the tutorial", { timeout: 180_000 }, () => {
  it("prints what it shows, and passes its test", async () => {
    expect(commands("node")).toHaveLength(3);
    for (const { args, output } of commands("node")) {
      const printed = await promisify(execFile)(process.execPath, args.split(" "), { cwd: project, env: {}, timeout: 60_000 });
      expect(printed).toEqual({ stdout: output || expect.stringContaining("pass 1"), stderr: "" });
    }
  });

  it("runs three replicas, which the release check also crashes and restores", async () => {
    const requests = commands("curl -X POST");
    async function sendNext(count: number): Promise<void> {
      expect(requests.length).toBeGreaterThanOrEqual(count);
      for (const { args, output } of requests.splice(0, count)) expect(await (await fetch(args, { method: "POST" })).text()).toBe(output);
    }

    const replicas = await startAll();
    await sendNext(2);

    if (IS_FULL) {
      await replicas[0].stop("SIGKILL");
      await sendNext(1);
      replicas[0] = await startReplica(0);
      await sendNext(1);
    }

    await openUnusedConnection(commands("curl -X POST")[0]?.args.replace(/(:\d+).*/, "$1") ?? "");
    // A reader needs a few seconds to reach the last terminal, and that replica loses its leader.
    for (const [at, { stop }] of replicas.entries()) {
      if (IS_FULL && at === 2) await setTimeout(4000);
      expect(await stop("SIGINT")).toMatchObject({ code: 0 });
    }
    expect(readdirSync(join(project, ".backup"))).not.toEqual([]);
    if (!IS_FULL) return;

    rmSync(join(project, ".data"), { recursive: true });
    const starting = startAll();
    await eventually("a replica has locked its directory", () => existsSync(join(project, ".data/0/member")));
    await runLine("recover");
    const restored = await starting;
    await sendNext(1);
    const ends = await Promise.all(restored.map(({ stop }) => stop("SIGKILL")));
    expect(ends.map(({ stderr }) => stderr).join("")).toMatch(/HOLDFAST_RECOVERED/);
    expect(requests).toEqual([]);
  });
});
