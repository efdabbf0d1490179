/** Grants for a range that shares its start key with another. Mixed clusters: test/released. */
import { expect, onTestFinished, test } from "vitest";
import * as api from "../../../src/api/index.ts";
import { diagnose } from "../../../src/observability/doctor/diagnose.ts";
import { raftRequest } from "../../../src/server/consensus/raft-request.ts";
import { plain, startCluster, text } from "../../support/cluster.ts";

const { READ, WRITE, READWRITE } = api.PermissionType;

function grantOf(permType: api.PermissionType, end: string): api.AuthRoleGrantPermissionRequest {
  return api.AuthRoleGrantPermissionRequest.create({ name: "app", perm: { permType, key: text("/cfg"), rangeEnd: text(end) } });
}

/** The role may read the key /cfg, and read and write the prefix. Requests go to a follower. */
async function begin() {
  const cluster = await startCluster(["a", "b", "c"]);
  onTestFinished(() => cluster.close());
  const leader = await cluster.leader();
  const member = [...cluster.members.values()].find((one) => one !== leader) ?? leader;
  const { auth } = member.services;
  const core = member.server.serviceCore;
  await auth.roleAdd(api.AuthRoleAddRequest.create({ name: "app" }), {});
  await auth.roleGrantPermission(grantOf(READ, ""), {});
  await auth.roleGrantPermission(grantOf(READWRITE, "/cfh"), {});
  const permissions = async (): Promise<string[]> =>
    (await auth.roleGet(api.AuthRoleGetRequest.create({ role: "app" }), {})).perm.map((one) => `${one.permType} ${plain(one.rangeEnd)}`);
  return { auth, core, permissions };
}

test("a grant replaces the type of its range", async () => {
  const { auth, permissions } = await begin();
  for (const type of [READ, WRITE, READWRITE, READ]) {
    await auth.roleGrantPermission(grantOf(type, "/cfh"), {});
    expect(await permissions()).toEqual([`${READ} `, `${type} /cfh`]);
  }
});

test("a grant entry still adds a duplicate, which doctor reports until the next grant", async () => {
  const { auth, core, permissions } = await begin();
  const findings = async (): Promise<string[]> =>
    diagnose(await core.report({})).findings.flatMap(({ check, summary }) => (check === "duplicate-permission" ? summary : []));
  expect(await findings()).toEqual([]);
  await core.propose(raftRequest("auth-role-grant-permission", grantOf(READ, "/cfh")), {});
  expect(await permissions()).toEqual([`${READ} `, `${READWRITE} /cfh`, `${READ} /cfh`]);
  expect(await findings()).toEqual([expect.stringContaining('"app"')]);
  // The stronger duplicate is then the first with its key, and the weaker one the second.
  await auth.roleRevokePermission(api.AuthRoleRevokePermissionRequest.create({ role: "app", key: text("/cfg") }), {});
  await auth.roleGrantPermission(grantOf(WRITE, "/cfh"), {});
  expect(await permissions()).toEqual([`${WRITE} /cfh`]);
  expect(await findings()).toEqual([]);
});

test("the role keeps the range if the revocation is applied after the second grant", async () => {
  const { auth, core, permissions } = await begin();
  const propose = core.propose.bind(core);
  core.propose = async (request, context) => {
    if (request.kind === "auth-role-revoke-permission") await permissions();
    return propose(request, context);
  };
  await auth.roleGrantPermission(grantOf(READ, "/cfh"), {});
  expect(await permissions()).toEqual([`${READ} `, `${READ} /cfh`]);
});
