/**
 * A user with a role for one prefix sees and harms nothing of its neighbour. The tables list every
 * method of the API and of the console, so a new method does not compile until it has a row.
 */
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import * as api from "../../../src/api/index.ts";
import { parseJson, printJson } from "../../../src/api/json.ts";
import type { LeaseId } from "../../../src/base/ids.ts";
import { systemClock } from "../../../src/base/system/clock.ts";
import type { ConsoleCalls } from "../../../src/console/ui/contract.ts";
import type { EtcdServer } from "../../../src/embed/start-etcd.ts";
import { type Address, addressOf, Connection, frameOf } from "../../../src/net/grpc-client/index.ts";
import type { CallContext } from "../../../src/server/calls/services.contract.ts";
import { DEFAULT_TIMEOUTS, loopbackUrls, startCluster, type TestCluster, text } from "../../support/cluster.ts";
import { holdApply } from "../../support/held-apply.ts";
import { eventually } from "../../support/waiting.ts";

type Method = api.MethodDescriptor<object, object>;
type Methods = typeof api.SERVICE_METHODS;
/** A request, and the text of its error or a part of its response. All are in the JSON form. */
type Row = readonly [request: object, expected: string | object];

const DENIED = "permission denied";
/** The tenant's lease has one key. The neighbour has a lease with keys, and one without. */
const [OWN, FOREIGN, IDLE] = ["7100000001", "7200000002", "7300000003"] as const;
const SECRETS = new RegExp(`neighbour|${FOREIGN}|${IDLE}`);

const [mine, theirs] = [btoa("tenant/key"), btoa("neighbour/key")];
const range = (from: string, to: string) => ({ key: btoa(from), range_end: btoa(to) });
const FOREIGN_RANGES = [{ key: theirs }, range("neighbour/", "neighbour0"), range("\0", "\0"), range("tenant/", "\0")];
const denied = (...requests: object[]): Row[] => requests.map((request) => [request, DENIED]);
const leaderKey = { name: btoa("neighbour/lock"), key: theirs, rev: "2", lease: OWN };
const [ownLock, foreignLock] = [btoa("tenant/lock"), btoa("neighbour/lock")];
const claims = denied({ name: foreignLock, lease: OWN }, { name: ownLock, lease: FOREIGN });
const permission = { name: "tenant", perm: { permType: "READ", key: theirs } };

const API: { readonly [S in keyof Methods]: Readonly<Record<keyof Methods[S], readonly Row[]>> } = {
  kv: {
    range: [
      [{ key: mine }, { count: "1" }],
      ...denied(...FOREIGN_RANGES, { key: theirs, count_only: true }, { key: theirs, revision: "999999" }),
    ],
    rangeStream: denied(...FOREIGN_RANGES),
    put: [
      [{ key: mine, lease: OWN }, {}],
      ...denied({ key: theirs }, { key: btoa("neighbour/absent"), ignore_value: true }, { key: mine, lease: FOREIGN }),
      ...denied({ key: btoa("holdfast/prefix-limits/tenant/"), value: btoa("{}") }),
    ],
    deleteRange: denied(...FOREIGN_RANGES, { key: theirs, prev_kv: true }),
    txn: denied(
      { compare: [{ key: theirs }] },
      { compare: [{ key: theirs }], success: [{ request_put: { key: mine } }] },
      { failure: [{ request_txn: { success: [{ request_range: { key: theirs } }] } }] },
      { success: [{ request_put: { key: mine, lease: FOREIGN } }] },
      { success: [{ request_delete_range: { key: theirs } }] },
    ),
    compact: denied({ revision: "2" }),
  },
  watch: {
    watch: [
      [{ create_request: { key: mine } }, { created: true }],
      ...FOREIGN_RANGES.map(
        (keys): Row => [{ create_request: { ...keys, start_revision: "1" } }, { cancel_reason: expect.stringContaining(DENIED) }],
      ),
    ],
  },
  lease: {
    leaseGrant: [
      [{ TTL: "600" }, { TTL: "600" }],
      [{ ID: FOREIGN, TTL: "1" }, "lease already exists"],
    ],
    leaseRevoke: denied({ ID: FOREIGN }),
    leaseKeepAlive: [[{ ID: OWN }, { TTL: "600" }], ...denied({ ID: FOREIGN })],
    leaseTimeToLive: [
      [{ ID: OWN }, { grantedTTL: "600" }],
      [{ ID: OWN, keys: true }, { keys: [mine] }],
      [{ ID: "404" }, { TTL: "-1" }],
      ...denied({ ID: FOREIGN }, { ID: FOREIGN, keys: true }),
    ],
    leaseLeases: [[{}, { leases: [{ ID: OWN }] }]],
  },
  cluster: {
    memberAdd: denied({ peerURLs: ["http://c.test:2380"] }),
    memberRemove: denied({ ID: "1" }),
    memberUpdate: denied({ ID: "1" }),
    memberList: [[{}, { members: [{}, {}] }]],
    memberPromote: denied({ ID: "1" }),
  },
  maintenance: {
    alarm: [[{}, {}], ...denied({ action: "ACTIVATE", alarm: "NOSPACE" }, { action: "DEACTIVATE", alarm: "NOSPACE" })],
    status: [[{}, {}]],
    defragment: denied({}),
    hash: denied({}),
    hashKv: denied({}),
    snapshot: denied({}),
    moveLeader: denied({ targetID: "1" }),
    downgrade: denied({ action: "ENABLE", version: "3.6" }),
  },
  auth: {
    authEnable: denied({}),
    authDisable: denied({}),
    authStatus: [[{}, { enabled: true }]],
    authenticate: ["neighbour", "absent"].map((name) => [{ name, password: "wrong" }, "invalid user ID or password"]),
    userAdd: denied({ name: "neighbour", password: "pw" }, { name: "new", options: { no_password: true } }),
    userGet: [[{ name: "tenant" }, { roles: ["tenant"] }], ...denied({ name: "neighbour" }, { name: "absent" })],
    userList: denied({}),
    userDelete: denied({ name: "neighbour" }),
    userChangePassword: denied({ name: "neighbour", password: "new" }, { name: "neighbour" }),
    userGrantRole: denied({ user: "tenant", role: "neighbour" }),
    userRevokeRole: denied({ name: "neighbour", role: "neighbour" }),
    roleAdd: denied({ name: "neighbour" }),
    roleGet: [[{ role: "tenant" }, { perm: [{ key: btoa("tenant/") }] }], ...denied({ role: "neighbour" }, { role: "absent" })],
    roleList: denied({}),
    roleDelete: denied({ role: "neighbour" }),
    roleGrantPermission: denied(permission),
    roleRevokePermission: denied({ role: "neighbour", ...range("neighbour/", "neighbour0") }),
  },
  lock: { lock: claims, unlock: denied({ key: theirs }) },
  election: {
    campaign: claims,
    proclaim: denied({ leader: leaderKey }),
    leader: denied({ name: foreignLock }),
    observe: denied({ name: foreignLock }),
    resign: denied({ leader: leaderKey }),
  },
  diagnostics: {
    report: [[{}, { json: expect.stringContaining('"isRestricted":true') }]],
    usage: [[{}, { partial: true, total: { keys: "1" } }], [{ limits_only: true }, {}], ...denied({ prefix: btoa("neighbour/") })],
  },
};

const prefixes = (more = {}): Row[] => denied({ ...more }, { ...more, prefix: btoa("neighbour/") });
const queue = (more = {}): Row[] => denied({ prefix: btoa("neighbour/"), name: btoa("mails"), ...more });

const CONSOLE: Readonly<Record<keyof ConsoleCalls, readonly Row[]>> = {
  about: [[{}, expect.not.objectContaining({ failingSchedules: 1 })]],
  tree: prefixes(),
  keys: [[{ prefix: btoa("tenant/"), key: theirs }, { count: 1 }], ...prefixes()],
  search: prefixes({ text: btoa("key") }),
  history: denied({ key: theirs }),
  collection: denied({ key: theirs }),
  deleted: prefixes(),
  changes: [[{ prefix: btoa("tenant/"), upTo: "2" }, { groups: [{ count: 1 }] }], ...prefixes()],
  compare: prefixes({ base: "1", target: "2" }),
  activity: prefixes(),
  locks: [[{}, { locks: [] }]],
  leases: [[{}, { count: 1, leases: [{ id: OWN }] }]],
  jobs: [
    [
      { kind: "schedules", prefix: btoa("neighbour/") },
      { rows: [], namespaces: [] },
    ],
  ],
  queue: queue({ state: "dead" }),
  job: queue({ id: btoa("1") }),
  deadJobs: queue({ text: "error" }),
  jobRevisions: queue({ keys: [] }),
  keyJobs: queue({ key: btoa("1") }),
  pauseTxn: queue(),
  jobTxn: queue({ action: "remove" }),
  retryAllTxn: queue({ upTo: "2" }),
  discardAllTxn: queue({ upTo: "2" }),
  cancelKeyCount: queue({ key: btoa("1") }),
  cancelKeyTxn: queue({ key: btoa("1") }),
  members: [[{}, {}]],
  storage: [[{}, { total: { keys: 1 }, limits: [] }], ...denied({ prefix: btoa("neighbour/") })],
  access: denied({ user: "neighbour" }, { user: "absent" }),
  times: [[{}, {}]],
  series: [[{}, {}]],
  writes: [[{}, { writes: [] }]],
};

let cluster: TestCluster;
let urlOf: (name: string) => string;
const tokens = { root: "", tenant: "", neighbour: "" };
const as = (user: keyof typeof tokens): CallContext => ({ token: tokens[user] });

async function memberThatIs(role: string): Promise<EtcdServer> {
  const leader = await cluster.leader();
  return role === "leader" ? leader : cluster.member(leader.name === "a" ? "b" : "a");
}

/** Resolves to the first message of the response, or the text of the error. */
async function post(url: string, request: object, token: string, more: Record<string, string> = {}): Promise<string | object> {
  const headers = { authorization: token, "content-type": "application/json", ...more };
  const { body } = await fetch(url, { method: "POST", headers, body: JSON.stringify(request) });
  let received = "";
  for await (const chunk of body?.pipeThrough(new TextDecoderStream()) ?? []) {
    received += chunk;
    if (received.includes("\n")) break;
  }
  const first = JSON.parse(received.split("\n")[0] as string);
  return first.error?.message ?? first.message ?? first.result ?? first;
}

function overJson(url: string, method: Method, request: object): Promise<string | object> {
  return post(url + method.httpPaths[0], request, tokens.tenant);
}

async function overGrpc(url: string, method: Method, request: object): Promise<string | object> {
  const connection = new Connection(addressOf(url, 0) as Address, {
    clock: systemClock(),
    connectTimeoutMs: 60_000,
    messageBytesMax: 2 ** 20,
    headers: { token: tokens.tenant },
    failed: (failure) => new Error(JSON.stringify(failure)),
  });
  try {
    await connection.connect();
    const call = connection.call(method.path, method.response, {});
    call.end(frameOf(method.request, parseJson(method.request, JSON.stringify(request))));
    return await call.next().then((messages) => JSON.parse(printJson(method.response, messages?.[0] as object)), String);
  } finally {
    connection.close();
  }
}

function overConsole(url: string, name: string, request: object, token = tokens.tenant): Promise<string | object> {
  return post(`${url}/console/api/${name}`, request, token, { "x-holdfast-console": "1" });
}

function check(name: string, [request, expected]: Row, outcome: string | object): void {
  const call = `${name} ${JSON.stringify(request)}`;
  if (typeof expected === "string") expect.soft(outcome, call).toEqual(expect.stringContaining(expected));
  else expect.soft({ isResponse: typeof outcome === "object", outcome }, call).toMatchObject({ isResponse: true, outcome: expected });
  const decoded = JSON.stringify(outcome).replace(/[\w+/]{8,}/g, (word) => `${word} ${Buffer.from(word, "base64")}`);
  expect.soft(decoded, call).not.toMatch(SECRETS);
}

async function neighboursState({ services, server }: EtcdServer): Promise<unknown> {
  const request = api.RangeRequest.create({ key: text("neighbour/"), rangeEnd: text("neighbour0") });
  const { kvs } = await services.kv.range(request, as("neighbour"));
  const { lessor, auth, alarms, membership, store } = server.state;
  const leases = [FOREIGN, IDLE].map((id) => lessor.keysOf(BigInt(id) as LeaseId));
  return [kvs, leases, auth.image(), alarms.list(), membership.list(), store.compactRevision];
}

beforeAll(async () => {
  urlOf = await loopbackUrls(2);
  cluster = await startCluster(["a", "b"], { ...DEFAULT_TIMEOUTS, bcryptCost: 4, console: "auto" }, (name) => ({
    listenClientUrls: urlOf(name),
  }));
  const { client, services, name } = await cluster.leader();
  for (const id of [OWN, FOREIGN, IDLE]) await services.lease.leaseGrant({ id: BigInt(id), ttl: 600 }, {});
  const leased = [
    ["tenant/key", OWN],
    ["neighbour/key", FOREIGN],
    [`neighbour/lock/${BigInt(FOREIGN).toString(16)}`, FOREIGN],
    ["neighbour/holdfast/schedules/nightly/last-failure", "0"],
  ] as const;
  const success = leased.map(([key, lease]) => ({ request_put: { key: btoa(key), value: btoa(key), lease } }));
  await services.kv.txn(parseJson(api.TxnRequest, JSON.stringify({ success })), {});
  await client.maintenance.setLimit("neighbour/", { keys: 4 });
  for (const user of Object.keys(tokens)) {
    await client.auth.addUser(user, "pw");
    await client.auth.addRole(user);
    await client.auth.grantRole(user, user);
    await client.auth.grantPermission(user, { type: "READWRITE", key: `${user}/`, prefix: true });
  }
  await client.auth.enable();
  for (const user of ["root", "tenant", "neighbour"] as const)
    tokens[user] = (await services.auth.authenticate({ name: user, password: "pw" }, {})).token;
  // This write appears in the console's audit log.
  await overConsole(urlOf(name), "call/kv/put", { key: theirs, lease: FOREIGN }, tokens.neighbour);
}, 60_000);

afterAll(() => cluster.close());

describe.each(["leader", "follower"])("on the %s", { timeout: 60_000 }, (role) => {
  test.each([
    ["gRPC", overGrpc],
    ["JSON", overJson],
  ])("no call over %s shows or changes what belongs to a neighbour", async (_, send) => {
    const member = await memberThatIs(role);
    const before = await neighboursState(member);
    for (const [service, methods] of Object.entries(api.SERVICE_METHODS))
      for (const [name, method] of Object.entries<Method>(methods)) {
        const rows = (API as Record<string, Record<string, readonly Row[]>>)[service]?.[name] ?? [];
        expect(rows, `${name} has no row`).not.toEqual([]);
        if (send === overJson && method.httpPaths.length === 0) continue;
        for (const row of rows) check(name, row, await send(urlOf(member.name), method, row[0]));
      }
    expect(await neighboursState(member)).toEqual(before);
  });

  test("no call of the console shows it", async () => {
    const url = urlOf((await memberThatIs(role)).name);
    await eventually("the neighbour sees its failing schedule", async () =>
      Object.hasOwn(Object(await overConsole(url, "about", {}, tokens.neighbour)), "failingSchedules"),
    );
    for (const [name, rows] of Object.entries(CONSOLE)) for (const row of rows) check(name, row, await overConsole(url, name, row[0]));
    expect(await overConsole(url, "about", {}, "expired.1")).not.toHaveProperty("failingSchedules");
  });

  test("the endpoints that need no user do not name it", async () => {
    const url = urlOf((await memberThatIs(role)).name);
    for (const path of ["/metrics", "/health", "/readyz?verbose", "/livez?verbose", "/version", "/debug/vars"])
      expect(await (await fetch(url + path)).text(), path).not.toMatch(SECRETS);
  });

  test("a denied write takes no part of the neighbour's limit", async () => {
    const { services, server } = await memberThatIs(role);
    const put = api.PutRequest.create({ key: text("neighbour/last") });
    const writing = services.kv.put(put, as("tenant"));
    expect(server.prefixLimits[0]?.pending).toEqual({ bytes: 0, puts: 0, keys: 0 });
    await expect(writing).rejects.toMatchObject({ reason: "permission-denied" });
  });
});

test("the ID of a lease does not reveal the next one", async () => {
  const { lease } = (await cluster.leader()).services;
  const grant = async (user: keyof typeof tokens): Promise<bigint> => (await lease.leaseGrant({ id: 0n, ttl: 600 }, as(user))).id;
  const own = await grant("tenant");
  for (const next of [await grant("neighbour"), await grant("root")]) expect(Math.abs(Number(next - own))).toBeGreaterThan(2 ** 20);
});

test("a lagging member accepts a write that a new permission allows", async () => {
  const [leader, follower] = [await memberThatIs("leader"), await memberThatIs("follower")];
  const resume = holdApply(follower);
  onTestFinished(resume);
  const perm = api.Permission.create({ permType: api.PermissionType.WRITE, key: text("new") });
  await leader.services.auth.roleGrantPermission({ name: "tenant", perm }, as("root"));
  const writing = follower.services.kv.put(api.PutRequest.create({ key: text("new") }), as("tenant"));
  resume();
  await expect(writing).resolves.toHaveProperty("header");
});
