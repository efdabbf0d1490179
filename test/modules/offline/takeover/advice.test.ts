/**
 * Follows the advice of each rejected takeover, with real etcd. See test/support/etcd-versions.ts
 * for where etcd comes from.
 */
import { execFile } from "node:child_process";
import { readdirSync, renameSync, truncateSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { beforeAll, beforeEach, describe, expect, test } from "vitest";
import type { Member } from "../../../suites/histories/cluster.ts";
import * as steps from "../../../suites/histories/steps.ts";
import { prepareBuild, ROOT } from "../../../support/built.ts";
import { ETCD_BINARIES, ETCD_VERSIONS_MISSING } from "../../../support/etcd-versions.ts";
import { clusterIdOf, expectServing, found, HOLDFAST, programs, rejectionAt, TEST_MS } from "./real-etcd.ts";
import { alterDatabase } from "./support.ts";

/** Runs the command of the advice that begins with `start` in a shell, and returns its output. */
async function follow(advice: string, start: string, fillIn: (command: string) => string = (command) => command): Promise<string> {
  const command = advice.split("`").find((part) => part.startsWith(start)) ?? expect.fail(`no ${start} in: ${advice}`);
  const tools = ["ctl", "utl"].map((name) => `holdfast${name}() { "${process.execPath}" "${ROOT}/dist/cli/etcd${name}.js" "$@"; }`);
  return (await promisify(execFile)("sh", ["-c", [...tools, fillIn(command)].join("\n")])).stdout;
}

function damageLog({ dataDir, walDir = join(dataDir, "member/wal") }: Member): void {
  truncateSync(join(walDir, readdirSync(walDir).find((name) => name.endsWith(".wal")) ?? ""), 200);
}

describe("the advice of a rejected takeover", { timeout: TEST_MS }, () => {
  beforeAll(() => {
    if (ETCD_BINARIES !== undefined) prepareBuild();
  }, TEST_MS);
  beforeEach(({ skip }) => skip(ETCD_BINARIES === undefined, ETCD_VERSIONS_MISSING));

  test("the advice for the damaged founder of a cluster replaces it within that cluster", async () => {
    const { cluster, founder } = await found("3.6");
    for (const slot of [1, 2]) await steps.promote(cluster, await steps.join(cluster, slot));
    const clusterId = await clusterIdOf(cluster, founder);
    const id = await cluster.retry("list", async (client) => (await cluster.idOf(client, founder)) ?? false);
    await cluster.stop([founder], "stop");
    damageLog(founder);
    const advice = await rejectionAt(cluster, founder);
    expect(advice).not.toContain("snapshot restore");

    const other = cluster.members[1] as Member;
    await cluster.untilServing(other);
    const endpoint = ` --endpoints ${cluster.clientUrl(other)} --command-timeout 60s`;
    await follow(advice, "holdfastctl member remove", (command) => command.replace("ID", id.toString(16)) + endpoint);
    await cluster.untilServing(other);
    renameSync(join(founder.dataDir, "member"), join(founder.dataDir, "member.old"));
    const printed = await follow(advice, "holdfastctl member add", (command) => command + endpoint);
    Object.assign(founder, { initialCluster: /ETCD_INITIAL_CLUSTER="(.*)"/.exec(printed)?.[1], state: "existing" });
    expect(await expectServing(cluster, founder)).toBe(clusterId);
  });

  test("the advice for one of two members forces a new cluster on the other, which then accepts a new member", async () => {
    const { cluster, founder } = await found("3.6");
    const other = await steps.join(cluster, 1);
    await steps.promote(cluster, other);
    await cluster.stop(cluster.members, "stop");
    damageLog(founder);
    expect(await rejectionAt(cluster, founder)).toContain("Recovering from quorum loss");
    cluster.members = [other];
    other.kind = HOLDFAST;
    cluster.start(other, ["--force-new-cluster"]);
    await expectServing(cluster, other);
    await steps.promote(cluster, await steps.join(cluster, 0));
  });

  test.each(["log", "database"])("the advice for a single node with a damaged %s restores it under a new cluster id", async (part) => {
    const { cluster, founder } = await found("3.6", part === "log");
    const clusterId = await clusterIdOf(cluster, founder);
    const backup = await steps.saveBackup(cluster);
    await cluster.stop([founder], "stop");
    if (part === "log") damageLog(founder);
    else truncateSync(join(founder.dataDir, "member/snap/db"), 10_000);
    const advice = await rejectionAt(cluster, founder);
    await follow(advice, "holdfastutl snapshot restore", (command) => command.replace("BACKUP", backup));
    if (advice.endsWith("without --wal-dir")) founder.walDir = undefined;
    expect(await expectServing(cluster, founder)).not.toBe(clusterId);
  });

  test("the advice for a single node whose database lists a member that does not exist restores it", async () => {
    const { cluster, founder } = await found("3.6");
    await cluster.stop([founder], "stop");
    await alterDatabase(join(founder.dataDir, "member/snap/db"), (bucket, pairs) => {
      if (bucket === "members") pairs.set("9", '{"id":9,"peerURLs":["http://127.0.0.1:9"],"name":"zombie"}');
    });
    const advice = await rejectionAt(cluster, founder);
    expect(advice).toContain("its log and its database disagree on the members");
    await follow(advice, "holdfastutl snapshot restore");
    await expectServing(cluster, founder);
  });

  test("the advice for keys of the v2 API deletes them", async () => {
    const { cluster, founder } = await found("3.5");
    const withV2 = async (method: string, flags: readonly string[]): Promise<void> => {
      await cluster.stop([founder], "stop");
      cluster.start(founder, ["--enable-v2", ...flags]);
      await cluster.untilServing(founder);
      expect((await fetch(`${cluster.clientUrl(founder)}/v2/keys/old?value=1`, { method })).ok).toBe(true);
      for (const key of ["one", "two"]) await cluster.retry("write", (client) => client.put(key, ""));
      await cluster.stop([founder], "stop");
    };
    await withV2("PUT", []);
    expect(await rejectionAt(cluster, founder)).toContain("--enable-v2 --snapshot-count 1");
    await withV2("DELETE", ["--snapshot-count", "1"]);
    await expectServing(cluster, founder);
  });

  test("is not needed for the health checks and v2 writes of an etcd 3.5 with --enable-v2", async () => {
    const { cluster, founder } = await found("3.5");
    const replaced = await steps.join(cluster, 1);
    await steps.promote(cluster, replaced);
    await cluster.stop(cluster.members, "stop");
    cluster.start(founder, ["--enable-v2"]);
    await expectServing(cluster, replaced);
    for (const leader of [founder, replaced]) {
      await cluster.retry(
        `make ${leader.name} the leader`,
        async (client) => {
          const id = await cluster.idOf(client, leader);
          if ((await client.maintenance.status()).leader !== id) await client.maintenance.moveLeader(id ?? 0n);
        },
        leader === founder ? replaced : founder,
      );
      // With that flag, etcd proposes a v2 read for each health check.
      await cluster.retry("check health", async () => (await fetch(`${cluster.clientUrl(founder)}/health`)).ok);
      // A holdfast leader drops v2 writes. The TTL makes etcd's leader propose expiries too.
      if (leader === founder)
        expect(
          (await fetch(`${cluster.clientUrl(founder)}/v2/keys/old?value=1&ttl=1`, { method: "PUT", signal: AbortSignal.timeout(60_000) }))
            .ok,
        ).toBe(true);
      for (const member of cluster.members) await cluster.retry("write", (client) => client.put("after", ""), member);
    }
  });

  test("the advice for etcd 3.4 upgrades it to 3.5", async ({ skip }) => {
    skip(!programs.has("3.4"), "etcd 3.4 is not available");
    const { cluster, founder } = await found("3.4");
    await cluster.stop([founder], "stop");
    expect(await rejectionAt(cluster, founder)).toContain("Upgrade all members to etcd 3.5 first");
    cluster.version = "3.5";
    await cluster.startAll();
    await cluster.stop([founder], "stop");
    await expectServing(cluster, founder);
  });
});
