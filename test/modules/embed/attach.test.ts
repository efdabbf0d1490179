/** `attach` and `holdfastctl --data-dir`: clients that find a member by its data directory. */
import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { promisify } from "node:util";
import { beforeAll, expect, it, onTestFinished } from "vitest";
import { runTool, type Tool } from "../../../src/cli/cobra/command.ts";
import type { ToolIo } from "../../../src/cli/cobra/tool-io.ts";
import { ctlTool } from "../../../src/cli/ctl/tool.ts";
import { utlTool } from "../../../src/cli/utl/tool.ts";
import { hostFileOf, readHostFile } from "../../../src/embed/transports/host-file.ts";
import { type AttachOptions, attach, type EtcdClient, type JoinConfig, type Replica, startEtcd } from "../../../src/index.ts";
import { prepareBuild, ROOT } from "../../support/built.ts";
import { eventually } from "../../support/waiting.ts";
import { recordingIo } from "../cli/ctl/support.ts";
import { Deployment, LONG, read } from "./deployment.ts";

const PACKAGE = JSON.stringify(pathToFileURL(join(ROOT, "dist/index.js")).href);

beforeAll(prepareBuild, 600_000);

async function attached(options: AttachOptions): Promise<EtcdClient> {
  const client = await attach(options);
  onTestFinished(() => client.close());
  return client;
}

function application(config: JoinConfig): ChildProcess {
  const source = `await (await import(${PACKAGE})).joinCluster(${JSON.stringify(config)})`;
  const child = spawn(process.execPath, ["--input-type=module", "-e", source], { stdio: "ignore" });
  onTestFinished(() => kill(child));
  return child;
}

async function kill(child: ChildProcess): Promise<void> {
  if (child.kill("SIGKILL")) await once(child, "exit");
}

/** Resolves with the output when the script has exited by itself. */
async function script(body: string): Promise<string> {
  const args = ["--input-type=module", "-e", `import { attach } from ${PACKAGE}; ${body}`];
  return (await promisify(execFile)(process.execPath, args, { timeout: 60_000 })).stdout;
}

async function run(tool: Tool<ToolIo>, words: readonly string[], environment: Record<string, string> = {}): Promise<string> {
  const { io, stdout, stderr } = recordingIo({ environment });
  return `${await runTool(tool, words, io, io)}: ${stdout()}${stderr()}`;
}

function filesOf(directory: string): string[] {
  return readdirSync(directory, { recursive: true, encoding: "utf8" }).map((name) => `${name} ${statSync(join(directory, name)).ctimeMs}`);
}

it("a client waits for the application, follows it across a crash, and never hosts", LONG, async () => {
  const dataDir = (await Deployment.create()).dataDir(0);
  const attaching = attached({ dataDir, waitMs: 60_000, timeoutMs: 60_000 });
  const first = application({ dataDir });
  const client = await attaching;
  const view = client.view("k");
  await view.atLeast((await client.put("k", "before")).revision);

  await kill(first);
  const files = filesOf(dataDir);
  await expect(attach({ dataDir })).rejects.toMatchObject({
    reason: "member-not-running",
    message: expect.stringContaining(`${first.pid}`),
  });
  await expect(client.get("k", { timeoutMs: 500 })).rejects.toThrow();
  expect(filesOf(dataDir)).toEqual(files);

  const writing = client.put("k", "after");
  application({ dataDir });
  await view.atLeast((await writing).revision);
  expect(view.get("k")?.value).toBe("after");
  const body = `const client = await attach(${JSON.stringify({ dataDir })}); console.log((await client.get("k")).value); client.close();`;
  expect(await script(body)).toBe("after\n");
});

it("a call waits while no process hosts, and says so at its deadline", async () => {
  const deployment = await Deployment.create();
  const first = await deployment.join({});
  const client = await attached({ dataDir: deployment.dataDir(0) });
  await first.close();
  const cause = { message: expect.stringContaining("no member of joinCluster runs") };
  await expect(client.put("k", "lost", { timeoutMs: 500 })).rejects.toMatchObject({ cause });
  const [, second] = await Promise.all([client.put("k", "1"), deployment.join({})]);
  expect(await read(second, "k")).toBe("1");
});

it("attach says why it finds no member, and creates nothing", async () => {
  const deployment = await Deployment.create();
  const failure = (dataDir: string): Promise<unknown> => attach({ dataDir }).catch((error: unknown) => error);
  const dataDir = deployment.dataDir(0);
  expect(await failure(dataDir)).toMatchObject({ reason: "not-a-data-directory" });
  expect(existsSync(dataDir)).toBe(false);
  await expect(attach({ dataDir, waitMs: 200 })).rejects.toMatchObject({ reason: "not-a-data-directory" });
  await expect(attach({ dataDir, waitMs: 60_000, signal: AbortSignal.timeout(50) })).rejects.toMatchObject({ name: "TimeoutError" });

  const replica = await deployment.join({});
  const host = readHostFile(dataDir);
  await replica.close();
  expect(await failure(dataDir)).toMatchObject({ reason: "member-not-running" });
  writeFileSync(hostFileOf(dataDir), JSON.stringify({ ...host, hostname: "other-machine" }));
  expect(await failure(dataDir)).toMatchObject({ reason: "member-elsewhere", message: expect.stringContaining("other-machine") });

  await using _server = await startEtcd({ dataDir: deployment.dataDir(1), listenClientUrls: [], listenPeerUrls: [] });
  expect(await failure(deployment.dataDir(1))).toMatchObject({ reason: "member-not-shared" });

  await using _waiting = await deployment.waiting(2, [2, 3], deployment.address(3));
  expect(await failure(deployment.dataDir(2))).toMatchObject({
    reason: "not-ready",
    message: expect.stringContaining(deployment.address(3)),
  });
});

it("attach names the missing permission", async () => {
  const dataDir = (await Deployment.create()).dataDir(0);
  mkdirSync(join(dataDir, "host"), { recursive: true });
  writeFileSync(hostFileOf(dataDir), "{}");
  chmodSync(hostFileOf(dataDir), 0);
  // The first call loads the code, which the other user may not be allowed to read.
  const call = `await attach(${JSON.stringify({ dataDir })}).catch((error) => error.reason)`;
  expect(await script(`${call}; if (process.getuid() === 0) process.setuid(65534); console.log(${call});`)).toBe(
    "data-directory-unreadable\n",
  );
});

it("holdfastctl and recover work on an application without ports", LONG, async () => {
  const deployment = await Deployment.create();
  const backupUrl = pathToFileURL(join(deployment.root, "continuous")).href;
  const app = await deployment.join({ backupUrl });
  const [dataDir, backup] = [deployment.dataDir(0), join(deployment.root, "backup.db")];
  const ctl = (...words: string[]): Promise<string> => run(ctlTool, ["--data-dir", dataDir, ...words]);
  expect(await ctl("put", "k", "saved")).toBe("0: OK\n");
  const withVariable = await run(ctlTool, ["--data-dir", dataDir, "get", "k"], { ETCDCTL_DATA_DIR: deployment.root });
  expect(withVariable).toMatch(/^0: .*k\nsaved\n/s);
  expect(withVariable).toContain("unrecognized environment variable");
  expect(await ctl("member", "list")).toContain(`0: ${app.id}`);
  expect(await ctl("endpoint", "status", "--cluster")).toContain(`0: dir://${dataDir}, ${app.id}`);
  expect(await ctl("doctor")).toMatch(/^0: Cluster healthy/);
  expect(await ctl("snapshot", "save", backup)).toMatch(/^0: Snapshot saved/);

  const { revision } = await app.client.put("k", "good");
  await app.client.put("k", "bad");
  const restore = ["restore-prefix", "k", "--from", backupUrl, "--to-revision", String(revision), "--overwrite", "--yes"];
  await eventually("the backup has the revision", async () => (await ctl(...restore)).startsWith("0: "));
  expect(await read(app, "k")).toBe("good");
  expect(await run(utlTool, ["recover", "--data-dir", dataDir, "--snapshot", backup, "--yes"])).toMatch(/^0: /);
  expect(await ctl("get", "k")).toBe("0: k\nsaved\n");

  expect(await ctl("get", "k", "--endpoints", deployment.address(1))).toMatch(/^128: .*cannot be combined/);
  await app.close();
  expect(await ctl("get", "k", "--dial-timeout", "100ms")).toMatch(/^2: .*no member of joinCluster runs/);
  expect(await ctl("doctor", "--dial-timeout", "100ms")).toMatch(/^3: /);
});

it("the directory replaces the secret, but not the credentials", async () => {
  const deployment = await Deployment.create();
  const [dataDir, credentials] = [deployment.dataDir(0), { username: "root", password: "pw" }];
  await deployment.start(0, [0], { secret: "s".repeat(43), bcryptCost: 4 });
  const ctl = (...words: string[]): Promise<string> => run(ctlTool, ["--data-dir", dataDir, ...words]);
  await ctl("user", "add", "root:pw");
  expect(await ctl("auth", "enable")).toMatch(/^0: /);
  await expect((await attached({ dataDir })).put("k", "1")).rejects.toMatchObject({ reason: "user-empty" });
  await (await attached({ dataDir, credentials })).put("k", "1");
  expect(await ctl("get", "k", "--user", "root:pw")).toBe("0: k\n1\n");
  expect(await ctl("doctor", "--user", "root:pw")).toMatch(/^0: Cluster healthy/);
  expect(readFileSync(hostFileOf(dataDir), "utf8")).not.toContain("sss");
});

it("doctor and recover reach a replica that has started without a quorum, and reads do not", LONG, async () => {
  const deployment = await Deployment.create();
  const dataDir = deployment.dataDir(0);
  const start = (at: number): Promise<Replica> => deployment.start(at, [0, 1, 2]);
  const replicas = await Promise.all([start(0), start(1), start(2)]);
  await deployment.untilVoters(replicas[0], [0, 1, 2]);
  await replicas[0].client.put("k", "kept");
  for (const replica of replicas.reverse()) await replica.close();

  const alone = start(0);
  await eventually("it waits for a quorum", () => readHostFile(dataDir)?.waitingFor?.includes("quorum"));
  const ctl = (...words: string[]): Promise<string> => run(ctlTool, ["--data-dir", dataDir, "--dial-timeout", "1s", ...words]);
  expect(await ctl("doctor")).toMatch(/^2: Cluster unavailable.*1 of 3/s);
  expect(await ctl("endpoint", "status")).toMatch(/^0: dir:/);
  expect(await ctl("get", "k", "--consistency", "s")).toMatch(/^2: .*not ready.*quorum/);
  expect(await run(utlTool, ["recover", "--data-dir", dataDir, "--yes"])).toMatch(/^0: /);
  await alone;
  expect(await ctl("get", "k")).toBe("0: k\nkept\n");
});
