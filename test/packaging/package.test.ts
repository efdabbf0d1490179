/**
 * The package as it is published: packed, put into an ESM project and into a CommonJS one,
 * imported, run and compiled there.
 */
import { type ExecFileException, execFile } from "node:child_process";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { gzipSync } from "node:zlib";
import { build } from "esbuild";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { SETTINGS } from "../../src/config/settings-table.ts";
import { S3_ENVIRONMENT, startS3Stub } from "../modules/continuous-backup/s3-stub.ts";
import { someOf } from "../support/amounts.ts";
import { checkedOnce, PACKAGE_TYPES } from "../support/known-good.ts";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));

const ENTRY_POINTS = ["", "/client", "/concurrency", "/console", "/fastify", "/grpc", "/msgpack", "/testing"].map(
  (path) => `holdfast${path}`,
);

interface Ended {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

function run(command: string, args: readonly string[], cwd: string): Promise<Ended> {
  return new Promise((resolve) => {
    const options = {
      cwd,
      timeout: 60_000,
      maxBuffer: 1 << 24,
      env: { ...process.env, ...S3_ENVIRONMENT, NODE_OPTIONS: "", NODE_NO_WARNINGS: "1" },
    };
    execFile(command, args, options, (error: ExecFileException | null, stdout, stderr) => {
      resolve({ code: error === null ? 0 : typeof error.code === "number" ? error.code : -1, stdout, stderr });
    });
  });
}

const node = (args: readonly string[], cwd: string): Promise<Ended> => run(process.execPath, args, cwd);

let scratch: string;
let packed: string[];

/** An empty project beside which the package is installed, with what it depends on. */
function project(name: string, type: "module" | "commonjs"): string {
  const directory = join(scratch, name);
  mkdirSync(directory);
  writeFileSync(join(directory, "package.json"), JSON.stringify({ name, private: true, type }));
  return directory;
}

beforeAll(async () => {
  scratch = mkdtempSync(join(tmpdir(), "holdfast-package-"));
  // Scripts would build `dist` anew while other tests use it; it is up to date, `npm test` sees to
  // that.
  const npm = process.env.npm_execpath;
  const [command, ...first] = npm?.endsWith(".js") ? [process.execPath, npm] : ["npm"];
  const pack = await run(command as string, [...first, "pack", "--ignore-scripts", "--json", "--pack-destination", scratch], ROOT);
  expect({ code: pack.code, stderr: pack.code === 0 ? "" : pack.stderr }).toEqual({ code: 0, stderr: "" });
  const [{ filename, files }] = JSON.parse(pack.stdout) as [{ filename: string; files: { path: string }[] }];
  packed = files.map(({ path }) => path);
  // Installed without a registry: unpacked, with links to the packages that it names. Nothing else
  // of this repository is in reach.
  const modules = join(scratch, "node_modules");
  mkdirSync(modules);
  const unpacked = await run("tar", ["-xzf", filename], scratch);
  expect(unpacked.code).toBe(0);
  renameSync(join(scratch, "package"), join(modules, "holdfast"));
  const { dependencies } = JSON.parse(readFileSync(join(modules, "holdfast/package.json"), "utf8")) as {
    dependencies: Record<string, string>;
  };
  for (const name of [...Object.keys(dependencies), "@types/node"]) {
    mkdirSync(dirname(join(modules, name)), { recursive: true });
    symlinkSync(join(ROOT, "node_modules", name), join(modules, name));
  }
}, 90_000);

afterAll(() => rmSync(scratch, { recursive: true, force: true }));

/** Embeds, talks over every way, locks, and uses the test support. */
const BODY = `
  const server = await startEtcd({ inMemory: true, listenClientUrls: ["http://127.0.0.1:0"], listenPeerUrls: [] });
  await server.ready;
  await server.client.put("a", "1");
  const overJson = createClient({ endpoints: server.clientUrls });
  const overGrpc = createClient({ endpoints: server.clientUrls, transport: grpc() });
  const values = [(await overJson.get("a"))?.value, (await overGrpc.get("a"))?.value];
  const token = await withLock(overGrpc, "lock", async ({ token }) => token > 0);
  const done = await overJson.txn().if(compare.exists("a")).do(op.put("a", "2")).commit();
  overJson.close();
  overGrpc.close();
  await server.close();
  const etcd = await startTestEtcd();
  await etcd.client.put("b", "1");
  await etcd.close();
  const error = await startEtcd({ dataDir: "", electionTimeout: 1 }).catch((reason) => reason);
  console.log(JSON.stringify([values, token, done.succeeded, error instanceof ConfigError, EtcdError.is(error)]));
`;
const EXPECTED = [["1", "1"], true, true, true, true];

/** A member on the disk, all ways to it, and what cannot be part of a bundle. */
const BUNDLED = `
  import { startEtcd } from "holdfast";
  import { createClient } from "holdfast/client";
  import { grpc } from "holdfast/grpc";
  async function main() {
    const any = "http://127.0.0.1:0";
    const config = { dataDir: process.argv[2], listenClientUrls: [any], listenPeerUrls: [any], listenMetricsUrls: [any] };
    const server = await startEtcd({ ...config, console: "auto" });
    await server.ready;
    const page = await fetch(server.clientUrls[0] + "/console/", { headers: { accept: "text/html" } });
    const text = await page.text();
    if (process.argv[3] === "console") {
      const script = await fetch(server.clientUrls[0] + "/console/" + /assets.console-[^.]+.js/.exec(text));
      await script.text();
      console.log(page.status + " " + script.status);
      return server.close();
    }
    if (!text.includes("beside the bundle")) throw new Error(text);
    await server.client.put("a", "1");
    const clients = [server.client, createClient({ endpoints: server.clientUrls }), createClient({ endpoints: server.clientUrls, transport: grpc() })];
    const answers = [];
    for (const client of clients) answers.push((await client.get("a")).value);
    answers.push((await fetch(server.clientUrls[0] + "/metrics")).status);
    const refused = await server.client.auth.addUser("root", "secret").catch((error) => error);
    for (const client of clients) client.close();
    await server.close();
    const threaded = await startEtcd({ ...config, thread: true }).catch((error) => error.reason);
    const again = await startEtcd({ ...config, listenClientUrls: [], listenPeerUrls: [] });
    await again.ready;
    const kept = (await again.client.get("a")).value;
    await again.close();
    console.log(JSON.stringify([answers, [refused.reason, refused.message.includes("bcryptjs")], threaded, kept, "require" in globalThis]));
  }
  void main();
`;

describe("the packed package", () => {
  it("holds what is needed, and no more", () => {
    for (const path of ["package.json", "README.md", "LICENSE", "dist/index.js", "dist/index.d.ts", "dist/client/grpc/index.d.ts"]) {
      expect(packed).toContain(path);
    }
    expect(packed.filter((path) => /\.test\.|^(src|test|scripts|node_modules)\/|\.stamp$/.test(path))).toEqual([]);
    expect(readdirSync(scratch).some((name) => name.endsWith(".tgz"))).toBe(true);
  });

  it("bundles no dependency into the commands or the member, and lists the code that it does bundle", () => {
    const jsonOf = (path: string) => JSON.parse(readFileSync(join(scratch, "node_modules/holdfast", path), "utf8"));
    const sources = packed.filter((path) => /^dist\/(cli|member)\/.*\.map$/.test(path)).flatMap((path): string[] => jsonOf(path).sources);
    expect(sources).toContain("../../src/raft/raft.ts");
    expect(sources.filter((path) => !path.startsWith("../../src/"))).toEqual([]);
    const bill = JSON.stringify(jsonOf("dist/bundled.spdx.json"));
    expect(bill).toContain("pkg:npm/%40aws-sdk/client-s3@3.");
    // The console has its decoder, for the payloads of jobs.
    expect(bill).toContain("pkg:npm/msgpackr@");
    expect(bill).not.toMatch(/pkg:npm\/(fastify|ws|pino)@/);
  });

  it("names source files in stack traces, at the lines that Node's source maps give", async () => {
    const program = `import { startEtcd } from "holdfast";
      const config = { dataDir: "stacks", listenClientUrls: [], listenPeerUrls: [] };
      const server = await startEtcd(config);
      await server.ready;
      for (const call of [() => startEtcd(config, { reuse: false, lockTimeoutMs: 0 }), () => server.client.put("a", "1", { lease: 1n })]) {
        await call().catch((error) => console.log(error.stack.match(/holdfast.(src|dist).*:\\d+/g).join("\\n")));
      }
      await server.close();`;
    const { stdout } = await node(["--input-type=module", "-e", program], scratch);
    expect(stdout).toContain("src/storage/backend/directory-lock.ts:");
    expect(stdout).not.toContain("dist/member");
    expect((await node(["--enable-source-maps", "--input-type=module", "-e", program], scratch)).stdout).toBe(stdout);
  });

  it("works in an ESM project", async () => {
    const directory = project("esm", "module");
    writeFileSync(
      join(directory, "main.js"),
      `import { compare, ConfigError, EtcdError, op, startEtcd } from "holdfast";
      import { createClient } from "holdfast/client";
      import { withLock } from "holdfast/concurrency";
      import { grpc } from "holdfast/grpc";
      import { startTestEtcd } from "holdfast/testing";
      ${BODY}`,
    );
    const { code, stdout, stderr } = await node(["main.js"], directory);
    expect({ code, stderr }).toEqual({ code: 0, stderr: "" });
    expect(JSON.parse(stdout)).toEqual(EXPECTED);
  }, 60_000);

  it("has only the install scripts for which the manual has pnpm flags", () => {
    const { packages } = JSON.parse(readFileSync(join(ROOT, "package-lock.json"), "utf8")) as {
      packages: Record<string, { dev?: boolean; hasInstallScript?: boolean }>;
    };
    const withScripts = Object.entries(packages).filter(([, { dev, hasInstallScript }]) => dev !== true && hasInstallScript === true);
    expect(withScripts.map(([path]) => path)).toEqual(["node_modules/classic-level", "node_modules/msgpackr-extract"]);
  });

  it("backs up to S3 with encryption, and restores", async () => {
    using s3 = await startS3Stub();
    const directory = project("backup", "module");
    const utl = (...words: string[]): Promise<Ended> =>
      node([join(scratch, "node_modules/holdfast/dist/cli/etcdutl.js"), ...words], directory);
    const backupRecipient = [(await utl("backup", "keygen", "key")).stdout.trim()];
    await utl("init", s3.url);
    const program = `import { startEtcd } from "holdfast";
      const server = await startEtcd({ inMemory: true, listenClientUrls: [], listenPeerUrls: [], ...${JSON.stringify({ backupUrl: s3.url, backupRecipient })} });
      await server.ready;
      await server.client.put("a", "b");
      while (!/holdfast_backup_revision.* 2\\n/.test(await server.metrics.text())) await new Promise((resolve) => setTimeout(resolve, 20));
      await server.close();`;
    expect(await node(["--input-type=module", "-e", program], directory)).toMatchObject({ code: 0, stderr: "" });
    const { code, stdout, stderr } = await utl("backup", "restore", s3.url, "--identity", "key", "--output", "out.db");
    expect(stdout, `status ${code}: ${stderr}`).toContain("Restored revision 2");
  }, 120_000);

  it("works in a CommonJS project, where require and import give the same instance", async () => {
    const directory = project("cjs", "commonjs");
    writeFileSync(
      join(directory, "main.js"),
      `const { compare, ConfigError, EtcdError, op, startEtcd } = require("holdfast");
      const { createClient } = require("holdfast/client");
      const { withLock } = require("holdfast/concurrency");
      const { grpc } = require("holdfast/grpc");
      const { startTestEtcd } = require("holdfast/testing");
      (async () => {
        for (const name of ${JSON.stringify(ENTRY_POINTS)}) require("node:assert").deepStrictEqual({ ...require(name), __esModule: true }, { ...(await import(name)), __esModule: true });
        ${BODY}
      })();`,
    );
    const { code, stdout, stderr } = await node(["main.js"], directory);
    expect({ code, stderr }).toEqual({ code: 0, stderr: "" });
    expect(JSON.parse(stdout)).toEqual(EXPECTED);
  }, 60_000);

  it.each(someOf(["esm", "cjs"] as const))(
    "survives a bundler that makes %s, with what has native code beside it",
    async (format) => {
      const directory = project(`bundled-${format}`, "module");
      const name = `main.${format === "esm" ? "mjs" : "cjs"}`;
      const external = ["level", "fs-native-extensions", "koffi"];
      // Nothing else is in reach of what runs.
      const alone = mkdtempSync(join(tmpdir(), "holdfast-bundled-"));
      mkdirSync(join(alone, "node_modules"));
      for (const one of external.slice(0, 2)) symlinkSync(join(ROOT, "node_modules", one), join(alone, "node_modules", one));
      await build({
        stdin: { contents: BUNDLED, resolveDir: directory },
        outfile: join(alone, name),
        bundle: true,
        platform: "node",
        format,
        external,
        logLevel: "silent",
      });
      const { code, stdout, stderr } = await node([name, "data"], alone);
      symlinkSync(join(scratch, "node_modules/holdfast"), join(alone, "node_modules/holdfast"));
      const withPackage = await node([name, "other", "console"], alone);
      rmSync(alone, { recursive: true, force: true });
      expect(withPackage.stdout).toBe("200 200\n");
      expect({ code, stderr }).toEqual({ code: 0, stderr: "" });
      expect(JSON.parse(stdout)).toEqual([["1", "1", "1", 200], ["package-not-found", true], "package-not-found", "1", false]);
    },
    60_000,
  );

  it("has a working browser client without the Node-only parts", async () => {
    const directory = project("browser", "module");
    const page = 'export { createClient } from "holdfast/client"; export { withLock } from "holdfast/concurrency";';
    const { outputFiles } = await build({
      stdin: { contents: page, resolveDir: directory },
      ...{ bundle: true, minify: true, format: "esm", platform: "browser", write: false, logLevel: "silent" },
    });
    const script = outputFiles[0]?.text ?? "";
    expect(script).toContain("etcdserverpb.KV");
    // Certificates or binary messages alone would make it more than this.
    expect(gzipSync(script, { level: 9 }).length).toBeLessThan(62_200);
    writeFileSync(join(directory, "client.js"), script);
    writeFileSync(
      join(directory, "main.js"),
      `import { startEtcd } from "holdfast";
      import { createClient, withLock } from "./client.js";
      const server = await startEtcd({ inMemory: true, listenClientUrls: ["http://127.0.0.1:0"], listenPeerUrls: [] });
      await server.ready;
      const client = createClient({ endpoints: server.clientUrls });
      const watch = client.watch("a", { fromRevision: 1 });
      await client.put("a", "1");
      const { value } = await watch.next();
      const token = await withLock(client, "lock", ({ token }) => token > 0);
      client.close();
      await server.close();
      console.log(JSON.stringify([value.events[0].kv.value, token]));`,
    );
    const { code, stdout, stderr } = await node(["main.js"], directory);
    expect({ code, stdout, stderr }).toEqual({ code: 0, stdout: '["1",true]\n', stderr: "" });
  }, 60_000);

  it("bundles the client without Node's modules for an edge runtime that has no browser condition", async () => {
    const { metafile } = await build({
      stdin: { contents: 'export { createClient } from "holdfast/client";', resolveDir: project("edge", "module") },
      ...{ bundle: true, format: "esm", platform: "neutral", mainFields: ["main"], write: false, metafile: true, logLevel: "silent" },
    });
    expect(Object.keys(metafile.inputs).flatMap((path) => /base\/bytes\/(platform.*)/.exec(path)?.[1] ?? [])).toEqual([
      "platform-browser.js",
    ]);
  });

  it("has types for both", async () => {
    const program = `import { type EtcdServer, startEtcd, op, compare } from "holdfast";
      import { createClient, type EtcdClient, json } from "holdfast/client";
      import { Collection, DuplicateError, type Election, IndexNotReadyError, type RecordPage, withLock } from "holdfast/concurrency";
      import "holdfast/console";
      import "holdfast/fastify";
      import "holdfast/msgpack";
      import { grpc } from "holdfast/grpc";
      import { startTestCluster, type TestCluster } from "holdfast/testing";
      export async function main(): Promise<number> {
        const server: EtcdServer = await startEtcd({ inMemory: true, autoCompactionRetention: "1h" });
        const client: EtcdClient = createClient({ endpoints: ["http://127.0.0.1:2379"], transport: grpc({ tls: { ca: "" } }) });
        const numbers = server.client.withValues(json<number>());
        const { results: [pair, put] } = await numbers.txn().if(compare.exists("a")).do(op.get("a"), op.put("a", 2)).commit();
        const cluster: TestCluster = await startTestCluster();
        await cluster.close();
        const election: Election | undefined = undefined;
        void election;
        const token: number = await withLock(client, "x", async ({ token }) => token);
        type User = { id: number; email: string };
        const users = new Collection(client, "users", {
          codec: json<User>(),
          id: (user) => user.id,
          indexes: { email: { unique: true, key: "email" } },
        });
        const page: RecordPage<User> = await users.page({ index: "email" });
        void [page, DuplicateError, IndexNotReadyError, await users.getBy("email", "a")];
        // @ts-expect-error the index's key is a string
        await users.getBy("email", 1);
        await server.metrics.text();
        server.metrics.registry.getSingleMetric("a");
        // @ts-expect-error it is internal
        void server.server;
        return token + (pair?.value ?? 0) + (put?.revision ?? 0);
      }
      // @ts-expect-error settings have types
      void startEtcd({ electionTimeout: true });`;
    await checkedOnce("package-types", [...PACKAGE_TYPES, "test/packaging/package.test.ts"], async () => {
      for (const type of ["module", "commonjs"] as const) {
        const directory = project(`types-${type}`, type);
        writeFileSync(join(directory, "main.ts"), program);
        const compilerOptions = {
          strict: true,
          module: "nodenext",
          target: "es2022",
          lib: ["es2023", "esnext.disposable"],
          noEmit: true,
        };
        writeFileSync(join(directory, "tsconfig.json"), JSON.stringify({ compilerOptions: { ...compilerOptions, types: ["node"] } }));
        const { stdout } = await node([join(ROOT, "node_modules/typescript/bin/tsc"), "-p", "."], directory);
        expect({ type, stdout }).toEqual({ type, stdout: "" });
      }
    });
  }, 60_000);

  it("documents each option in its types, and exposes no internals", () => {
    const dist = join(scratch, "node_modules/holdfast/dist/types");
    const textOf = (path: string): string => readFileSync(join(dist, path), "utf8");
    const entries = ["index", "client/index", "client/grpc/index", "client/concurrency/index", "testing/index"].map((name) =>
      textOf(`${name}.d.ts`),
    );
    const named = new Set(entries.join("\n").match(/\w+/g));
    const options = packed
      .filter((path) => /^dist\/types\/(client|config|embed|testing)\/.*\.d\.ts$/.test(path))
      .flatMap((path) => [...textOf(path.replace("dist/types/", "")).matchAll(/^export interface (\w+)[^{]*\{\n([\s\S]*?)^\}/gm)])
      .filter(
        ([, name = ""]) =>
          name === "SettingInputs" || (named.has(name) && /Options$|^(EtcdConfig|Credentials|ClientTls|KeySelection)$/.test(name)),
      );
    expect(options.length).toBeGreaterThan(20);
    const silent = options.flatMap(([, name, body = ""]) =>
      [...body.matchAll(/(\*\/)?\n {4}(?:readonly )?(\w+)\??:/g)]
        .filter(([, comment]) => comment === undefined)
        .map(([, , member]) => `${name}.${member}`),
    );
    expect(silent).toEqual([]);
    const settings = options.find(([, name]) => name === "SettingInputs")?.[2] ?? "";
    for (const [name, { help }] of Object.entries(SETTINGS)) {
      expect(settings).toContain(`${help}\n`);
      expect(settings).toContain(`Flag: \`--${name}\`.`);
    }
    expect(textOf("client/client.d.ts")).not.toMatch(/^ {4}call</m);
    expect(textOf("client/concurrency/session.d.ts")).not.toMatch(/^ {4}(readonly )?(turns|strangers|leaving|discard)\b/m);
  });

  it("declares none of a member's or a client's internals", () => {
    const files = packed.flatMap((path) => /^dist\/types\/(.*)\.d\.ts$/.exec(path)?.[1] ?? []);
    expect(files).toContain("client/client");
    // `server.services` and `server.failed` have their types there.
    expect(files.filter((path) => !/^(index$|(api|base|layouts|client|config|embed|fastify|mount|testing)\/)/.test(path)).sort()).toEqual([
      "server/calls/services.contract",
      "server/failures/server-failed",
      "server/index",
    ]);
    const text = files.map((path) => readFileSync(join(scratch, `node_modules/holdfast/dist/types/${path}.d.ts`), "utf8")).join("\n");
    const declared = [...text.matchAll(/^(?:export )?(?:declare )?(?:class|interface|type|function|const) (\w+)/gm)].map(
      ([, name]) => name,
    );
    const internals = [
      "Server",
      "ServerMetrics",
      "ServerConfig",
      "PeerTransport",
      "PasswordHasher",
      "inProcess",
      "Caller",
      "WatchHub",
      "LockClaim",
    ];
    expect(declared).toContain("EtcdClient");
    expect(internals.filter((name) => declared.includes(name))).toEqual([]);
    expect(text).not.toContain("@internal");
  });

  it("is published as publint wants it", async () => {
    const { stdout, stderr, code } = await node(
      [join(ROOT, "node_modules/publint/src/cli.js"), "run", "--strict", "--pack", "false", join(scratch, "node_modules/holdfast")],
      ROOT,
    );
    expect({ code, output: code === 0 ? "" : stdout + stderr }).toEqual({ code: 0, output: "" });
  }, 60_000);
});
