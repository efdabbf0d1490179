/**
 * The executable in the places of etcd's programs: links by their names, and nothing else of an
 * installation.
 */
import { execFile } from "node:child_process";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from "vitest";
import { S3_ENVIRONMENT, startS3Stub } from "../modules/continuous-backup/s3-stub.ts";
import { ROOT } from "../support/built.ts";
import { freePorts } from "../support/free-ports.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { Program } from "../support/program.ts";
import { etcdKind } from "../support/server-process.ts";
import { eventually } from "../support/waiting.ts";
import { missing, released } from "./release-files.ts";

const NAME = `holdfast-linux-${process.arch}`;

const run = promisify(execFile);

/** Some of each kind; all of them are for `npm run conformance`. */
const CASES = ["auth/", "restart/", "watch/progress", "lease/", "txn/"];

describe("the executable", { timeout: 300_000 }, () => {
  let directory: string;
  let programs: string;

  beforeEach(({ skip }) => {
    const reason = missing(NAME);
    skip(reason !== undefined, reason);
  });
  beforeAll(() => {
    directory = mkdtempSync(join(tmpdir(), "holdfast-release-"));
    programs = join(directory, "bin");
    mkdirSync(programs);
    for (const name of ["etcd", "etcdctl", "etcdutl"]) symlinkSync(released(NAME), join(programs, name));
  });
  afterAll(() => rmSync(directory, { recursive: true, force: true }));

  /** Without HOME and all other variables, in a directory of its own. */
  async function tool(name: string, ...args: string[]): Promise<string> {
    const { stdout } = await run(join(programs, name), args, { cwd: directory, env: {} });
    return stdout;
  }

  it("selects the program by its file name or first argument", async () => {
    expect(await tool("etcd", "--version")).toMatch(/^etcd Version: 3\.7\.5\nGit SHA: [0-9a-f]{9} \(holdfast \d+\.\d+\.\d+\)\n/);
    for (const name of ["etcdctl", "etcdutl"]) {
      const version = await tool(name, "version");
      expect(version).toMatch(new RegExp(`^${name} version: 3\\.7\\.5\n`));
      const { stdout } = await run(released(NAME), [name, "version"]);
      expect(stdout).toBe(version);
    }
  });

  it("serves its tools, from the store to users and backups, and writes only to the given paths", async () => {
    await using cluster = new ProcessCluster({ kind: etcdKind(join(programs, "etcd")), portBase: await freePorts(2) });
    await cluster.startAll();
    const at = ["--endpoints", cluster.first.spec.clientUrl];
    expect(await tool("etcdctl", ...at, "put", "a", "b")).toBe("OK\n");
    expect(await tool("etcdctl", ...at, "get", "a")).toBe("a\nb\n");
    // Hashed in a thread of its own.
    await tool("etcdctl", ...at, "user", "add", "somebody", "--new-user-password", "secret");
    await tool("etcdctl", ...at, "snapshot", "save", "backup.db");
    await tool("etcdutl", "snapshot", "restore", "backup.db", "--data-dir", "restored");
    expect(readdirSync(directory).sort()).toEqual(["backup.db", "bin", "restored"]);
    expect(await (await fetch(`${cluster.first.spec.clientUrl}/console/`, { headers: { accept: "text/html" } })).text()).toContain(
      "<title>",
    );
  });

  it("takes only the heap size from NODE_OPTIONS, and ignores SIGUSR1", async () => {
    const variables = ["NODE_OPTIONS=--require ./missing.cjs --max-old-space-size=300", "HOLDFAST_OPT=--inspect-port=0"];
    const [client, peer] = [`unix://${directory}/client`, `unix://${directory}/peer`];
    const urls = ["--listen-client-urls", client, "--listen-peer-urls", peer, "--advertise-client-urls", client];
    const member = new Program(["env", ...variables, join(programs, "etcd"), ...urls, "--threads=1"], { cwd: programs });
    onTestFinished(async () => void (await member.kill()));
    await member.prints("ready to serve client requests", 60_000);
    expect(readFileSync(`/proc/${member.pid}/environ`, "utf8")).toContain("HOLDFAST_OPT=--inspect-port=0 --max-old-space-size=300\0");
    member.signal("SIGUSR1");
    expect(await tool("etcdctl", "--endpoints", client, "put", "a", "b")).toBe("OK\n");
    expect(member.stderr).not.toMatch(/debugger|inspector/i);
    await expect(run(released(NAME), ["--version"], { env: { HOLDFAST_OPT: "--require ./missing.cjs" } })).rejects.toThrow("missing.cjs");
  });

  it("backs up to S3 with encryption, and restores", async () => {
    using s3 = await startS3Stub();
    const key = join(programs, "key");
    const utl = (...args: string[]) => run(join(programs, "etcdutl"), ["backup", ...args], { env: S3_ENVIRONMENT });
    const flags = ["--backup-url", s3.url, "--backup-recipient", (await utl("keygen", key)).stdout.trim()];
    const variables = Object.entries(S3_ENVIRONMENT).map(([name, value]) => `${name}=${value}`);
    const kind = { name: "etcd", command: ["env", ...variables, join(programs, "etcd")] } as const;
    await using cluster = new ProcessCluster({ kind, portBase: await freePorts(2), flags });
    await run(join(programs, "etcdutl"), ["init", s3.url], { env: S3_ENVIRONMENT });
    await cluster.startAll();
    await tool("etcdctl", "--endpoints", cluster.first.spec.clientUrl, "put", "a", "b");
    await eventually("the write is uploaded", () => [...s3.objects.keys()].some((path) => path.includes("-r2-")));
    const { stdout } = await utl("restore", s3.url, "--identity", key, "--output", join(cluster.directory, "out.db"));
    expect(stdout).toContain("Restored revision 2");
  });

  it("serves clients by threads, which share their port with no other process", async () => {
    const portBase = await freePorts(3);
    await using cluster = new ProcessCluster({ kind: etcdKind(join(programs, "etcd")), portBase, flags: ["--threads", "2"] });
    await cluster.startAll();
    const { clientUrl } = cluster.first.spec;
    for (let n = 0; n < 8; n += 1) expect(await tool("etcdctl", "--endpoints", clientUrl, "put", "a", "b")).toBe("OK\n");
    const second = [
      ...["--threads", "2", "--data-dir", join(cluster.directory, "second"), "--listen-peer-urls", `http://127.0.0.1:${portBase + 2}`],
      ...["--listen-client-urls", clientUrl, "--advertise-client-urls", clientUrl],
    ];
    await expect(run(join(programs, "etcd"), second, { timeout: 20_000 })).rejects.toThrow("address already in use");
  });

  it("responds as etcd does", async () => {
    const first = await freePorts(20);
    const [client, peer] = ["http://127.0.0.1:{clientPort}", "http://127.0.0.1:{peerPort}"];
    const server = [
      ...[join(programs, "etcd"), "--data-dir", "{dir}", "--listen-client-urls", client, "--advertise-client-urls", client],
      ...["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "{extra}"],
    ].join(" ");
    const filters = CASES.flatMap((name) => ["--filter", name]);
    const kit = join(ROOT, "test/conformance/conformance.mjs");
    const options = ["--jobs", "2", "--ports", `${first}-${first + 19}`, "--start-timeout", "60"];
    const { stdout } = await run(process.execPath, [kit, "--server", server, ...options, ...filters]);
    expect(stdout).toMatch(/\n?\d{2} passed, 0 failed\n$/);
  });
});
