/**
 * What must work on Windows: everything that locks, renames, deletes or names files. They start
 * members of the installed package, which `TestCluster` does not load.
 */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { closeSync, openSync, readdirSync, writeSync } from "node:fs";
import { get } from "node:http";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import type { EtcdClient, EtcdConfig } from "../../../src/index.ts";
import { freePorts } from "../../support/free-ports.ts";
import type { Program } from "../../support/program.ts";
import { eventually } from "../../support/waiting.ts";
import {
  CTL,
  createClient,
  grpc,
  joinCluster,
  kit,
  readyMember,
  run,
  SERVER,
  serverFlags,
  startMember,
  startNode,
  toClose,
  UTL,
} from "./support.ts";

const READY = "ready to serve client requests";

function clientOf(port: number): EtcdClient {
  const client = createClient({ endpoints: [`http://127.0.0.1:${port}`], transport: grpc() });
  toClose.push(() => client.close());
  return client;
}

async function startServer(dataDir: string, port: number): Promise<Program> {
  const server = startNode([SERVER, ...serverFlags(dataDir, port)]);
  await server.prints(READY);
  return server;
}

/** `fetch` sets a TCP keep-alive option that Wine 8 lacks. */
function statusOf(url: string): Promise<number | undefined> {
  return new Promise((resolve, reject) =>
    get(url, { agent: false }, (response) => resolve(response.resume().statusCode)).on("error", reject),
  );
}

async function putKeys(client: EtcdClient, from: number, to: number): Promise<void> {
  for (let n = from; n < to; n++) await client.put(`key/${n}`, String(n), { retry: "always" });
}

function countKeys(client: EtcdClient): Promise<number> {
  return client.count("key/", { prefix: true });
}

/** Three members that keep little of their log, and the messages that they have logged. */
async function clusterConfigs(directory: string): Promise<{ configs: [EtcdConfig, EtcdConfig, EtcdConfig]; logged: string[] }> {
  const port = await freePorts(3);
  const logged: string[] = [];
  const log = (_fields: unknown, message: string): void => void logged.push(message);
  const logger = { debug: () => undefined, info: log, warn: log, error: log, child: () => logger };
  const configOf = (n: number): EtcdConfig => ({
    name: `m${n}`,
    dataDir: join(directory, `m${n}`),
    listenPeerUrls: [`http://127.0.0.1:${port + n}`],
    initialCluster: [0, 1, 2].map((other) => `m${other}=http://127.0.0.1:${port + other}`).join(","),
    snapshotCount: 20,
    snapshotCatchupEntries: 5,
    logger,
  });
  return { configs: [configOf(0), configOf(1), configOf(2)], logged };
}

export const CHECKS: Readonly<Record<string, (directory: string) => Promise<void>>> = {
  async "an embedded member restarts with its data, also in a thread and with a WAL directory"(directory) {
    const variants = [{}, { thread: true }, { walDir: join(directory, "wal") }];
    for (const [n, variant] of variants.entries()) {
      for (const version of [1, 2]) {
        const server = await readyMember({ dataDir: join(directory, `data-${n}`), ...variant });
        await server.client.put("a", "1");
        assert.equal((await server.client.get("a"))?.version, version);
        await server.close();
      }
    }
  },

  async "a data directory is locked against this process and others"(directory) {
    const first = await readyMember({ dataDir: directory });
    await assert.rejects(startMember({ dataDir: directory.toUpperCase() }), { reason: "data-directory-locked" });
    const second = startNode([SERVER, ...serverFlags(directory, await freePorts(2))]);
    await second.prints("another process uses the data directory");
    await first.client.put("a", "1");
    await first.close();
    await second.prints(READY);
  },

  async "a killed server keeps every acknowledged write"(directory) {
    const port = await freePorts(2);
    const acknowledged: string[] = [];
    for (let round = 0; ; round++) {
      const server = await startServer(directory, port);
      const client = clientOf(port);
      const { kvs } = await client.range("", { prefix: true });
      const values = new Set(kvs.map(({ value }) => value));
      assert.deepEqual(
        acknowledged.filter((key) => !values.has(key)),
        [],
      );
      if (round === 3) return;
      const write = async (writer: number): Promise<void> => {
        for (let n = 0; ; n++) {
          const key = `${round}/${writer}/${n}`;
          await client.put(key, key);
          acknowledged.push(key);
        }
      };
      const writers = Promise.allSettled([0, 1, 2, 3].map(write));
      await eventually("writes", () => acknowledged.length > 60 * (round + 1));
      await server.kill();
      client.close();
      await writers;
    }
  },

  async "compaction and defragmentation remove store segments and WAL segments"(directory) {
    const config = { dataDir: directory, snapshotCount: 10, snapshotCatchupEntries: 5, maxWals: 1 };
    const server = await readyMember(config);
    const segmentsIn = (path: string): string[] => readdirSync(join(directory, "member", path)).filter((name) => /\.(seg|wal)$/.test(name));
    const value = randomBytes(750_000).toString("base64");
    for (let n = 0; n < 80; n++) await server.client.put("large", value);
    const [firstSegment = ""] = segmentsIn("snap/db/format-2").sort();
    assert.notEqual(firstSegment, "");
    await server.client.compact(await server.client.revision(), { physical: true });
    await server.client.maintenance.defragment();
    await eventually("the first store segment is removed", () => !segmentsIn("snap/db/format-2").includes(firstSegment));
    await eventually("the first WAL segment is removed", () => !segmentsIn("wal").some((name) => /^0+-/.test(name)));
    await server.close();
    assert.equal((await (await readyMember(config)).client.get("large"))?.value, value);
  },

  async "the tools back up, restore, salvage and inspect, with relative and absolute paths"(directory) {
    const port = await freePorts(2);
    const server = await startServer(join(directory, "data"), port);
    await putKeys(clientOf(port), 0, 20);
    const cwd = directory;
    await run([CTL, `--endpoints=127.0.0.1:${port}`, "snapshot", "save", "backup.db"], { cwd });
    const store = "data\\member\\snap\\db";
    const early = startNode([UTL, "--timeout=100ms", "hashkv", store], { cwd });
    await early.prints("in use by another process");
    await server.kill();
    await run([UTL, "snapshot", "status", "backup.db"], { cwd });
    await run([UTL, "salvage", join(directory, "salvaged.db"), "--data-dir", "data"], { cwd });
    await run([UTL, "hashkv", store], { cwd });
    await run([UTL, "defrag", "--data-dir", "data"], { cwd });
    await run([UTL, "snapshot", "restore", "backup.db", "--data-dir", "new\\restored"], { cwd });
    await run([UTL, "snapshot", "restore", "salvaged.db", "--data-dir", join(directory, "salvaged")], { cwd });
    for (const name of ["data", "new/restored", "salvaged"]) {
      assert.equal(await countKeys((await readyMember({ dataDir: join(directory, name) })).client), 20, name);
    }
  },

  async "a continuous backup to a directory restores"(directory) {
    const backupUrl = pathToFileURL(join(directory, "backup")).href;
    await run([UTL, "init", backupUrl]);
    const server = await readyMember({ dataDir: join(directory, "data"), backupUrl });
    await putKeys(server.client, 0, 20);
    const revision = await server.client.revision();
    await eventually("the backup has every write", () => server.server.backupStatus?.archivedRevision === revision);
    await server.close();
    await run([UTL, "backup", "verify", backupUrl]);
    await run([UTL, "backup", "restore", backupUrl, "--data-dir", "restored"], { cwd: directory });
    assert.equal(await countKeys((await readyMember({ dataDir: join(directory, "restored") })).client), 20);
  },

  async "replicas share a data directory, and one takes over when the host closes"(dataDir) {
    const start = async () => {
      const replica = await joinCluster({ dataDir }, { readyTimeoutMs: 60_000 });
      toClose.push(() => replica.close());
      return replica;
    };
    const [host, guest] = [await start(), await start()];
    assert.deepEqual([host.isHost, guest.isHost], [true, false]);
    await putKeys(guest.client, 0, 5);
    await host.close();
    await eventually("the other replica hosts the member", () => guest.isHost);
    assert.equal(await countKeys(guest.client), 5);
  },

  async "a lagging member of three gets a snapshot, and a damaged one heals"(directory) {
    const { configs, logged } = await clusterConfigs(directory);
    const [first, , third] = await Promise.all([readyMember(configs[0]), readyMember(configs[1]), readyMember(configs[2])]);
    await putKeys(first.client, 0, 10);
    await third.close();
    await putKeys(first.client, 10, 200);
    const lagging = await readyMember(configs[2]);
    assert.equal(await countKeys(lagging.client), 200);
    assert.ok(logged.includes("applied snapshot"), logged.join("\n"));
    await putKeys(lagging.client, 200, 205);
    await lagging.close();

    const wal = join(directory, "m2/member/wal");
    const file = openSync(join(wal, readdirSync(wal).find((name) => name.endsWith(".wal")) ?? ""), "r+");
    writeSync(file, Buffer.alloc(64, 0xff), 0, 64, 200);
    closeSync(file);
    assert.equal(await countKeys((await readyMember(configs[2])).client), 205);
    assert.ok(readdirSync(join(directory, "m2/member")).includes("damaged-1"));
  },

  async "a member serves health, metrics, the console and TLS"(directory) {
    const listenClientUrls = ["http://127.0.0.1:0", "https://127.0.0.1:0"];
    const server = await readyMember({ dataDir: directory, listenClientUrls, autoTls: true, console: "on" });
    const [plain, secure] = [...server.clientUrls].sort();
    for (const path of ["/health", "/metrics", "/console/"]) assert.equal(await statusOf(`${plain}${path}`), 200, path);
    const client = createClient({ endpoints: [secure ?? ""], transport: grpc(), tls: { rejectUnauthorized: false } });
    toClose.push(() => client.close());
    await client.put("a", "1");
  },

  async "the test kit restarts, kills and simulates members"() {
    const etcd = await kit.startTestEtcd({ onDisk: true });
    toClose.push(() => etcd.close());
    await putKeys(etcd.client, 0, 3);
    await etcd.restart();
    assert.equal(await countKeys(etcd.client), 3);
    const cluster = await kit.startTestCluster();
    toClose.push(() => cluster.close());
    const leader = await cluster.leader();
    await cluster.kill(leader);
    await cluster.restart(leader);
    await putKeys(cluster.client, 0, 3);
    const { value } = await kit.faultRun({ seed: 1, durationMs: 2000, body: (run) => run.sleep(3000).then(() => countKeys(run.client())) });
    assert.equal(value, 0);
  },

  async "npm runs the scripts through cmd.exe"() {
    const npm = process.env.npm_execpath ?? assert.fail("start the suite with `npm run suite -- windows`");
    // `npm.cmd` puts Node on the path of an installed system.
    const env = { ...process.env, PATH: `${join(process.execPath, "..")};${process.env.PATH}` };
    assert.match(await run([npm, "start", "--", "--version"], { env }), /etcd Version/);
    assert.match(await run([npm, "run", "cluster", "--", "--help"], { env }), /Usage: holdfast cluster/);
    const failing = startNode([npm, "start", "--", "--election-timeout", "two words"], { env });
    assert.equal((await failing.ended).code, 2, failing.output());
    assert.match(failing.output(), /"two words"/);
  },
};
