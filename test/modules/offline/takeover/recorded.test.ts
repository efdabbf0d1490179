/**
 * holdfast started on the data directories of real etcds: everything that clients saw there must be
 * there again.
 */
import { once } from "node:events";
import { mkdirSync, readdirSync, readFileSync, renameSync, rmSync, truncateSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { expect, test } from "vitest";
import { silentLogger } from "../../../../src/base/logger.ts";
import { systemDisk } from "../../../../src/base/system/disk.ts";
import { runTool } from "../../../../src/cli/cobra/command.ts";
import { utlTool } from "../../../../src/cli/utl/tool.ts";
import { startEtcd } from "../../../../src/embed/start-etcd.ts";
import { someOf } from "../../../support/amounts.ts";
import { connect as connectClient, everythingOf, writeAgain } from "../../../support/etcd-contents.ts";
import { freePorts } from "../../../support/free-ports.ts";
import { recordingIo } from "../../cli/ctl/support.ts";
import { alterDatabase, etcdData, recorded, start, stateOf, VERSIONS } from "./support.ts";

test.each(someOf(VERSIONS))("a directory of etcd %s is taken over whole, and is holdfast's from then on", async (version) => {
  const { dataDir, seen } = etcdData(version);
  const server = await start(dataDir);
  expect(await everythingOf(server.url)).toEqual(seen);
  expect(await writeAgain(server.url)).toBe(Number(seen.revision) + 1);
  await server.close();

  const again = await start(dataDir);
  expect(await everythingOf(again.url)).toMatchObject({ revision: Number(seen.revision) + 1, alarms: [], ids: seen.ids });
  expect(readdirSync(join(dataDir, "member")).sort()).toEqual(["backup", "etcd-1", "identity", "lock", "snap", "wal"]);
});

test("etcd's files are kept as they were, where its own commands find them, also those of a log directory of its own", async () => {
  const [version = ""] = VERSIONS;
  const { dataDir, seen } = etcdData(version);
  const walDir = join(dataDir, "../log");
  renameSync(join(dataDir, "member/wal"), walDir);
  const server = await start(dataDir, { walDir });
  expect(await everythingOf(server.url)).toEqual(seen);
  const kept = join(dataDir, "member/etcd-1");
  for (const { path, begin } of recorded(version).files) {
    const location = path.startsWith("member/wal/") ? join(walDir, "etcd-1", path.slice("member/wal/".length)) : join(kept, path);
    expect(readFileSync(location).subarray(0, begin.length).equals(begin), location).toBe(true);
  }
  expect(readFileSync(join(kept, "README"), "utf8")).toContain(`etcd --data-dir ${kept} --wal-dir ${walDir}/etcd-1`);
  await server.close();
  mkdirSync(join(dataDir, "unrelated"));
  expect((await everythingOf((await start(dataDir, { walDir })).url)).revision).toBe(seen.revision);
});

test("a client that connects during the takeover gets ECONNREFUSED, and can try another member", async () => {
  const { dataDir } = etcdData(VERSIONS[0] as string);
  const port = await freePorts(1);
  const knocks: Promise<unknown>[] = [];
  const log = (_: object, message: string): void => {
    if (message === "taking over the data of etcd") {
      const socket = connect({ host: "127.0.0.1", port });
      knocks.push(
        once(socket, "connect")
          .then(() => "connected", String)
          .finally(() => socket.destroy()),
      );
    }
  };
  const url = `http://127.0.0.1:${port}`;
  const logger = { ...silentLogger, info: log };
  await using server = await startEtcd({ name: "alone", dataDir, listenClientUrls: [url], listenPeerUrls: [], logger });
  expect(new Set(await Promise.all(knocks))).toEqual(new Set([expect.stringContaining("ECONNREFUSED")]));
  await server.ready;
  expect(server.clientUrls).toEqual([url]);
});

test("probes find the member alive and not ready during the takeover, and get its progress", async () => {
  const { dataDir } = etcdData(VERSIONS[0] as string);
  const url = `http://127.0.0.1:${await freePorts(1)}`;
  const probe = (): Promise<string[]> =>
    Promise.all(
      ["/livez", "/readyz", "/health", "/metrics"].map((path) =>
        fetch(url + path).then(async (answer) => `${answer.status} ${await answer.text()}`),
      ),
    );
  const disk = systemDisk();
  let during: string[] | undefined;
  const link = async (from: string, to: string): Promise<void> => {
    during ??= await probe();
    await disk.link?.(from, to);
  };
  const statuses: string[] = [];
  const config = { name: "alone", dataDir, listenClientUrls: [], listenPeerUrls: [], listenMetricsUrls: [url], disk: { ...disk, link } };
  await using server = await startEtcd(config, { onStatus: (status) => statuses.push(status) });
  const busy = expect.stringMatching(/^503 .*taking over the data of etcd, step 4 of 4/s);
  expect(during).toEqual(["200 ok\n", busy, busy, expect.stringMatching(/^200 /)]);
  expect(statuses.join("\n")).toMatch(/step 1 of 4, reading etcd's log: 0%.*step 2 .*step 4 .*opening the store$/s);
  await server.ready;
  expect((await probe())[1]).toBe("200 ok\n");
});

/** The exit status and the output of `check-migration`. */
async function check(...flags: readonly string[]): Promise<string> {
  const { io, stdout } = recordingIo();
  return `${await runTool(utlTool, ["check-migration", ...flags], io, io)} ${stdout()}`;
}

test("a dry run checks etcd's flags as a start does, or says that it has not", async () => {
  const { dataDir } = etcdData(VERSIONS[0] as string);
  expect(await check("--data-dir", dataDir)).toMatch(/^0 .*flags: +not checked/s);
  expect(await check("--data-dir", dataDir, "--", "--name", "n1", "--experimental-initial-corrupt-check=true")).toMatch(
    /^0 .*flags: +accepted/s,
  );
  expect(await check("--data-dir", dataDir, "--", "--enable-v2")).toMatch(/^1 .*flag provided but not defined: -enable-v2/);
  expect(await check("--data-dir", dataDir, "--", "--heartbeat-interval=900")).toMatch(/^1 .*--election-timeout/);
  expect(await check("--data-dir", dataDir, "--", `--config-file=${dataDir}/none`)).toMatch(/^1 .*none/);
});

test("a dry run reports that clients of --auto-tls would need a certificate", async () => {
  const url = "https://127.0.0.1:2379";
  const { dataDir } = etcdData(VERSIONS[0] as string);
  const words = ["--data-dir", dataDir, "--", "--auto-tls", "--listen-client-urls", url, "--advertise-client-urls", url];
  expect(await check(...words)).toMatch(/^0 /);
  expect(await check(...words, "--client-cert-auth")).toMatch(/^1 holdfast would reject clients/);
});

test.each(["without records", "of length 0"])("a database %s and without a log starts a new member", async (kind) => {
  const { dataDir } = etcdData(VERSIONS[0] as string);
  const database = join(dataDir, "member/snap/db");
  await alterDatabase(database, (_, pairs) => pairs.clear());
  if (kind === "of length 0") truncateSync(database);
  rmSync(join(dataDir, "member/wal"), { recursive: true });
  const snap = join(dataDir, "member/snap");
  for (const name of readdirSync(snap)) if (name !== "db") rmSync(join(snap, name));
  expect(await check("--data-dir", dataDir)).toMatch(/^0 .* starts as a new member/);
  await using client = connectClient((await start(dataDir)).url);
  expect((await client.put("first", "")).revision).toBe(2);
});

test("a dry run reports what the takeover needs, or why it would be rejected, and changes nothing", async () => {
  const { dataDir, seen } = etcdData(VERSIONS[0] as string);
  const before = stateOf(dataDir);
  const report = await check("--data-dir", dataDir);
  expect(report).toContain(`0 ${dataDir} can be taken over`);
  expect(report).toContain(`member:     ${BigInt((seen.ids as string[])[1] ?? 0).toString(16)} of cluster`);
  expect(report).toMatch(/disk space: 129 MB needed in \S+, \d+ MB free\ntime: +about \d+ s/);
  expect(await check("--data-dir", dataDir, "--wal-dir", `${dataDir}/none`)).toMatch(/^1 .* cannot be taken over: there is no log in/);
  expect(await check("--data-dir", `${dataDir}/member`)).toMatch(/^1 .* holds no data of etcd/);
  expect(stateOf(dataDir)).toEqual(before);
  await (await start(dataDir)).close();
  expect(await check("--data-dir", dataDir)).toContain("it is a data directory of holdfast already");
});
