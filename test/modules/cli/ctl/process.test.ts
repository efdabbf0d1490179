/**
 * The client tool as users have it, from the packed package: commands that run until somebody stops
 * them, and what the system sees of them.
 */
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest";
import * as api from "../../../../src/api/index.ts";
import { SERVER_VERSION, STORAGE_VERSION } from "../../../../src/api/versions.ts";
import { utf8Bytes, utf8Text } from "../../../../src/base/bytes/bytes.ts";
import { silentLogger } from "../../../../src/base/logger.ts";
import { shellWord } from "../../../../src/base/text/shell-word.ts";
import { type EtcdServer, startEtcd } from "../../../../src/embed/start-etcd.ts";
import { freePorts } from "../../../support/free-ports.ts";
import { PackedPackage } from "../../../support/packed.ts";
import { Program } from "../../../support/program.ts";
import { eventually } from "../../../support/waiting.ts";

const TEST_MS = 120_000;

const directory = mkdtempSync(join(tmpdir(), "holdfast-ctl-"));
let packed: PackedPackage;
let server: EtcdServer;
let other: EtcdServer;
let endpoint: string;
let otherEndpoint: string;

async function startMember(port: number): Promise<EtcdServer> {
  const url = `http://127.0.0.1:${port}`;
  const member = await startEtcd({
    name: `m${port}`,
    inMemory: true,
    listenClientUrls: url,
    advertiseClientUrls: url,
    listenPeerUrls: [],
    logger: silentLogger,
  });
  await member.ready;
  return member;
}

beforeAll(async () => {
  packed = PackedPackage.make();
  const port = await freePorts(2);
  endpoint = `127.0.0.1:${port}`;
  otherEndpoint = `127.0.0.1:${port + 1}`;
  server = await startMember(port);
  other = await startMember(port + 1);
}, 180_000);

afterAll(async () => {
  await packed?.close();
  await server?.close();
  await other?.close();
  rmSync(directory, { recursive: true, force: true });
});

const ctl = (...words: string[]): Program => packed.start("holdfastctl", ["--endpoints", endpoint, ...words]);

async function put(key: string, value: string): Promise<void> {
  await server.services.kv.put(api.PutRequest.create({ key: utf8Bytes(key), value: utf8Bytes(value) }), {});
}

async function keysOf(member: EtcdServer, from: string): Promise<string[]> {
  const request = api.RangeRequest.create({ key: utf8Bytes(from), rangeEnd: utf8Bytes(`${from}\u007f`) });
  const { kvs } = await member.services.kv.range(request, {});
  return kvs.map(({ key, value }) => `${utf8Text(key)}=${utf8Text(value)}`);
}

describe("the packed tool", () => {
  it(
    "has commands that run",
    async () => {
      const version = packed.start("holdfastctl", ["version"]);
      expect(await version.ended).toEqual({ code: 0, signal: null });
      expect(version.stdout).toBe(`etcdctl version: ${SERVER_VERSION}\nAPI version: ${STORAGE_VERSION.replace(/\.0$/, "")}\n`);
      const written = ctl("put", "packed", "yes");
      expect(await written.ended).toEqual({ code: 0, signal: null });
      const read = packed.start("holdfastctl", ["get", "packed"], { ETCDCTL_ENDPOINTS: `127.0.0.1:1,${endpoint}` });
      expect(await read.ended).toEqual({ code: 0, signal: null });
      expect(read.stdout).toBe("packed\nyes\n");
      const refused = ctl("get", "packed", "--order", "X");
      expect(await refused.ended).toEqual({ code: 4, signal: null });
      const piped = ctl("put", "piped");
      piped.type("from a pipe");
      piped.endInput();
      expect(await piped.ended).toEqual({ code: 0, signal: null });
      expect(await keysOf(server, "piped")).toEqual(["piped=from a pipe"]);
    },
    TEST_MS,
  );

  it(
    "watches until a signal ends it",
    async () => {
      const watching = ctl("watch", "w", "--prefix", "--rev", "1");
      await put("w1", "one");
      await watching.says(/PUT\nw1\none\n/);
      await put("w2", "two");
      await watching.says(/PUT\nw2\ntwo\n/);
      watching.signal("SIGINT");
      expect(await watching.ended).toEqual({ code: null, signal: "SIGINT" });
    },
    TEST_MS,
  );

  it(
    "runs a program for each event, and ends with its failure",
    async () => {
      const script = 'echo "$ETCD_WATCH_EVENT_TYPE $ETCD_WATCH_KEY $ETCD_WATCH_VALUE"; test "$ETCD_WATCH_VALUE" = \'"good"\'';
      const watching = ctl("watch", "--rev", "1", "exec", "--", "sh", "-c", script);
      await put("exec", "good");
      await watching.says(/"PUT" "exec" "good"\n/);
      await put("exec", "bad");
      expect(await watching.ended).toEqual({ code: 1, signal: null });
      expect(watching.stderr).toMatch(/^command \["sh" "-c" .*\] error \(exit status 1\)$/m);
    },
    TEST_MS,
  );

  it(
    "takes several watches from its input",
    async () => {
      const watching = ctl("watch", "--interactive");
      watching.type("watch i1 --rev 1\nwatch i2 --rev 1\n");
      await put("i1", "x");
      await put("i2", "y");
      await watching.says(/PUT\ni1\nx\n/);
      await watching.says(/PUT\ni2\ny\n/);
      watching.type("nonsense\nprogress\n");
      await watching.says(/progress notify: \d+\n/);
      watching.endInput();
      expect(await watching.ended).toEqual({ code: 3, signal: null });
      expect(watching.stderr).toContain("Invalid command nonsense (only support watch)\n");
      expect(watching.stderr).toContain("Error: error reading watch request line: EOF\n");
    },
    TEST_MS,
  );

  it(
    "holds a lock until it is stopped, and passes it on",
    async () => {
      const first = ctl("lock", "l");
      await first.says(/^l\/[0-9a-f]+\n\n$/);
      const second = ctl("lock", "l");
      await eventually("the second waits", async () => (await keysOf(server, "l/")).length === 2, 20_000);
      expect(second.stdout).toBe("");
      first.signal("SIGTERM");
      expect(await first.ended).toEqual({ code: 0, signal: null });
      await second.says(/^l\/[0-9a-f]+\n\n$/);
      second.signal("SIGINT");
      expect(await second.ended).toEqual({ code: 0, signal: null });
      expect(await keysOf(server, "l/")).toEqual([]);
    },
    TEST_MS,
  );

  it("exits when the key of its lock is deleted", async () => {
    const holder = ctl("lock", "deleted");
    await holder.says(/\n\n$/);
    await server.client.delete("deleted/", { prefix: true });
    expect([(await holder.ended).code, holder.stderr]).toEqual([1, "Error: session expired\n"]);
  });

  it.each([
    ["SIGTERM", "exit 0"],
    ["SIGKILL if it ignores SIGTERM", ":"],
  ])(
    "ends the command of a lost lock with %s",
    async (_, onTerm) => {
      const script = `trap "echo term; ${onTerm}" TERM; echo started; for i in $(seq 150); do sleep 0.1; done; echo finished`;
      const holder = ctl("lock", "taken", "--", "sh", "-c", script);
      await holder.says(/started\n/);
      await server.client.delete("taken/", { prefix: true });
      expect([(await holder.ended).code, holder.stdout]).toEqual([1, "started\nterm\n"]);
      expect(holder.stderr).toContain("Error: the lock was lost, so the command was terminated\n");
    },
    TEST_MS,
  );

  it(
    "also ends the running step of a script whose lock is lost",
    async () => {
      const step = 'trap "echo term; exit" TERM; echo started; for i in $(seq 150); do sleep 0.1; done';
      const holder = ctl("lock", "script", "--", "sh", "-c", `sh -c '${step}'; echo next`);
      await holder.says(/started\n/);
      await server.client.delete("script/", { prefix: true });
      expect([(await holder.ended).code, holder.stdout]).toEqual([1, "started\nterm\n"]);
    },
    TEST_MS,
  );

  /** Its cleanup lasts until the file `$0` exists. */
  const CAREFUL = `trap 'echo term; until [ -e "$0" ]; do sleep 0.02; done; exit 3' TERM; echo started; for i in $(seq 300); do sleep 0.1; done`;

  it.each(["SIGTERM", "SIGINT", "SIGHUP", "SIGQUIT"] as const)("on %s, ends its command before it releases the lock", async (signal) => {
    const done = join(tmpdir(), `${basename(directory)}-${signal}`);
    onTestFinished(() => rmSync(done, { force: true }));
    const holder = ctl("lock", signal, "--", "sh", "-c", CAREFUL, done);
    await holder.says(/started\n/);
    holder.signal(signal);
    await holder.says(/term\n/);
    holder.signal(signal);
    expect(await keysOf(server, `${signal}/`)).toHaveLength(1);
    writeFileSync(done, "");
    expect(await holder.ended).toEqual({ code: 3, signal: null });
    expect(await keysOf(server, `${signal}/`)).toEqual([]);
  });

  it("kills a command that ignores SIGTERM only after a second signal", async () => {
    const holder = ctl("lock", "slow", "--", "sh", "-c", 'trap "" TERM; echo started; sleep 6; echo cleaned; sleep 30');
    await holder.says(/started\n/);
    holder.signal("SIGTERM");
    await holder.says(/cleaned\n/);
    holder.signal("SIGTERM");
    expect((await holder.ended).code).toBe(137);
  });

  /** The orphan shares the tool's output, so `ended` waits for it. */
  const ORPHAN = `( (echo started $$; for i in $(seq 100); do sleep 0.1; done; echo survived) & ); exec sleep 30`;

  it.each<[string, (holder: Program) => unknown]>([
    ["the lock is lost", () => server.client.delete("orphan/", { prefix: true })],
    ["the tool is stopped", (holder) => holder.signal("SIGTERM")],
    ["the command is killed", (holder) => process.kill(Number(holder.stdout.split(" ")[1]), "SIGKILL")],
  ])("ends an orphaned grandchild when %s", async (_, end) => {
    const holder = ctl("lock", "orphan", "--", "sh", "-c", ORPHAN);
    await holder.says(/started \d+\n/);
    await end(holder);
    await holder.ended;
    expect(holder.stdout).not.toContain("survived");
  });

  it("leaves the daemon that a successful command has started", async () => {
    const daemon = "(while kill -0 $PPID 2>/dev/null; do sleep 0.05; done; echo survived) &";
    const holder = ctl("lock", "daemon", "--", "sh", "-c", daemon);
    expect([(await holder.ended).code, holder.stdout]).toEqual([0, "survived\n"]);
  });

  const lockLine = (name: string, script: string): string =>
    [process.execPath, packed.commands.holdfastctl ?? "", "--endpoints", endpoint, "lock", name, "--", "sh", "-c", script]
      .map(shellWord)
      .join(" ");

  it("ends its command when it exits because its log cannot be written", async () => {
    const script = 'trap "" TERM; echo started; for i in $(seq 100); do sleep 0.1; done; echo survived';
    const holder = new Program(["sh", "-c", `${lockLine("mute", script)} 2>/dev/full`]);
    await holder.says(/started\n/);
    await server.client.delete("mute/", { prefix: true });
    expect([(await holder.ended).code, holder.stdout]).toEqual([1, "started\n"]);
  });

  it("leaves the terminal and Ctrl-C to its command", async () => {
    // The pause gives a wrong SIGTERM the time to arrive.
    const script = 'trap "echo interrupted" INT; echo started; until read -r line; do :; done; sleep 1; echo "read $line"';
    const line = `exec ${lockLine("terminal", script)}`;
    const terminal = new Program(["script", "--quiet", "--return", "--command", line, "/dev/null"], { interactive: true });
    onTestFinished(() => terminal.kill());
    await terminal.says(/started/);
    terminal.type("\u0003");
    await terminal.says(/interrupted/);
    expect(await keysOf(server, "terminal/")).toHaveLength(1);
    terminal.type("on\n");
    expect(await terminal.succeeds()).toContain("read on");
  });

  it("releases the lock if its command cannot start", async () => {
    const holder = ctl("lock", "missing", "nonesuch");
    expect([(await holder.ended).code, holder.stderr]).toEqual([1, 'Error: exec: "nonesuch": executable file not found in $PATH\n']);
    expect(await keysOf(server, "missing/")).toEqual([]);
  });

  it(
    "stands for election, and watches elections",
    async () => {
      const listening = ctl("elect", "-l", "e");
      const candidate = ctl("elect", "e", "me");
      await candidate.says(/^e\/[0-9a-f]+\nme\n$/);
      await listening.says(/^e\/[0-9a-f]+\nme\n$/);
      candidate.signal("SIGTERM");
      expect(await candidate.ended).toEqual({ code: 0, signal: null });
      expect(await keysOf(server, "e/")).toEqual([]);
      listening.signal("SIGINT");
      expect(await listening.ended).toEqual({ code: 0, signal: null });
    },
    TEST_MS,
  );

  it(
    "keeps a lease alive until it is revoked",
    async () => {
      // The TTL must outlast the start of the process.
      const { id } = await server.services.lease.leaseGrant(api.LeaseGrantRequest.create({ ttl: 9, id: 0x1234n }), {});
      const keeping = ctl("lease", "keep-alive", "1234");
      await keeping.says(/(?:lease 0000000000001234 keepalived with TTL\(9\)\n){2}/);
      await server.services.lease.leaseRevoke(api.LeaseRevokeRequest.create({ id }), {});
      expect(await keeping.ended).toEqual({ code: 0, signal: null });
      expect(keeping.stdout).toMatch(/lease 0000000000001234 expired or revoked\.\n$/);
    },
    TEST_MS,
  );

  it(
    "mirrors one cluster into another, then what changes",
    async () => {
      await put("src/a", "1");
      await put("src/b", "2");
      const mirror = ctl("make-mirror", otherEndpoint, "--prefix", "src/", "--dest-prefix", "dst/");
      await eventually("the copy", async () => (await keysOf(other, "dst/")).length === 2, 20_000);
      await put("src/a", "3");
      await server.services.kv.deleteRange(api.DeleteRangeRequest.create({ key: utf8Bytes("src/b") }), {});
      await eventually("the changes", async () => (await keysOf(other, "dst/")).join() === "dst/a=3", 20_000);
      mirror.signal("SIGTERM");
      expect(await mirror.ended).toEqual({ code: null, signal: "SIGTERM" });
    },
    TEST_MS,
  );

  it(
    "keeps the prefix when it resumes a mirror",
    async () => {
      const { revision } = await server.client.put("resumed/a", "1");
      const mirror = ctl("make-mirror", otherEndpoint, "--prefix", "resumed/", "--rev", String(revision));
      await eventually("the change", async () => (await keysOf(other, "resumed/")).join() === "resumed/a=1", 20_000);
      mirror.signal("SIGTERM");
      await mirror.ended;
    },
    TEST_MS,
  );

  it(
    "ignores SIGUSR1, which would open Node's debugger",
    async () => {
      const words = ["--endpoints", endpoint, "lock", "signal", "--", "sh", "-c", "kill -USR1 $PPID"];
      const locking = packed.start("holdfastctl", words, { NODE_OPTIONS: "--inspect-port=0" });
      expect(await locking.ended).toEqual({ code: 0, signal: null });
      expect(locking.stderr).toBe("");
    },
    TEST_MS,
  );

  it(
    "fails if the lock was lost just before its command succeeded",
    async () => {
      const script = 'trap "" TERM; trap "exit 0" USR1; echo $$; while kill -0 $PPID; do sleep 0.05; done';
      const locking = ctl("lock", "lost", "--", "sh", "-c", script);
      await eventually("the command", () => locking.stdout.endsWith("\n"), 20_000);
      await server.client.leases.revoke((await server.client.range("lost/", { prefix: true })).kvs[0]?.lease ?? 0n);
      process.kill(Number(locking.stdout), "SIGUSR1");
      expect(await locking.ended).toEqual({ code: 1, signal: null });
      expect(locking.stderr).toContain("the lock was lost");
    },
    TEST_MS,
  );

  it(
    "saves a snapshot, readable by its owner only, and leaves nothing behind when it cannot",
    async () => {
      const path = join(directory, "backup.db");
      const saving = ctl("snapshot", "save", path);
      expect(await saving.ended).toEqual({ code: 0, signal: null });
      expect(saving.stdout).toBe(`Snapshot saved at ${path}\nServer version 3.7.0\n`);
      expect(saving.stderr).toMatch(/"msg":"saved"/);
      expect(readFileSync(path).byteLength % 512).toBe(32);
      expect(statSync(path).mode & 0o777).toBe(0o600);
      const late = packed.start("holdfastctl", [
        ...["--endpoints", "127.0.0.1:1", "--command-timeout", "200ms"],
        ...["snapshot", "save", join(directory, "never.db")],
      ]);
      expect(await late.ended).toEqual({ code: 5, signal: null });
      expect(readdirSync(directory)).toEqual(["backup.db"]);
    },
    TEST_MS,
  );
});
