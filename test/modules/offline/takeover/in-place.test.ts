/**
 * Three members of etcd under load, with users: each is stopped, and holdfast started in its place
 * on the same data, one after the other; then etcd again. See test/support/etcd-versions.ts for
 * where etcd comes from.
 */
import { renameSync, rmSync } from "node:fs";
import { beforeAll, describe, expect, test } from "vitest";
import { migrateMember } from "../../../../src/add-ons/offline/tools/migrate.ts";
import { silentLogger } from "../../../../src/base/logger.ts";
import { amount } from "../../../support/amounts.ts";
import { prepareBuild, SERVER } from "../../../support/built.ts";
import { connect, ROOT_USER } from "../../../support/etcd-contents.ts";
import { ETCD_VERSIONS, ETCD_VERSIONS_MISSING, etcdOf } from "../../../support/etcd-versions.ts";
import { freePorts } from "../../../support/free-ports.ts";
import { type Member, ProcessCluster } from "../../../support/process-cluster.ts";
import { holdfastKind } from "../../../support/server-process.ts";
import { SteadyLoad } from "../../../support/steady-load.ts";
import { eventually } from "../../../support/waiting.ts";

const TEST_MS = 600_000;
const HOLDFAST = holdfastKind(SERVER);
/** Between two steps. */
const WRITES = amount(300);

async function enableUsers(url: string): Promise<void> {
  await using client = connect(url);
  const { auth } = client;
  await auth.addRole("root");
  await auth.addUser(ROOT_USER.username, ROOT_USER.password);
  await auth.grantRole("root", "root");
  await auth.enable();
}

/** Where users are enabled, nobody is answered without a name. */
async function start(cluster: ProcessCluster, member: Member): Promise<void> {
  const process = cluster.launch(member);
  await using client = connect(member.spec.clientUrl, ROOT_USER);
  await eventually(
    `${member.name} serves`,
    () => process.ending !== undefined || client.count("x", { prefix: false, timeoutMs: 2000 }).then(() => true),
  );
  if (process.ending !== undefined) throw new Error(`${member.name} ended: ${process.output().slice(-3000)}`);
}

/** What all members say of their keys at one revision that all have reached. */
async function hashesOf(cluster: ProcessCluster): Promise<readonly number[]> {
  const clients = cluster.running.map(({ spec }) => connect(spec.clientUrl, ROOT_USER));
  try {
    return await eventually("all members report the hash of one revision", async () => {
      const revision = Math.min(
        ...(await Promise.all(clients.map(async (client) => (await client.maintenance.hashKv()).header?.revision ?? 0))),
      );
      const answers = await Promise.all(clients.map((client) => client.maintenance.hashKv({ revision })));
      // One that has compacted and one that has not report different hashes.
      return new Set(answers.map(({ compactRevision }) => compactRevision)).size === 1 ? answers.map(({ hash }) => hash) : undefined;
    });
  } finally {
    await Promise.all(clients.map((client) => client.close()));
  }
}

describe("under load", () => {
  beforeAll(() => {
    if (etcdOf("3.7") !== undefined) prepareBuild();
  }, TEST_MS);

  test.for(ETCD_VERSIONS)(
    "members of etcd %s are replaced in place, one after the other",
    { timeout: TEST_MS },
    async (version, context) => {
      const kind = etcdOf(version);
      if (kind === undefined) return context.skip(ETCD_VERSIONS_MISSING);
      // The leader compares the data of all: one difference raises an alarm, which stops all
      // writes.
      const checkFlag = version === "3.5" ? "--experimental-corrupt-check-time" : "--corrupt-check-time";
      await using cluster = new ProcessCluster({ kind, size: 3, portBase: await freePorts(6), flags: [checkFlag, "1s"] });
      await cluster.startAll();
      await enableUsers(cluster.first.spec.clientUrl);
      await using load = await SteadyLoad.start(cluster.urls, ROOT_USER);
      await load.more(WRITES);
      await load.compact();
      await load.expire();
      for (const member of cluster.list) {
        await cluster.stop(member);
        member.kind = HOLDFAST;
        await start(cluster, member);
        await load.more(WRITES);
        await load.compact();
        await load.expire();
        expect(new Set(await hashesOf(cluster)).size, `after ${member.name}`).toBe(1);
      }
      for (const member of cluster.list) {
        await cluster.stop(member);
        const { output } = await migrateMember(
          { dataDir: member.spec.dataDir, to: `etcd-${version}`, logger: silentLogger },
          { lockTimeoutMs: 10_000 },
        );
        rmSync(member.spec.dataDir, { recursive: true });
        renameSync(output, member.spec.dataDir);
        member.kind = kind;
        await start(cluster, member);
        await load.more(WRITES);
        await load.compact();
        await load.expire();
        expect(new Set(await hashesOf(cluster)).size, `after ${member.name}, back`).toBe(1);
      }
      await load.check();
      for (const member of cluster.list) expect(member.process?.ending).toBeUndefined();
    },
  );
});
