/** Runs the README's program, the production program and the tour's commands as printed. */
import { spawn, spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { get } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { type EtcdServer, startEtcd } from "../../src/index.ts";
import { freePorts } from "../support/free-ports.ts";
import { holdfastutl } from "../support/operator.ts";
import { openUnusedConnection } from "../support/unused-connection.ts";
import { eventually } from "../support/waiting.ts";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const readme = readFileSync(new URL("../../README.md", import.meta.url), "utf8");
const guide = readFileSync(new URL("../../docs/guides/embedded-cluster.md", import.meta.url), "utf8");
const page = readFileSync(new URL("../../docs/guides/curl-tour.md", import.meta.url), "utf8");

async function newBackupIn(project: string): Promise<string> {
  const url = pathToFileURL(join(project, "backup")).href;
  await holdfastutl(["init", url]);
  return url;
}

interface Curl {
  readonly path: string;
  readonly body: string | undefined;
  readonly stream: boolean;
}

/** The tour's commands, in their order. */
const tour: Curl[] = [...page.matchAll(/^curl -s(N?) http:\/\/127\.0\.0\.1:2379(\S+)(?: -d '([^']*)')?$/gm)].map(
  ([, stream, path = "", body]) => ({
    path,
    body,
    stream: stream === "N",
  }),
);

let server: EtcdServer;

beforeAll(async () => {
  server = await startEtcd({ inMemory: true, listenClientUrls: ["http://127.0.0.1:0"], listenPeerUrls: [] });
  await server.ready;
});

afterAll(async () => {
  await server.close();
});

/** As curl sends it. */
function request({ path, body }: Curl, signal: AbortSignal): Promise<Response> {
  const headers = { "content-type": "application/x-www-form-urlencoded" };
  return fetch(`${server.clientUrls[0]}${path}`, body === undefined ? { signal } : { method: "POST", body, headers, signal });
}

describe("the tour", () => {
  it("works as printed", async () => {
    expect(tour).toHaveLength(17);
    const answers = new Map<Curl, string>();
    for (const curl of tour) {
      const abort = new AbortController();
      const response = await request(curl, abort.signal);
      expect([curl.path, response.status]).toEqual([curl.path, 200]);
      if (!curl.stream) {
        answers.set(curl, await response.text());
        continue;
      }
      let text = "";
      for await (const chunk of response.body ?? []) {
        text += Buffer.from(chunk).toString("utf8");
        if (text.includes('"events"')) break;
      }
      abort.abort();
      answers.set(curl, text);
    }
    const texts = [...answers.values()];
    const printed = JSON.parse(/```json\n([\s\S]*?)```/.exec(page)?.[1] ?? "") as Record<string, unknown>;
    expect(JSON.parse(texts[1] ?? "")).toMatchObject({ ...printed, header: { revision: "2" } });
    expect(JSON.parse(texts[2] ?? "")).toMatchObject({ count: "1" });
    expect(JSON.parse(texts[3] ?? "")).toMatchObject({ succeeded: true });
    const find = (path: string): unknown[] => [...answers].filter(([curl]) => curl.path === path).map(([, text]) => JSON.parse(text));
    expect(find("/v3/kv/range")[2]).toMatchObject({ kvs: [{ value: "d29ybGQ=", mod_revision: "2" }] });
    expect(find("/v3/lease/timetolive")).toMatchObject([{ ID: "123", grantedTTL: "60", keys: ["bG9jaw=="] }]);
    expect([...answers].find(([{ stream }]) => stream)?.[1]).toContain('"value":"d29ybGQ="');
    // The tour unlocks the key that it has locked.
    const [{ key }] = find("/v3/lock/lock") as [{ key: string }];
    expect(tour.find(({ path }) => path === "/v3/lock/unlock")?.body).toContain(key);
    expect(find("/v3/election/campaign")).toMatchObject([{ leader: { name: "Ym9zcw==", lease: "123" } }]);
    expect(find("/v3/election/leader")).toMatchObject([{ kv: { value: "bWU=", lease: "123" } }]);
    expect(find("/health")).toEqual([{ health: "true", reason: "" }]);
    expect(texts.at(-1)).toContain("etcd_server_has_leader");
  });
});

/** A project outside the checkout, with the document's first `js` block as `app.mjs`. */
function createProject(document = guide): string {
  const project = mkdtempSync(join(tmpdir(), "holdfast-readme-"));
  onTestFinished(() => rmSync(project, { recursive: true, force: true }));
  mkdirSync(join(project, "node_modules"));
  symlinkSync(ROOT, join(project, "node_modules/holdfast"), "junction");
  writeFileSync(join(project, "app.mjs"), /```js\n([\s\S]*?)```/.exec(document)?.[1] ?? "");
  return project;
}

it("the README's program prints what its comments say, also on its earlier data", { timeout: 120_000 }, () => {
  const options = { cwd: createProject(readme), env: {}, encoding: "utf8", timeout: 60_000 } as const;
  const stdout = [...readme.matchAll(/console\.log\(.* \/\/ (.*\n)/g)].map(([, line]) => line).join("");
  expect(stdout).toBe("hello\ngoodbye\n");
  for (let run = 0; run < 2; run += 1)
    expect(spawnSync(process.execPath, ["app.mjs"], options)).toMatchObject({ status: 0, stdout, stderr: "" });
});

describe("the production program", { timeout: 120_000 }, () => {
  /** Runs the program during `use`, and expects a clean exit on SIGTERM. */
  async function withProgram<Result>(
    cwd: string,
    env: NodeJS.ProcessEnv,
    use: (url: string, output: () => string) => Promise<Result>,
  ): Promise<Result> {
    const port = await freePorts(1);
    const child = spawn(process.execPath, ["app.mjs"], { cwd, env: { ...env, PORT: `${port}` } });
    onTestFinished(() => void child.kill("SIGKILL"));
    const [closed, errors] = [once(child, "close"), child.stderr.toArray()];
    let output = "";
    child.stdout.on("data", (chunk) => {
      output += chunk;
    });
    const url = `http://127.0.0.1:${port}`;
    await eventually("the program listens", () => textAt(url), 60_000);
    const result = await use(url, () => output);
    child.kill("SIGTERM");
    expect([(await closed)[0], (await errors).join("")]).toEqual([0, ""]);
    return result;
  }

  /** Unlike `fetch`, it can set `Host`. */
  async function textAt(url: string, headers = {}): Promise<string> {
    const [response] = await once(get(url, { headers }), "response");
    return (await response.toArray()).join("");
  }

  /** Returns the first response that `isExpected` accepts, and stops the program. */
  function serve(cwd: string, env: NodeJS.ProcessEnv, isExpected: RegExp, path = "/", headers = {}): Promise<string> {
    return withProgram(cwd, env, async (url) => {
      let text = "";
      const responds = async (): Promise<boolean> => {
        text = await textAt(url + path, headers);
        return isExpected.test(text);
      };
      await eventually("the program responds", responds, 60_000);
      return text;
    });
  }

  it("stops although a connection is open", () => withProgram(createProject(), {}, (url) => openUnusedConnection(url)));

  it("serves the development console only with the printed password, also to requests that look local", () =>
    withProgram(createProject(), {}, async (url, output) => {
      const open = (headers = {}): Promise<string> => textAt(`${url}/holdfast/console/`, { accept: "text/html", ...headers });
      expect(await open()).toBe("Unauthorized\n");
      await eventually("the password is printed", () => output().includes("\n"));
      const password = /password (\w{32})\n/.exec(output())?.[1];
      expect(await open({ authorization: `Basic ${btoa(`me:${password}`)}` })).toContain("<html");
    }));

  it("prints no password in production", async () => {
    const project = createProject();
    const program = readFileSync(join(project, "app.mjs"), "utf8").replace("dns: PEERS_DNS,", "");
    writeFileSync(join(project, "app.mjs"), program);
    const env = { NODE_ENV: "production", PEERS_DNS: "app", BACKUP_URL: await newBackupIn(project) };
    await withProgram(project, env, async (_, output) => {
      await eventually("the program has reported its console", () => output().includes("\n"));
      expect(output()).toBe("holdfast console: closed, because no password is set\n");
    });
  });

  it("runs as printed, without variables", async () => {
    const project = createProject();
    expect(await serve(project, {}, /Z\n/)).toMatch(/^last report: \d{4}-.*[05]\.000Z\n$/);
    // nodemon would restart the program for a JSON file in any other directory.
    expect(readdirSync(project).filter((name) => !name.startsWith("."))).toEqual(["app.mjs", "node_modules"]);
  });

  it("exits quietly on Ctrl-C during its start", () => {
    const cwd = createProject();
    const interrupt = 'process.on("newListener", (name) => name === "SIGINT" && setImmediate(() => process.emit(name)));';
    writeFileSync(join(cwd, "interrupt.cjs"), interrupt);
    const options = { cwd, env: { PORT: "0" }, encoding: "utf8", timeout: 60_000 } as const;
    const { status, stderr } = spawnSync(process.execPath, ["--require", join(cwd, "interrupt.cjs"), "app.mjs"], options);
    expect([status, stderr]).toEqual([0, ""]);
  });

  it("keeps its data across a restart, with a backup", async () => {
    const project = createProject();
    const env = { BACKUP_URL: await newBackupIn(project) };
    const before = await serve(project, env, /Z\n/);
    expect(await holdfastutl(["backup", "list", env.BACKUP_URL])).toContain("timeline");
    const after = await serve(project, env, /^last report/);
    expect(after).not.toContain("none");
    expect(after >= before).toBe(true);
  });

  it("serves the console in production only with its password", async () => {
    const path = /`http:\/\/localhost:8080(\S+)`.*console/.exec(guide)?.[1];
    const open = async (env: NodeJS.ProcessEnv, headers = {}): Promise<string> => {
      const project = createProject();
      // Without `dns`, the replica does not wait for others.
      const program = readFileSync(join(project, "app.mjs"), "utf8").replace("dns: PEERS_DNS,", "");
      writeFileSync(join(project, "app.mjs"), program);
      const backedUp = { BACKUP_URL: await newBackupIn(project) };
      return serve(project, { ...backedUp, ...env }, /./, path, { accept: "text/html", ...headers });
    };
    const production = { NODE_ENV: "production", PEERS_DNS: "app" };
    const withPassword = { ...production, CONSOLE_PASSWORD: "pw" };
    expect(await open(production)).toBe("Unauthorized\n");
    expect(await open(withPassword)).toBe("Unauthorized\n");
    expect(await open(withPassword, { authorization: `Basic ${btoa("me:pw")}` })).toContain("<html");
  });

  it.each([
    [{ NODE_ENV: "production" }, "Error: set PEERS_DNS"],
    [{ CLUSTER_SECRET: randomBytes(32).toString("base64") }, "set peers or dns"],
  ])("does not start with only some of its variables (%#)", (env, error) => {
    const options = { cwd: createProject(), env, encoding: "utf8", timeout: 60_000 } as const;
    const { status, stderr } = spawnSync(process.execPath, ["app.mjs"], options);
    expect([status, stderr]).toEqual([1, expect.stringContaining(error)]);
  });
});

describe("the package", () => {
  it("can be required, too, and shows the same names", () => {
    const program = "console.log(JSON.stringify(Object.keys(require('holdfast')).sort()))";
    const { status, stdout } = spawnSync(process.execPath, ["--no-warnings", "--input-type=commonjs", "-e", program], {
      cwd: ROOT,
      encoding: "utf8",
    });
    // The errors, the functions, and the helpers that users of `server.client` need.
    const names = [
      "ConfigError",
      "EtcdError",
      "GrpcCode",
      "InvalidCursorError",
      "attach",
      "compare",
      "joinCluster",
      "json",
      "keyPath",
      "mayHaveHappened",
      "op",
      "startEtcd",
    ];
    expect([status, JSON.parse(stdout || "null")]).toEqual([0, names]);
  });
});
