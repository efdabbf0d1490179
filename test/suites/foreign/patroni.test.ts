/**
 * Patroni 4 with a real PostgreSQL. It ignores members whose Raft term is lower than one that it has
 * seen, so a restore must not lower the term.
 */

import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, it, onTestFinished } from "vitest";
import { grpc } from "../../../src/client/grpc/index.ts";
import { createClient } from "../../../src/client/index.ts";
import { rangesOf, Site } from "../../modules/continuous-backup/support.ts";
import { prepareBuild, SERVER } from "../../support/built.ts";
import { freePorts } from "../../support/free-ports.ts";
import { holdfastutl } from "../../support/operator.ts";
import { ProcessCluster } from "../../support/process-cluster.ts";
import { Program } from "../../support/program.ts";
import { holdfastKind } from "../../support/server-process.ts";
import { eventually } from "../../support/waiting.ts";

const { HOLDFAST_PATRONI: PATRONI = "", HOLDFAST_POSTGRESQL: POSTGRESQL = "" } = process.env;
/** PostgreSQL does not run as root. Unlike another user, this one can still read root's files. */
const NOT_ROOT = process.getuid?.() === 0 ? ["unshare", "--map-user=65534", "--map-group=65534"] : [];
const PREFIX = "/service/test";

interface Patroni {
  /** Waits for `check`, and shows Patroni's log if it fails. */
  until(what: string, check: () => Promise<boolean>): Promise<void>;
  sql(statement: string): Promise<string>;
}

async function startPatroni(directory: string, endpoints: readonly string[]): Promise<Patroni> {
  const port = await freePorts(2);
  const addressAt = (at: number): object => ({ listen: `127.0.0.1:${port + at}`, connect_address: `127.0.0.1:${port + at}` });
  const settings = {
    scope: "test",
    name: "db1",
    restapi: addressAt(1),
    etcd3: { hosts: endpoints.map((url) => new URL(url).host) },
    // The shortest times that Patroni accepts.
    bootstrap: { dcs: { ttl: 20, loop_wait: 1, retry_timeout: 3 }, initdb: ["no-sync", { auth: "trust" }] },
    postgresql: {
      ...addressAt(0),
      bin_dir: POSTGRESQL,
      data_dir: join(directory, "postgresql"),
      pgpass: join(directory, "pgpass"),
      authentication: { superuser: { username: "postgres" }, replication: { username: "replicator" } },
      parameters: { unix_socket_directories: "" },
    },
    watchdog: { mode: "off" },
  };
  const file = join(directory, "patroni.yaml");
  writeFileSync(file, JSON.stringify(settings));
  const program = new Program([...NOT_ROOT, PATRONI, file], { cwd: directory, logFile: join(directory, "patroni.log") });
  // Patroni stops PostgreSQL.
  onTestFinished(async () => void (await program.stop(60_000)));
  const psql = ["--host=127.0.0.1", `--port=${port}`, "--username=postgres", "--no-psqlrc", "--quiet", "--tuples-only", "--no-align"];
  return {
    async until(what, check) {
      await eventually(what, check, 90_000).catch((cause: unknown) => {
        throw new Error(`${what}: timed out. Patroni's log ends with:\n${program.output().slice(-4000)}`, { cause });
      });
    },
    sql: async (statement) => (await promisify(execFile)(join(POSTGRESQL, "psql"), [...psql, "--command", statement])).stdout.trim(),
  };
}

it("Patroni continues after a restore of the whole cluster", { timeout: 600_000 }, async ({ skip }) => {
  if (PATRONI === "" || POSTGRESQL === "") skip("HOLDFAST_PATRONI and HOLDFAST_POSTGRESQL do not name Patroni and PostgreSQL");
  prepareBuild();
  const site = new Site();
  onTestFinished(() => site[Symbol.asyncDispose]());
  const flags = ["--backup-url", site.url];
  const cluster = new ProcessCluster({ kind: holdfastKind(SERVER), size: 3, portBase: await freePorts(6), flags });
  onTestFinished(() => cluster.close());
  await holdfastutl(["init", site.url]);
  await cluster.startAll();
  // Each election raises the term past that of a new cluster.
  for (const member of [...cluster.list, ...cluster.list]) await cluster.leadBy(member);
  const client = createClient({ endpoints: cluster.urls, transport: grpc() });
  onTestFinished(() => client.close());
  const patroni = await startPatroni(site.directory, cluster.urls);
  const untilLeading = (): Promise<void> =>
    patroni.until("Patroni has the leader key", async () => (await client.get(`${PREFIX}/leader`))?.value === "db1");
  const untilWritten = (row: string): Promise<void> =>
    patroni.until(`PostgreSQL takes a write ${row}`, async () => {
      await patroni.sql(
        `CREATE TABLE IF NOT EXISTS writes (name text PRIMARY KEY); INSERT INTO writes VALUES ('${row}') ON CONFLICT DO NOTHING`,
      );
      return true;
    });
  await untilLeading();
  await untilWritten("before");
  await patroni.until("Patroni has published its settings", async () => (await client.get(`${PREFIX}/config`)) !== undefined);
  const { revision } = await client.put("marker", "saved");
  await eventually("the backup is current", async () => (await rangesOf(site.url)).some(({ toRevision }) => toRevision >= revision));

  await Promise.all(cluster.list.map((member) => cluster.kill(member)));
  const initialCluster = cluster.list.map(({ name, spec }) => `${name}=${spec.peerUrl}`).join();
  for (const member of cluster.list) {
    cluster.wipe(member);
    const { name, spec } = member;
    const own = [`--name=${name}`, `--data-dir=${spec.dataDir}`, `--initial-advertise-peer-urls=${spec.peerUrl}`];
    await holdfastutl(["backup", "restore", site.url, "--replace", `--initial-cluster=${initialCluster}`, ...own]);
  }
  await cluster.startAll();
  expect((await client.get("marker"))?.value).toBe("saved");

  // The restored leader key proves nothing, and PostgreSQL may not have been demoted yet. So Patroni
  // has to read a new setting, and to write the key again.
  const config = JSON.parse((await client.get(`${PREFIX}/config`))?.value ?? "");
  await client.put(`${PREFIX}/config`, JSON.stringify({ ...config, postgresql: { parameters: { work_mem: "7MB" } } }));
  await patroni.until("Patroni applies the new setting", async () => (await patroni.sql("SHOW work_mem")) === "7MB");
  await untilLeading();
  await client.delete(`${PREFIX}/leader`);
  await untilLeading();
  await untilWritten("after");
  expect(await patroni.sql("SELECT string_agg(name, ',' ORDER BY name) FROM writes")).toBe("after,before");
});
