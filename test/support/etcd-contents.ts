/**
 * Everything that a cluster can hold, and everything that its clients can see of it: to be compared
 * between programs, and before and after a move.
 */
import { createHash } from "node:crypto";
import { grpc } from "../../src/client/grpc/index.ts";
import { createClient, type EtcdClient, op } from "../../src/client/index.ts";

export const ROOT_USER = { username: "root", password: "root's password" } as const;
export const READER = { username: "alice", password: "secret" } as const;
export const LEASE = 0x7000_0000_0000_0001n;
const NEGATIVE_LEASE = -5n;

export type Login = typeof ROOT_USER | typeof READER;

export function connect(url: string, credentials?: Login): EtcdClient {
  return createClient({ endpoints: [url], transport: grpc(), ...(credentials === undefined ? {} : { credentials }) });
}

/**
 * Keys with a history, some deleted, some with leases, several in one transaction, compacted in
 * between; users, roles, an alarm, and at last authentication.
 */
export async function fillWithEverything(url: string, keys: number): Promise<void> {
  await using client = connect(url);
  const { leases, auth } = client;
  const granted: bigint[] = [];
  for (const id of [LEASE, NEGATIVE_LEASE]) granted.push((await leases.grant({ ttlSeconds: 5000, id })).id);
  const names = Array.from({ length: keys }, (_, i) => `key-${String(i).padStart(5, "0")}`);
  for (let from = 0; from < keys; from += 100) {
    const some = names.slice(from, from + 100);
    await client
      .txn()
      .do(...some.map((name) => op.put(name, `first value of ${name}`)))
      .commit();
  }
  const changed = names.filter((_, i) => i % 10 === 0);
  const middle = await client.revision();
  for (const [i, name] of changed.entries()) {
    await client.put(name, `changed ${i}`, { lease: i % 3 === 0 ? (granted[i % 2] as bigint) : 0n });
    if (i % 4 === 1) await client.delete(name);
  }
  await client.compact(middle + Math.floor(changed.length / 2), { physical: true });
  await client.put(names[1] as string, "after the compaction");
  await client.put(
    "binary",
    Uint8Array.from({ length: 256 }, (_, i) => i),
  );
  await client.put("large", "x".repeat(100_000));
  await client
    .txn()
    .do(op.put("t1", "1"), op.put("t2", "2"), op.delete("key-0000", { prefix: true }))
    .commit();
  await client.put("key-00003", "again", { lease: LEASE });
  await auth.addRole("reader");
  await auth.grantPermission("reader", { key: "key-", prefix: true, type: "READ" });
  await auth.addRole("root");
  for (const [{ username, password }, role] of [
    [READER, "reader"],
    [ROOT_USER, "root"],
  ] as const) {
    await auth.addUser(username, password);
    await auth.grantRole(username, role);
  }
  await auth.enable();
}

/**
 * What the next put of anybody finds in the log, but perhaps not yet in the database: changes of
 * every kind, in the moment before an end.
 */
export async function changeInTheEnd(url: string): Promise<void> {
  await using client = connect(url, ROOT_USER);
  // etcd writes to its database at once when these are asked for.
  await client.auth.addUser("late", "comer");
  await client.auth.grantRole("late", "reader");
  await client.compact((await client.maintenance.hashKv()).compactRevision + 3);
  await client.leases.grant({ ttlSeconds: 4000, id: 77n });
  await client.put("at the end", "leased", { lease: 77n });
  await client.leases.revoke(NEGATIVE_LEASE);
  await client.txn().do(op.put("z1", "1"), op.delete("t1"), op.put("z1-", "2")).commit();
  await client.delete("t2");
  for (let i = 0; i < 20; i += 1) await client.put("counted", String(i));
  await client.put("last", "word");
}

/**
 * Keys at every revision that is left, hashes, leases, users and what they may, alarms, members,
 * ids.
 */
export async function everythingOf(url: string): Promise<Readonly<Record<string, unknown>>> {
  await using client = connect(url, ROOT_USER);
  return { ...(await contentsOf(client)), reader: await asReader(url) };
}

/**
 * The same without the check of the reader's permissions, for any cluster. `ids` are those of the
 * cluster and the member.
 */
export async function contentsOf(client: EtcdClient): Promise<Readonly<Record<string, unknown>>> {
  const { maintenance, auth, cluster } = client;
  const { hash, hashRevision, compactRevision, header } = await maintenance.hashKv();
  const revision = header?.revision ?? 0;
  const from = Math.max(1, compactRevision);
  const digest = createHash("sha256");
  const note = (what: unknown): unknown =>
    digest.update(JSON.stringify(what, (_, value) => (typeof value === "bigint" ? String(value) : value)));
  const raw = client.raw();
  for await (const { key, value, ...pair } of raw.entries("", { prefix: true, revision: from })) note([hex(key), hex(value), pair]);
  let events = 0;
  if (revision > from) {
    reading: for await (const batch of raw.watch("", { prefix: true, fromRevision: from + 1 })) {
      for (const event of batch.events) {
        note([event.type, event.revision, hex(event.key)]);
        if (event.type === "put") note([hex(event.kv.value), event.kv.createRevision, event.kv.version, event.kv.lease]);
        events += 1;
        if (event.revision === revision && event === batch.events.at(-1)) break reading;
      }
    }
  }
  const leases = [];
  for (const id of (await client.leases.list()).toSorted((a, b) => (a < b ? -1 : 1))) {
    const { grantedTtlSeconds, keys } = (await client.leases.timeToLive(id, { keys: true })) ?? {};
    leases.push({ id: String(id), grantedTtlSeconds, keys: [...(keys ?? [])].sort() });
  }
  const users = [];
  for (const name of await auth.users()) users.push({ name, roles: await auth.rolesOf(name) });
  const roles = [];
  for (const name of await auth.roles()) {
    // What the role `root` may is not stored, and only later versions tell it.
    const permissions = name === "root" ? [] : await auth.permissionsOf(name);
    roles.push({ name, permissions: permissions.map(({ permType, key, rangeEnd }) => [permType, hex(key), hex(rangeEnd)]) });
  }
  const { enabled, authRevision } = await auth.status();
  return {
    revision,
    compactRevision,
    hash: [hash, hashRevision === 0 ? revision : hashRevision],
    now: await client.count("", { prefix: true }),
    events,
    history: digest.digest("hex"),
    leases,
    users,
    roles,
    auth: [enabled, authRevision],
    alarms: (await maintenance.alarms()).map(({ memberId, alarm }) => [String(memberId), alarm]),
    members: (await cluster.members()).map(({ id, name, peerUrls, isLearner }) => [String(id), name, peerUrls, isLearner]),
    ids: [String(header?.clusterId), String(header?.memberId)],
  };
}

/** That she is known by her password, and may what her role says. */
async function asReader(url: string): Promise<unknown> {
  await using client = connect(url, READER);
  const refused = await client.put("key-1", "no").then(
    () => "allowed",
    // The client appends advice to some of the server's texts.
    (error: Error) => error.message.split(". ")[0] as string,
  );
  return [await client.count("key-", { prefix: true }), refused];
}

function hex(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString("hex");
}

/** NOSPACE, for a member that there is not: nobody may put anything until it is gone. */
export async function raiseAlarm(url: string): Promise<void> {
  const post = async (path: string, body: object, token = ""): Promise<{ token?: string }> => {
    const answer = await fetch(`${url}/v3/${path}`, { method: "POST", body: JSON.stringify(body), headers: { authorization: token } });
    if (!answer.ok) throw new Error(`${path}: ${await answer.text()}`);
    return (await answer.json()) as { token?: string };
  };
  const { username: name, password } = ROOT_USER;
  const { token } = await post("auth/authenticate", { name, password });
  await post("maintenance/alarm", { action: "ACTIVATE", memberID: "77", alarm: "NOSPACE" }, token);
}

/** Takes the alarm back, and writes. Returns the revision of that. */
export async function writeAgain(url: string): Promise<number> {
  await using client = connect(url, ROOT_USER);
  await client.maintenance.disarm({ memberId: 77n, alarm: "NOSPACE" });
  return (await client.put("after", "wards")).revision;
}
