/** Permissions are lowered while the members of etcd or of the newest release are replaced. */
import { expect, test } from "vitest";
import { prepareBuild, SERVER } from "../support/built.ts";
import { ETCD_VERSIONS, ETCD_VERSIONS_MISSING, etcdOf } from "../support/etcd-versions.ts";
import { freePorts } from "../support/free-ports.ts";
import { type Member, ProcessCluster } from "../support/process-cluster.ts";
import { replace } from "../support/replacing.ts";
import { holdfastKind, type ServerKind } from "../support/server-process.ts";
import { RELEASED_CHECKOUT, RELEASED_MISSING, releasedServer } from "./checkout.ts";

const TEST_MS = 300_000;
const KEY = { key: btoa("/cfg") };
const PREFIX = { ...KEY, range_end: btoa("/cfh") };

/** `returns`: the first member is rolled back at the end. */
async function lowerWhileReplacing(earlier: ServerKind, returns: boolean): Promise<void> {
  prepareBuild();
  await using cluster = new ProcessCluster({ kind: earlier, size: 3, portBase: await freePorts(6) });
  await cluster.startAll();
  const first = cluster.list[0] as Member;
  const roles = cluster.list.map(({ name }) => name);
  for (const name of roles) {
    await cluster.call(first, "/v3/auth/role/add", { name });
    for (const perm of [KEY, { ...PREFIX, permType: "READWRITE" }]) await cluster.call(first, "/v3/auth/role/grant", { name, perm });
  }
  const expectLowered = async (count: number): Promise<void> => {
    for (const member of cluster.list) {
      for (const [i, role] of roles.entries()) {
        const perm = [KEY, i < count ? PREFIX : { ...PREFIX, permType: "READWRITE" }];
        const response = JSON.parse(await cluster.call(member, "/v3/auth/role/get", { role }));
        expect(response.perm, `${role} on ${member.name}`).toEqual(perm);
      }
    }
  };
  for (const [i, member] of cluster.list.entries()) {
    await replace(cluster, member, holdfastKind(SERVER));
    await cluster.call(member, "/v3/auth/role/grant", { name: member.name, perm: PREFIX });
    await expectLowered(i + 1);
  }
  if (!returns) return;
  await replace(cluster, first, earlier);
  await expectLowered(roles.length);
}

test("a permission is lowered on all members during an upgrade, and stays so after a rollback", { timeout: TEST_MS }, async (context) => {
  const checkout = RELEASED_CHECKOUT ?? context.skip(RELEASED_MISSING);
  await lowerWhileReplacing(releasedServer(checkout), true);
});

test.for(ETCD_VERSIONS)(
  "a permission is lowered on all members during a migration from etcd %s",
  { timeout: TEST_MS },
  async (version, context) => {
    const etcd = etcdOf(version);
    if (etcd === undefined) return context.skip(ETCD_VERSIONS_MISSING);
    await lowerWhileReplacing(etcd, false);
  },
);
