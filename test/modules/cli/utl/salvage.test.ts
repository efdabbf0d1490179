/** Backups out of data that no member starts from, made by the command that the refusal names. */
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { ALL_ROWS } from "../../../../src/add-ons/offline/salvage/rows.ts";
import * as api from "../../../../src/api/index.ts";
import { readUint64 } from "../../../../src/base/bytes/big-endian.ts";
import { EtcdError } from "../../../../src/base/errors.ts";
import { silentLogger } from "../../../../src/base/logger.ts";
import { runTool } from "../../../../src/cli/cobra/command.ts";
import { utlTool } from "../../../../src/cli/utl/tool.ts";
import type { EtcdConfig } from "../../../../src/config/config.ts";
import { type EtcdServer, startEtcd } from "../../../../src/embed/start-etcd.ts";
import { type BackendRow, createBatch, isLinkKey, openStoreDirectory, slicesOf } from "../../../../src/storage/backend/index.ts";
import { call } from "../../../released/json-api.ts";
import { type PackedFiles, unpackFiles } from "../../../released/packed-files.ts";
import { eventually } from "../../../support/waiting.ts";
import { damageSegment } from "../../../support/wal-damage.ts";
import { recordingIo } from "../ctl/support.ts";
import { Bench, contentOf, fill } from "./support.ts";

let directory: string;
const running = new Set<EtcdServer>();

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "holdfast-salvage-"));
});
afterEach(async () => {
  await Promise.all([...running].map((server) => server.close()));
  running.clear();
  rmSync(directory, { recursive: true, force: true });
});

async function start(dataDir: string, more: EtcdConfig = {}): Promise<EtcdServer> {
  const server = await startEtcd({ name: "lone", dataDir, listenClientUrls: [], listenPeerUrls: [], logger: silentLogger, ...more });
  running.add(server);
  await server.ready;
  return server;
}

async function stop(server: EtcdServer): Promise<void> {
  running.delete(server);
  await server.close();
}

async function refusalOf(dataDir: string, more: EtcdConfig = {}): Promise<string> {
  const error = await start(dataDir, more).then(
    () => undefined,
    (reason: unknown) => reason,
  );
  if (!EtcdError.is(error)) throw error ?? new Error("it started");
  return error.message;
}

async function utl(...words: readonly string[]): Promise<{ status: number; stdout: string; stderr: string }> {
  const { io, stdout, stderr } = recordingIo();
  const status = await runTool(utlTool, words, io, io);
  return { status, stdout: stdout().toString("utf8"), stderr: stderr() };
}

function segmentIn(wal: string): string {
  return join(wal, readdirSync(wal).find((name) => name.endsWith(".wal")) as string);
}

/** Everything about the files below, but for the time of the last reading. */
function traces(path: string): string[] {
  return readdirSync(path, { recursive: true, encoding: "utf8" })
    .sort()
    .map((name) => {
      const { size, mtimeMs, ctimeMs, mode, ino } = statSync(join(path, name));
      return `${name} ${size} ${mtimeMs} ${ctimeMs} ${mode} ${ino}`;
    });
}

async function restoredMember(backup: string, more: EtcdConfig = {}): Promise<EtcdServer> {
  const dataDir = join(directory, `restored-${readdirSync(directory).length}`);
  expect(await utl("snapshot", "restore", backup, "--data-dir", dataDir)).toMatchObject({ status: 0 });
  return start(dataDir, { name: "default", ...more });
}

describe("the salvage command printed by a single node with a damaged log", () => {
  it("can be pasted as it is, saves everything, and changes nothing", async () => {
    const dataDir = join(directory, "the member's data");
    const walDir = join(directory, "log $HOME");
    const server = await start(dataDir, { walDir });
    await fill(server);
    const before = await contentOf(server);
    await stop(server);
    damageSegment(segmentIn(walDir));
    const message = await refusalOf(dataDir, { walDir });
    expect(message).not.toContain("\n");
    const [, command = ""] = /: holdfastutl (salvage .*?);/.exec(message) ?? [];
    // As the operator's shell takes it apart.
    const words = execFileSync("sh", ["-c", `printf '%s\\n' ${command}`], { encoding: "utf8" })
      .trimEnd()
      .split("\n");
    expect(words).toEqual(["salvage", "salvaged.db", "--data-dir", dataDir, "--wal-dir", walDir]);
    words[1] = join(directory, "salvaged.db");
    const files = [...traces(dataDir), ...traces(walDir)];
    const { status, stdout } = await utl(...words);
    expect([status, stdout]).toEqual([0, expect.stringMatching(/^\S+: \d+ keys at revision \d+\ncomplete: /)]);
    expect([...traces(dataDir), ...traces(walDir)]).toEqual(files);
    expect(readdirSync(directory).filter((name) => name.startsWith("salvaged"))).toEqual(["salvaged.db"]);
    expect(await contentOf(await restoredMember(words[1]))).toEqual(before);
  });
});

describe("a restored member, whose log never had the restored keys", () => {
  async function restoredDirectory(): Promise<string> {
    const origin = await start(join(directory, "origin"));
    await origin.client.put("kept", "from the backup");
    await origin.client.put("hit", "this value is damaged");
    await stop(origin);
    const [backup, dataDir] = [join(directory, "origin.db"), join(directory, "data")];
    expect(await utl("salvage", backup, "--data-dir", join(directory, "origin"))).toMatchObject({ status: 0 });
    expect(await utl("snapshot", "restore", backup, "--data-dir", dataDir)).toMatchObject({ status: 0 });
    const restored = await start(dataDir, { name: "default" });
    await restored.client.put("later", "from the log");
    await stop(restored);
    return dataDir;
  }

  it("keeps the readable keys of a damaged store, and reports the loss", async () => {
    const dataDir = await restoredDirectory();
    const segment = join(dataDir, "member/snap/db/format-2/00000001.seg");
    const bytes = readFileSync(segment);
    bytes.write("X", bytes.indexOf("this value is damaged"));
    writeFileSync(segment, bytes);
    const backup = join(directory, "salvaged.db");
    expect(await utl("salvage", backup, "--data-dir", dataDir)).toMatchObject({ status: 3 });
    const { client } = await restoredMember(backup);
    expect(await client.get("kept")).toMatchObject({ value: "from the backup" });
    expect(await client.get("later")).toMatchObject({ value: "from the log" });
  });

  it("is not reported as complete without its store", async () => {
    const dataDir = await restoredDirectory();
    rmSync(join(dataDir, "member/snap"), { recursive: true });
    expect(await utl("salvage", join(directory, "salvaged.db"), "--data-dir", dataDir)).toMatchObject({ status: 3 });
  });
});

describe("a store that has lost its applied index", () => {
  it("is salvaged without applying its last batch twice", async () => {
    const dataDir = join(directory, "data");
    const server = await start(dataDir, { snapshotCount: 2, maxWals: 1 });
    // The log does not begin at the beginning any more, so that the store is needed.
    for (let i = 0; i < 24; i++) await server.client.put("large", new Uint8Array(1_000_000).fill(i));
    await eventually("the first WAL file is purged", async () => {
      await server.client.put("filler", "");
      return !readdirSync(join(dataDir, "member/wal")).includes("0000000000000000-0000000000000000.wal");
    });
    // All but the first of them are written to the store as one batch.
    await Promise.all(Array.from({ length: 40 }, (_, i) => server.client.put("counter", String(i))));
    const before = await contentOf(server);
    await stop(server);
    await damageNewestLinks(join(dataDir, "member/snap/db"));
    const backup = join(directory, "salvaged.db");
    expect(await utl("salvage", backup, "--data-dir", dataDir)).toMatchObject({ status: 0 });
    expect(await contentOf(await restoredMember(backup))).toEqual(before);
  });
});

/**
 * Those of the newest revision: an entry that changes no key may have come behind it. As flipped
 * bits on the disk would.
 */
async function damageNewestLinks(store: string): Promise<void> {
  const backend = await openStoreDirectory(store);
  const rows: BackendRow[] = [];
  for await (const slice of slicesOf(backend, ALL_ROWS)) rows.push(...slice);
  await backend.close();
  const newest = Math.max(...rows.filter(([key]) => isLinkKey(key)).map(([key]) => readUint64(key, 1)));
  const batch = createBatch();
  for (const [key, value] of rows) {
    const isDamaged = isLinkKey(key) && readUint64(key, 1) === newest;
    batch.put(key, isDamaged ? Uint8Array.from(value, (byte, at) => (at === 0 ? byte ^ 1 : byte)) : value);
  }
  rmSync(store, { recursive: true });
  const damaged = await openStoreDirectory(store);
  await damaged.write(batch);
  await damaged.close();
}

describe("a directory that two processes have written into at a time", () => {
  interface TwoProcesses {
    readonly acknowledged: Readonly<Record<"opened" | "written", Readonly<Record<string, number>>>>;
    readonly sample: PackedFiles;
  }
  const { acknowledged, sample } = JSON.parse(
    readFileSync(new URL("../../../released/data/0bc424f/two-processes.json", import.meta.url), "utf8"),
  ) as TwoProcesses;

  const keysOf = (name: "opened" | "written", writer: string): string[] =>
    Array.from({ length: acknowledged[name][writer] ?? 0 }, (_, i) => `${writer}/${i}`);

  async function valuesIn(backup: string): Promise<{ server: EtcdServer; values: Map<string, string> }> {
    const server = await restoredMember(backup, { listenClientUrls: ["http://127.0.0.1:0"], advertiseClientUrls: "http://lone.test:2379" });
    const { kvs } = (await contentOf(server)) as { kvs: { key: string; value: string }[] };
    return { server, values: new Map(kvs.map(({ key, value }) => [key, value])) };
  }

  it("gives every put back when the second one was rejected", async () => {
    unpackFiles(sample, directory);
    const dataDir = join(directory, "opened");
    expect(await refusalOf(dataDir)).toContain("holdfastutl salvage ");
    const backup = join(directory, "opened.db");
    expect(await utl("salvage", backup, "--data-dir", dataDir)).toMatchObject({ status: 0 });
    const { values } = await valuesIn(backup);
    const keys = [...keysOf("opened", "before"), ...keysOf("opened", "first")];
    expect(keys.length).toBeGreaterThan(300);
    expect(values).toEqual(new Map(keys.map((key) => [key, `${key}!`])));
  });

  it("is salvaged with all earlier data and one history, and the other's writes can be replayed", async () => {
    unpackFiles(sample, directory);
    const dataDir = join(directory, "written");
    const backup = join(directory, "written.db");
    const { status, stdout } = await utl("salvage", backup, "--data-dir", dataDir, "-w", "json");
    const report = JSON.parse(stdout) as {
      complete: boolean;
      completeRevision: number;
      revision: number;
      changes: number;
      inDoubt: string[];
    };
    const before = keysOf("written", "before");
    expect([status, report.complete, report.completeRevision]).toEqual([3, false, before.length + 1]);
    expect(report.inDoubt.join()).toContain(`two processes have written into the log since revision ${before.length + 1}`);
    const { server, values } = await valuesIn(backup);
    for (const key of before) expect(values.get(key)).toBe(`${key}!`);
    const whole = ["first", "second"].filter((writer) => keysOf("written", writer).every((key) => values.get(key) === `${key}!`));
    expect(whole).toHaveLength(1);
    const lines = readFileSync(`${backup}.in-doubt.jsonl`, "utf8").trimEnd().split("\n");
    expect(lines).toHaveLength(report.changes);
    const again = lines.map((line) => JSON.parse(line) as { what: string; path: string; request: { key: string } });
    for (const { path, request } of again) await call(server.clientUrls[0] as string, path, request);
    const { kvs } = (await contentOf(server)) as { kvs: { key: string; value: string }[] };
    const now = new Map(kvs.map(({ key, value }) => [key, value]));
    expect(now.size).toBe(values.size + again.length);
    for (const { request } of again) {
      const key = Buffer.from(request.key, "base64").toString("latin1");
      expect([key.startsWith(whole[0] as string), now.get(key)]).toEqual([false, `${key}!`]);
    }
  });
});

describe("salvage", () => {
  it("rejects unsafe invocations, and leaves no files", async () => {
    const dataDir = join(directory, "data");
    const server = await start(dataDir);
    await server.client.put("a", "1");
    const backup = join(directory, "out.db");
    expect(await utl("salvage", backup, "--data-dir", dataDir, "--timeout", "1ms")).toMatchObject({
      status: 2,
      stderr: expect.stringContaining("in use by another process"),
    });
    await stop(server);
    const inside = join(dataDir, "member/out.db");
    const empty = join(directory, "empty");
    mkdirSync(empty);
    for (const [path, from, why] of [
      [inside, dataDir, "which salvage must not change"],
      [join(dataDir, "member/identity"), dataDir, "which salvage must not change"],
      [backup, join(directory, "nothing"), "no such file or directory"],
      [backup, empty, "there is no member's data"],
    ] as const) {
      const files = traces(directory).filter((line) => !line.startsWith("out.db"));
      expect(await utl("salvage", path, "--data-dir", from)).toMatchObject({ status: 1, stdout: "", stderr: expect.stringContaining(why) });
      expect(traces(directory)).toEqual(files);
    }
    expect(await utl("salvage", backup, "--data-dir", dataDir)).toMatchObject({ status: 0 });
    const first = readFileSync(backup);
    expect(await utl("salvage", backup, "--data-dir", dataDir)).toMatchObject({
      status: 1,
      stderr: expect.stringContaining("exists already"),
    });
    expect(readFileSync(backup).equals(first)).toBe(true);
  });

  it("makes a backup of a damaged store without a log, and reports what is lost", async () => {
    const dataDir = join(directory, "data");
    const server = await start(dataDir);
    for (let i = 0; i < 400; i += 1) await server.client.put(`key/${i}`, `value ${i} `.repeat(10));
    await server.services.maintenance.defragment(api.DefragmentRequest.create(), {});
    await stop(server);
    rmSync(join(dataDir, "member/wal"), { recursive: true });
    const store = join(dataDir, "member/snap/db");
    const table = join(store, "format-2/00000003.seg");
    const bytes = readFileSync(table);
    // The layout depends on timing, so a fixed offset may hit no row.
    const at = bytes.indexOf("value 120 ");
    writeFileSync(table, bytes.fill(0, at, at + 512));
    const backup = join(directory, "out.db");
    const { status, stdout } = await utl("salvage", backup, "--data-dir", dataDir, "-w", "json");
    const report = JSON.parse(stdout) as { totalKey: number; revision: number; completeRevision: number; inDoubt: string[] };
    expect([status, report.revision]).toEqual([3, 401]);
    expect(report.inDoubt.join()).toMatch(/there is no log in .*the store has lost changes of /);
    const { kvs } = (await contentOf(await restoredMember(backup))) as { kvs: { key: string; value: string; modRevision: number }[] };
    expect(kvs).toHaveLength(report.totalKey);
    expect(kvs.length).toBeGreaterThan(350);
    for (const { key, value } of kvs) expect(value).toBe(`value ${key.slice(4)} `.repeat(10));
    // Up to there each revision is a key of its own.
    const whole = kvs.filter(({ modRevision }) => modRevision <= report.completeRevision);
    expect([report.completeRevision > 1, whole.length]).toEqual([true, report.completeRevision - 1]);
  });

  it("takes a member of three as well, and names the others as the better source", async () => {
    const bench = await Bench.make();
    try {
      const names = ["a1", "a2", "a3"];
      const members = await bench.start("old", names);
      await fill(members[0] as EtcdServer);
      const follower = members.find((member) => !member.isLeader) as EtcdServer;
      const before = await contentOf(follower);
      await Promise.all(members.map((member) => member.close()));
      const backup = join(directory, "out.db");
      const dataDir = bench.dataDirectory("old", names[members.indexOf(follower)] as string);
      damageSegment(segmentIn(join(dataDir, "member/wal")));
      const { status, stdout } = await utl("salvage", backup, "--data-dir", dataDir, "-w", "json");
      expect([status, (JSON.parse(stdout) as { others: string[] }).others]).toEqual([
        0,
        names.filter((_, at) => members[at] !== follower).map((name) => `${name}=http://${name}.test:2380`),
      ]);
      expect(await contentOf(await restoredMember(backup))).toEqual(before);
    } finally {
      await bench.close();
    }
  });
});
