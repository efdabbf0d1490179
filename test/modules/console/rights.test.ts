/** The console shows nobody more than the port does. */
import { afterAll, beforeAll, expect, test } from "vitest";
import * as api from "../../../src/api/index.ts";
import { utf8Bytes } from "../../../src/base/bytes/bytes.ts";
import type { CallContext } from "../../../src/server/calls/services.contract.ts";
import { startTestEtcd, type TestEtcd } from "../../../src/testing/index.ts";
import { b64, type CallConsole, consoleOf, refusal } from "./support.ts";

let etcd: TestEtcd;
let request: CallConsole;
let root: CallContext;
/** May read what begins with `config/`. */
let anna: CallContext;

beforeAll(async () => {
  etcd = await startTestEtcd({ config: { bcryptCost: 4 } });
  request = consoleOf(etcd.server);
  const { auth } = etcd.server.services;
  await etcd.client.put("config/a", "1");
  await etcd.client.put("secret/a", "2");
  for (const name of ["root", "anna"]) {
    await auth.userAdd(api.AuthUserAddRequest.create({ name, password: "pw" }), {});
    await auth.roleAdd(api.AuthRoleAddRequest.create({ name }), {});
    await auth.userGrantRole(api.AuthUserGrantRoleRequest.create({ user: name, role: name }), {});
  }
  const perm = api.Permission.create({ permType: api.PermissionType.READ, key: utf8Bytes("config/"), rangeEnd: utf8Bytes("config0") });
  await auth.roleGrantPermission(api.AuthRoleGrantPermissionRequest.create({ name: "anna", perm }), {});
  await auth.authEnable(api.AuthEnableRequest.create({}), {});
  const login = async (name: string): Promise<CallContext> => {
    const { token } = await auth.authenticate(api.AuthenticateRequest.create({ name, password: "pw" }), {});
    return { token };
  };
  root = await login("root");
  anna = await login("anna");
});

afterAll(() => etcd.close());

test("`about` returns the caller's identity", async () => {
  expect((await request("about", {})).auth).toEqual({ enabled: true, isRoot: false });
  expect((await request("about", {}, { token: "old.1" })).auth).toEqual({ enabled: true, isRoot: false });
  expect((await request("about", {}, anna)).auth).toEqual({ enabled: true, user: "anna", by: "token", isRoot: false });
  expect((await request("about", {}, root)).auth).toEqual({ enabled: true, user: "root", by: "token", isRoot: true });
});

test("calls that return key names require read permission for all of them", async () => {
  const config = { prefix: b64("config/") };
  const calls = [
    (prefix: object, who?: CallContext) => request("tree", prefix, who),
    (prefix: object, who?: CallContext) => request("keys", prefix, who),
    (prefix: object, who?: CallContext) => request("search", { text: b64("a"), ...prefix }, who),
    (prefix: object, who?: CallContext) => request("deleted", prefix, who),
    (prefix: object, who?: CallContext) => request("changes", prefix, who),
    (prefix: object, who?: CallContext) => request("compare", { base: "1", target: "3", ...prefix }, who),
    (prefix: object, who?: CallContext) => request("activity", prefix, who),
  ] as const;
  for (const call of calls) {
    expect(await refusal(call({}, root))).toBe("answered");
    expect(await refusal(call(config, anna))).toBe("answered");
    for (const prefix of [{}, { prefix: b64("config") }, { prefix: b64("secret/") }])
      expect(await refusal(call(prefix, anna))).toBe("permission-denied");
    expect(await refusal(call(config))).toBe("user-empty");
    expect(await refusal(call(config, { token: "old.1" }))).toBe("invalid-auth-token");
  }
  expect(await refusal(request("history", { key: b64("config/a") }, anna))).toBe("answered");
  expect(await refusal(request("history", { key: b64("secret/a") }, anna))).toBe("permission-denied");
  // A page that goes on elsewhere than it began.
  expect(await refusal(request("search", { text: b64("a"), ...config, from: `2.${b64("secret/")}` }, anna))).toBe("answered");
  expect((await request("search", { text: b64("a"), ...config, from: `2.${b64("secret/")}` }, anna)).keys).toEqual([]);
  expect((await request("search", { text: b64("a"), ...config, from: `2.${b64("a")}` }, anna)).keys).toEqual([b64("config/a")]);
  expect((await request("keys", { ...config, key: b64("secret/") }, anna)).keys).toEqual([]);
});

test("`access` shows a user's permissions to that user and to root", async () => {
  const own = await request("access", { key: b64("config/a") }, anna);
  expect(own).toMatchObject({
    enabled: true,
    user: "anna",
    isRoot: false,
    roles: ["anna"],
    ranges: [{ role: "anna", type: "READ", key: b64("config/"), rangeEnd: b64("config0") }],
    read: { allowed: true, role: "anna" },
    write: { allowed: false },
  });
  expect((await request("access", { key: b64("config/"), rangeEnd: b64("config1") }, anna)).read).toEqual({ allowed: false });
  expect(await request("access", { user: "anna", key: b64("secret/a") }, root)).toMatchObject({ user: "anna", read: { allowed: false } });
  expect(await request("access", { key: b64("secret/a") }, root)).toMatchObject({ isRoot: true, write: { allowed: true } });
  expect(await refusal(request("access", { user: "root" }, anna))).toBe("permission-denied");
  expect(await refusal(request("access", { user: "nobody" }, root))).toBe("user-not-found");
  expect(await refusal(request("access", {}))).toBe("user-empty");
});

test("members need a user, and storage needs permission for the keys", async () => {
  expect(await refusal(request("members", {}))).toBe("user-empty");
  expect(await refusal(request("members", {}, anna))).toBe("answered");
  expect(await refusal(request("storage", {}))).toBe("user-empty");
  expect(await refusal(request("storage", { prefix: b64("secret/") }, anna))).toBe("permission-denied");
  expect(await request("storage", {}, anna)).toMatchObject({ restricted: true });
  expect(await refusal(request("storage", { prefix: b64("config/") }, anna))).toBe("answered");
});

test("a lease is listed for those who may read all of its keys", async () => {
  const { lease, kv } = etcd.server.services;
  const { id } = await lease.leaseGrant(api.LeaseGrantRequest.create({ ttl: 900 }), root);
  const hang = (key: string): Promise<unknown> => kv.put(api.PutRequest.create({ key: utf8Bytes(key), lease: id }), root);
  await hang("config/leased");
  expect(await refusal(request("leases", {}))).toBe("user-empty");
  expect(await request("leases", {}, anna)).toMatchObject({ count: 1, restricted: true });
  await hang("secret/leased");
  expect(await request("leases", {}, anna)).toMatchObject({ count: 0, leases: [] });
  expect(await request("leases", {}, root)).toMatchObject({ count: 1, restricted: false });
});

test("a limited user sees its own locks and queues, and no others", async () => {
  const { auth, kv, lease } = etcd.server.services;
  const { id } = await lease.leaseGrant(api.LeaseGrantRequest.create({ ttl: 600 }), root);
  for (const folder of ["config/lock", "secret/lock", "holdfast/queues/mails/workers", "holdfast/queues/pay/workers"])
    await kv.put(api.PutRequest.create({ key: utf8Bytes(`${folder}/${id.toString(16)}`), lease: id }), root);
  const perm = api.Permission.create({ key: utf8Bytes("holdfast/queues/mails/"), rangeEnd: utf8Bytes("holdfast/queues/mails0") });
  await auth.roleGrantPermission(api.AuthRoleGrantPermissionRequest.create({ name: "anna", perm }), root);
  const [locks, jobs] = [await request("locks", { limit: 1 }, anna), await request("jobs", { kind: "queues", limit: 1 }, anna)];
  expect([...locks.locks, ...jobs.rows].map(({ name }) => atob(name))).toEqual(["config/lock", "mails"]);
  expect([locks.next, jobs.next, await refusal(request("locks", {}))]).toEqual([undefined, undefined, "user-empty"]);
});
