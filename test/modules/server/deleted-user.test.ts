/** A certificate and a JWT outlive their user, and must then allow nothing. */
import { randomBytes } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest";
import * as api from "../../../src/api/index.ts";
import { type Logger, silentLogger } from "../../../src/base/logger.ts";
import type { EtcdServer } from "../../../src/embed/start-etcd.ts";
import type { CallContext } from "../../../src/server/calls/services.contract.ts";
import { DEFAULT_TIMEOUTS, startCluster, type TestCluster, text } from "../../support/cluster.ts";
import { holdApply } from "../../support/held-apply.ts";

const ROOT: CallContext = { commonName: "root" };
const directory = mkdtempSync(join(tmpdir(), "holdfast-deleted-user-"));
const warnings: string[] = [];
const logger: Logger = { ...silentLogger, warn: (...parts) => warnings.push(JSON.stringify(parts)), child: () => logger };
let cluster: TestCluster;
let leader: EtcdServer;

beforeAll(async () => {
  const key = join(directory, "jwt.key");
  writeFileSync(key, randomBytes(32).toString("hex"));
  const authToken = `jwt,priv-key=${key},sign-method=HS256`;
  cluster = await startCluster(["a", "b"], { ...DEFAULT_TIMEOUTS, bcryptCost: 4, clientCertAuth: true, authToken, logger });
  leader = await cluster.leader();
  await leader.client.auth.addUser("root", "pw");
  await leader.client.auth.grantRole("root", "root");
  await leader.client.auth.enable();
}, 60_000);

afterAll(async () => {
  await cluster.close();
  rmSync(directory, { recursive: true });
});

/** Returns its token. It may write the key of its name. */
async function addUser(name: string): Promise<string> {
  const { auth } = leader.services;
  await auth.userAdd(api.AuthUserAddRequest.create({ name, password: "pw" }), ROOT);
  await auth.roleAdd({ name }, ROOT);
  await auth.roleGrantPermission({ name, perm: api.Permission.create({ permType: api.PermissionType.READWRITE, key: text(name) }) }, ROOT);
  await auth.userGrantRole({ user: name, role: name }, ROOT);
  return (await auth.authenticate({ name, password: "pw" }, {})).token;
}

it("a failed login does not reveal a user without a password", async () => {
  const { auth } = leader.services;
  await auth.userAdd(api.AuthUserAddRequest.create({ name: "passwordless", options: { noPassword: true } }), ROOT);
  for (const name of ["passwordless", "absent", "root"])
    await expect(auth.authenticate({ name, password: "" }, {}), name).rejects.toMatchObject({ reason: "auth-failed" });
});

/** The calls that need no permission. */
function outcomesOf(id: bigint, context: CallContext): Promise<string[]> {
  const { lease, cluster: members, maintenance, diagnostics } = leader.services;
  const calls = [
    lease.leaseGrant({ id: 0n, ttl: 600 }, context),
    lease.leaseKeepAlive({ id }, context),
    lease.leaseTimeToLive({ id, keys: false }, context),
    lease.leaseLeases({}, context),
    lease.leaseRevoke({ id: id + 1n }, context).catch((error) => (error.reason === "lease-not-found" ? undefined : Promise.reject(error))),
    members.memberList({ linearizable: false }, context),
    maintenance.status({}, context),
    diagnostics.report({}, context),
  ];
  return Promise.all(
    calls.map((call) =>
      call.then(
        () => "ok",
        ({ reason }) => reason,
      ),
    ),
  );
}

it.each([
  ["certificate", "user-empty"],
  ["JWT", "invalid-auth-token"],
])("rejects the %s of a deleted user", async (name, reason) => {
  const token = await addUser(name);
  const context = name === "JWT" ? { token } : { commonName: name };
  const { id } = await leader.services.lease.leaseGrant({ id: 0n, ttl: 600 }, context);
  expect(new Set(await outcomesOf(id, context))).toEqual(new Set(["ok"]));
  await leader.services.auth.userDelete({ name }, ROOT);
  expect(new Set(await outcomesOf(id, context))).toEqual(new Set([reason]));
});

it("logs once how to allow a certificate that names no user", async () => {
  await outcomesOf(1n, { commonName: "monitor" });
  expect(warnings.filter((line) => line.includes("monitor"))).toEqual([expect.stringContaining("user add NAME --no-password")]);
});

it("lets a certificate that names no user log in, use its token and check the health", async () => {
  await addUser("login");
  const { auth, kv, maintenance } = leader.services;
  const stranger = { commonName: "stranger" };
  const { token } = await auth.authenticate({ name: "login", password: "pw" }, stranger);
  expect((await maintenance.status({}, { ...stranger, token })).leader).not.toBe(0n);
  // The two calls of `endpoint health`, which takes this error as a sign of health.
  await expect(kv.range(api.RangeRequest.create({ key: text("health") }), stranger)).rejects.toMatchObject({ reason: "permission-denied" });
  expect((await maintenance.alarm(api.AlarmRequest.create(), stranger)).alarms).toEqual([]);
});

it("accepts a new user on a lagging member", async () => {
  const follower = cluster.member(leader.name === "a" ? "b" : "a");
  const resume = holdApply(follower);
  onTestFinished(resume);
  await addUser("new");
  const status = follower.services.maintenance.status({}, { commonName: "new" });
  await new Promise(setImmediate);
  resume();
  await expect(status).resolves.toHaveProperty("leader");
});

it("gives the TTL of a user's own lease to a JWT from before a change of another user", async () => {
  const { kv, lease } = leader.services;
  const context = { token: await addUser("owner") };
  const [own, foreign] = [await lease.leaseGrant({ id: 0n, ttl: 600 }, context), await lease.leaseGrant({ id: 0n, ttl: 600 }, ROOT)];
  await kv.put(api.PutRequest.create({ key: text("owner"), lease: own.id }), context);
  await kv.put(api.PutRequest.create({ key: text("other"), lease: foreign.id }), ROOT);
  await addUser("other");
  expect((await lease.leaseTimeToLive({ id: own.id, keys: false }, context)).grantedTtl).toBe(600);
  await expect(lease.leaseTimeToLive({ id: foreign.id, keys: false }, context)).rejects.toMatchObject({ reason: "auth-old-revision" });
});
