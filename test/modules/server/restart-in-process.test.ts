/** What must survive when a member's instance or its state is replaced while the process runs. */
import { existsSync, renameSync } from "node:fs";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { afterEach, expect, test, vi } from "vitest";
import * as api from "../../../src/api/index.ts";
import type { EtcdError } from "../../../src/base/errors.ts";
import type { EtcdServer } from "../../../src/embed/start-etcd.ts";
import { get, put, startCluster, type TestCluster, text } from "../../support/cluster.ts";
import { eventually } from "../../support/waiting.ts";

let cluster: TestCluster;
afterEach(() => cluster.close());

const NO_SPACE = Object.assign(new Error("ENOSPC: write failed"), { code: "ENOSPC", syscall: "write" });

async function enableAuth({ services: { auth } }: EtcdServer): Promise<void> {
  await auth.userAdd(api.AuthUserAddRequest.create({ name: "root", password: "old" }), {});
  await auth.userGrantRole(api.AuthUserGrantRoleRequest.create({ user: "root", role: "root" }), {});
  await auth.authEnable(api.AuthEnableRequest.create({}), {});
}

test("a member whose data directory vanishes during an outage does not found an empty cluster", async () => {
  cluster = await startCluster(["a"]);
  const member = cluster.member("a");
  await put(member, "key", "value");
  const before = member.server;
  before.fail(NO_SPACE);
  await before.close();
  renameSync(cluster.directory("a"), cluster.directory("moved"));
  await eventually("the outage ends", () => member.server !== before || member.status === "failed");
  expect(member.status).toBe("failed");
  expect((await member.failed).message).toContain("data was removed while it was running");
  expect(existsSync(join(cluster.directory("a"), "member"))).toBe(false);
});

test("a member in memory stops after a shortage, instead of restarting without its data", async () => {
  cluster = await startCluster(["a"], { inMemory: true });
  const member = cluster.member("a");
  member.server.fail(Object.assign(new Error("EMFILE: open failed"), { code: "EMFILE" }));
  await eventually("it reacts", () => member.status !== "ready");
  expect(member.status).toBe("failed");
});

test("after a full disk, a member does not serve the earlier state that its store was left in", async () => {
  cluster = await startCluster(["a"], { bcryptCost: 4 });
  const member = cluster.member("a");
  const before = member.server;
  await put(member, "key", "old");
  // The log has preallocated space, so the store is the first to find the disk full.
  let fill = (): void => undefined;
  const filled = new Promise<void>((resolve) => {
    fill = resolve;
  });
  vi.spyOn(before.state.backend, "write").mockImplementation(() => filled.then(() => Promise.reject(NO_SPACE)));
  await put(member, "key", "new");
  await enableAuth(member);
  fill();
  await before.failed;

  const responses = new Set<string | undefined>();
  const read = (): Promise<string | undefined> => get(member, "key", { serializable: true }).catch((error: EtcdError) => error.reason);
  const deadlineMs = performance.now() + 30_000;
  // A read in every event-loop iteration, because the replay takes only a few.
  while ((member.server === before || member.status !== "ready") && performance.now() < deadlineMs) {
    responses.add(await read());
    await setImmediate();
  }
  responses.add(await read());
  expect(responses).toEqual(new Set(["out-of-space", "user-empty"]));
});

test("a snapshot voids the tokens of users who were deleted or got a new password, and no others", async () => {
  cluster = await startCluster(["a", "b", "c"], { snapshotCount: 10, snapshotCatchupEntries: 5, bcryptCost: 4, electionTimeout: 600 });
  const leader = await cluster.leader();
  const [lagging, other] = [...cluster.members.values()].filter((member) => member !== leader) as [EtcdServer, EtcdServer];
  const { auth, kv } = leader.services;
  const login = async (name = "root") => ({
    token: (await auth.authenticate(api.AuthenticateRequest.create({ name, password: "old" }), {})).token,
  });
  const read = api.RangeRequest.create({ key: text("key") });
  await auth.userAdd(api.AuthUserAddRequest.create({ name: "unchanged", password: "old" }), {});
  await auth.userGrantRole(api.AuthUserGrantRoleRequest.create({ user: "unchanged", role: "root" }), {});
  await enableAuth(leader);
  // A member that lags now could miss the login in an earlier snapshot.
  await eventually("it has caught up", () => lagging.server.appliedIndex >= leader.server.appliedIndex);
  const unchanged = await login("unchanged");
  await lagging.services.kv.range(read, unchanged);
  const former = await eventually("it has missed the change and installed a snapshot", async () => {
    const caller = await login();
    await auth.userAdd(api.AuthUserAddRequest.create({ name: "deleted", password: "old" }), caller);
    const deleted = await login("deleted");
    await lagging.services.kv.range(read, caller);
    const { state } = lagging.server;
    cluster.network.partition([[leader.server.memberId, other.server.memberId], [lagging.server.memberId]]);
    await auth.userDelete(api.AuthUserDeleteRequest.create({ name: "deleted" }), caller);
    await auth.userChangePassword(api.AuthUserChangePasswordRequest.create({ name: "root", password: "old" }), caller);
    const writer = await login();
    for (let i = 0; i < 60; i++) await kv.put(api.PutRequest.create({ key: text("key") }), writer);
    cluster.network.partition([]);
    await eventually("it has caught up", () => lagging.server.appliedIndex >= leader.server.appliedIndex);
    return lagging.server.state === state ? undefined : [caller, deleted];
  });
  for (const caller of former)
    await expect(lagging.services.kv.range(read, caller)).rejects.toMatchObject({ reason: "invalid-auth-token" });
  await lagging.services.kv.range(read, unchanged);
  await lagging.services.kv.range(read, await login());
});
