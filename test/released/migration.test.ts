/** Migrations from real etcd that the newest release began are finished under load. */
import { join } from "node:path";
import { beforeAll, expect, test } from "vitest";
import { prepareBuild, ROOT, SERVER } from "../support/built.ts";
import { ROOT_USER } from "../support/etcd-contents.ts";
import { ETCD_VERSIONS, ETCD_VERSIONS_MISSING, etcdOf } from "../support/etcd-versions.ts";
import { freePorts } from "../support/free-ports.ts";
import { hashesOf } from "../support/hashes.ts";
import { type Member, ProcessCluster } from "../support/process-cluster.ts";
import { Program } from "../support/program.ts";
import { bringBack, enableUsers, logIn, replace, withLogins } from "../support/replacing.ts";
import { holdfastKind } from "../support/server-process.ts";
import { SteadyLoad } from "../support/steady-load.ts";
import { RELEASED_CHECKOUT, RELEASED_MISSING, releasedServer } from "./checkout.ts";

const TEST_MS = 600_000;
const CURRENT = holdfastKind(SERVER);
const UNFINISHED = "migration from etcd is not finished";
const SUCCESS = "Downgrade enable success";

beforeAll(() => {
  if (etcdOf("3.7") !== undefined) prepareBuild();
}, TEST_MS);

async function control({ spec }: Member, words: string): Promise<string> {
  const flags = ["--endpoints", spec.clientUrl, "--user", `${ROOT_USER.username}:${ROOT_USER.password}`, "--command-timeout", "1m"];
  const program = new Program([process.execPath, join(ROOT, "dist/cli/etcdctl.js"), ...flags, ...words.split(" ")]);
  await program.ended;
  return program.output().replace(/\s+/g, " ");
}

test.for(ETCD_VERSIONS)(
  "C8: a migration from etcd %s is finished, and can be rolled back",
  { timeout: TEST_MS },
  async (version, context) => {
    const [etcd, checkout] = [etcdOf(version), RELEASED_CHECKOUT];
    if (etcd === undefined) return context.skip(ETCD_VERSIONS_MISSING);
    if (checkout === undefined) return context.skip(RELEASED_MISSING);
    const released = releasedServer(checkout);
    await using cluster = new ProcessCluster({ kind: etcd, size: 3, portBase: await freePorts(6), flags: ["--bcrypt-cost", "4"] });
    await cluster.startAll();
    await enableUsers(cluster);
    const [first, second, last] = cluster.list as [Member, Member, Member];
    await using load = await SteadyLoad.start(cluster.urls, ROOT_USER);
    const expectEqualData = async (): Promise<void> => {
      await load.more(50);
      await logIn(cluster);
      expect(new Set(await hashesOf(cluster)).size).toBe(1);
    };
    const finish = async (): Promise<void> => {
      await logIn(cluster);
      expect(await control(last, "downgrade enable 3.7")).toContain(SUCCESS);
      await load.expire();
      for (const member of cluster.list) {
        expect(await control(member, "doctor")).not.toContain(UNFINISHED);
        await expect(cluster.call(member, "/v3/kv/range", { key: "AA==" })).rejects.toThrow("invalid auth token");
      }
      await load.compact();
      await expectEqualData();
    };

    for (const member of cluster.list) await withLogins(cluster, replace(cluster, member, released));
    for (const member of [first, second]) await withLogins(cluster, replace(cluster, member, CURRENT));
    await expectEqualData();
    expect(await control(first, "doctor")).toContain(UNFINISHED);
    await withLogins(cluster, replace(cluster, last, CURRENT));
    await finish();

    await withLogins(cluster, replace(cluster, second, released));
    await expectEqualData();
    expect(await control(first, "doctor")).not.toContain(UNFINISHED);
    await withLogins(cluster, replace(cluster, second, CURRENT));

    for (const lower of ["3.6", "3.5"].filter((one) => one >= version))
      expect(await control(second, `downgrade enable ${lower}`)).toContain(SUCCESS);
    await withLogins(cluster, bringBack(cluster, second, version, etcd));
    await expectEqualData();
    expect(await control(first, "doctor")).toContain(`Replace etcd on ${second.name}`);
    await withLogins(cluster, replace(cluster, second, CURRENT));
    await finish();
    await load.check();
  },
);
