/** The real command in real processes. */
import { readdirSync, writeFileSync } from "node:fs";
import { createServer, type Server } from "node:net";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest";
import { someOf } from "../../support/amounts.ts";
import { prepareBuild } from "../../support/built.ts";
import { contentsOf } from "../../support/directory-contents.ts";
import { Commands, type Member, READY_MS } from "./command.ts";

const commands = new Commands();
const { directory } = commands;
const run = commands.run.bind(commands);
const ready = commands.ready.bind(commands);

beforeAll(prepareBuild, 120_000);
afterEach(() => commands.killAll());
afterAll(() => commands.remove());

function flags(dataDir: string, clientPort: number): string[] {
  const [client, peer] = [`http://127.0.0.1:${clientPort}`, `http://127.0.0.1:${clientPort + 1}`];
  return [
    ...["--name", "n1", "--data-dir", join(directory, dataDir)],
    ...["--listen-client-urls", client, "--advertise-client-urls", client],
    ...["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer],
  ];
}

async function call(port: number, path: string, body: unknown): Promise<Record<string, unknown>> {
  const response = await fetch(`http://127.0.0.1:${port}${path}`, { method: "POST", body: JSON.stringify(body) });
  return (await response.json()) as Record<string, unknown>;
}

function problems(member: Member): unknown[] {
  return member
    .lines()
    .filter(
      (line) =>
        line.level !== "info" && line.msg !== "Running http and grpc server on single port. This is not recommended for production.",
    );
}

describe("the command", { timeout: 120_000 }, () => {
  it("prints four lines of version information, with a parsable first line", async () => {
    const member = run(["--version"]);
    expect(await member.ended).toEqual({ code: 0, signal: null });
    expect(member.stdout).toMatch(/^etcd Version: 3\.7\.5\nGit SHA: .+\nNode Version: v\d+\..+\nNode OS\/Arch: \w+\/\w+\n$/);
    expect(member.lines()).toEqual([]);
  });

  it("serves, dies by the signal that stops it, and finds its data again", async () => {
    for (const [round, signal] of (["SIGTERM", "SIGINT"] as const).entries()) {
      const member = run(flags("again", 24_340));
      await ready(member);
      if (round === 0) await call(24_340, "/v3/kv/put", { key: "aGVsbG8=", value: "d29ybGQ=" });
      expect(await call(24_340, "/v3/kv/range", { key: "aGVsbG8=" })).toMatchObject({
        kvs: [{ key: "aGVsbG8=", value: "d29ybGQ=", version: "1" }],
      });
      member.signal(signal);
      expect(await member.ended).toEqual({ code: null, signal });
      expect(problems(member).filter((line) => (line as { level?: string }).level !== "warn")).toEqual([]);
    }
  });

  it("keeps the operator's semi-space size under a memory limit", async ({ skip }) => {
    skip(process.platform === "win32", "the command cannot replace its process");
    const preload = join(directory, "heap-limit.cjs");
    writeFileSync(preload, 'require("node:fs").writeSync(1, require("node:v8").getHeapStatistics().heap_size_limit / 2 ** 20 + " ");');
    const environment = { NODE_OPTIONS: `--max-semi-space-size=2 --require ${preload}` };
    const member = run([...flags("young", 24_340), "--memory-limit-bytes", String(128 * 2 ** 20)], environment);
    await ready(member);
    // The second figure is from the replaced process: the old generation and three semi-spaces.
    expect(member.stdout.split(" ")[1]).toBe(String(256 + 3 * 2));
  });

  it("stops although a client watches and another keeps its connection", async () => {
    const member = run(flags("watched", 24_350));
    await ready(member);
    const watch = await fetch("http://127.0.0.1:24350/v3/watch", {
      method: "POST",
      body: JSON.stringify({ create_request: { key: "YQ==" } }),
    });
    const reader = watch.body?.getReader();
    await reader?.read();
    await call(24_350, "/v3/kv/range", { key: "YQ==" });
    member.signal("SIGTERM");
    expect(await member.ended).toEqual({ code: null, signal: "SIGTERM" });
    expect(member.lines().map((line) => line.msg)).not.toContain("closing took too long; leaving");
    await reader?.cancel().catch(() => "the connection is gone");
  });

  it("ignores SIGUSR1, which would open Node's debugger", async () => {
    const member = run(flags("signal", 24_340), { NODE_OPTIONS: "--inspect-port=0" });
    await ready(member);
    member.signal("SIGUSR1");
    await call(24_340, "/v3/kv/put", { key: "YQ==" });
    member.signal("SIGTERM");
    expect(await member.ended).toEqual({ code: null, signal: "SIGTERM" });
    expect(member.stderr).not.toMatch(/debugger|inspector/i);
  });

  it("enlarges Node's thread pool for disk I/O", async () => {
    const member = run(flags("threads", 24_342));
    await ready(member);
    if (process.platform === "linux") expect(readdirSync(`/proc/${member.pid}/task`).length).toBeGreaterThanOrEqual(16);
  });

  it.each(["0", "1"])("says in one line when a port is taken, with %s threads", async (threads) => {
    const holder: Server = createServer();
    await new Promise<void>((resolve) => holder.listen(24_344, "127.0.0.1", resolve));
    try {
      const member = run([...flags("taken", 24_344), "--threads", threads]);
      expect(await member.ended).toEqual({ code: 1, signal: null });
      expect(problems(member)).toEqual([
        {
          level: "fatal",
          ts: expect.any(String),
          caller: expect.stringMatching(/^cli\/run\.ts:\d+$/),
          msg: "failed to start",
          error: "listen tcp 127.0.0.1:24344: bind: address already in use",
        },
      ]);
    } finally {
      holder.close();
    }
  });

  it("waits for the process before it, which still uses the data, and says so", async () => {
    const first = run(flags("handed-over", 24_352));
    await ready(first);
    await call(24_352, "/v3/kv/put", { key: "aGVsbG8=", value: "d29ybGQ=" });
    const second = run([...flags("handed-over", 24_354), "--initial-cluster", "n1=http://127.0.0.1:24355"]);
    await expect
      .poll(() => problems(second), { timeout: READY_MS })
      .toMatchObject([{ level: "warn", msg: "another process uses the data directory; waiting for its end", "timeout-ms": 30_000 }]);
    first.signal("SIGTERM");
    await ready(second);
    expect(await call(24_354, "/v3/kv/range", { key: "aGVsbG8=" })).toMatchObject({ kvs: [{ value: "d29ybGQ=" }] });
  });

  it("leaves the data alone when the configuration is wrong", async () => {
    const first = run(flags("untouched", 24_346));
    await ready(first);
    first.signal("SIGTERM");
    await first.ended;
    const before = contentsOf(join(directory, "untouched"));
    const wrong: [string[], Record<string, string>, number][] = [
      [["--nope"], {}, 2],
      [["--listen-client-urls", "foo"], {}, 2],
      [["--election-timeout", "1"], {}, 1],
      [["--peer-cert-file", "x", "--peer-key-file", "y"], {}, 1],
      [["--initial-cluster", "foo"], {}, 1],
      [["stray"], {}, 1],
      [[], { ETCD_NAME: "n1" }, 1],
      [[], { ETCD_SNAPSHOT_COUNT: "x" }, 1],
      [["--config-file", "nope.yml"], {}, 1],
    ];
    for (const [words, environment, status] of someOf(wrong)) {
      const member = run([...flags("untouched", 24_346), ...words], environment);
      expect([words, await member.ended]).toEqual([words, { code: status, signal: null }]);
      expect(member.lines().filter((line) => line.level !== "info")).toHaveLength(1);
    }
    expect(contentsOf(join(directory, "untouched"))).toEqual(before);
  });

  it("does not found a cluster that it is not named in, or whose URL it does not advertise", async () => {
    for (const [cluster, error] of [
      ["other=http://127.0.0.1:24349", `couldn't find local name "n1" in the initial cluster configuration`],
      [
        "n1=http://127.0.0.1:1",
        '--initial-cluster has n1=http://127.0.0.1:1 but missing from --initial-advertise-peer-urls=http://127.0.0.1:24349 (resolved urls: "http://127.0.0.1:24349" != "http://127.0.0.1:1")',
      ],
    ] as const) {
      const member = run([...flags("strange", 24_348), "--initial-cluster", cluster]);
      expect(await member.ended).toEqual({ code: 1, signal: null });
      expect(problems(member)).toEqual([
        { level: "fatal", ts: expect.any(String), caller: expect.any(String), msg: "failed to start", error },
      ]);
    }
  });
});
