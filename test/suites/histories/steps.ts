/**
 * The things that happen to an etcd cluster over the years. Each step leaves all members serving.
 */
import { execFile } from "node:child_process";
import { rmSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { promisify } from "node:util";
import * as api from "../../../src/api/index.ts";
import type { Random } from "../../../src/base/random.ts";
import { type EtcdClient, op } from "../../../src/client/index.ts";
import { ROOT_USER } from "../../support/etcd-contents.ts";
import { sleep } from "../../support/waiting.ts";
import { type AgedCluster, type Member, SLOTS } from "./cluster.ts";
import { ALL_VERSIONS, type Version } from "./programs.ts";

/** Returns what it did, or undefined if it does not apply to the cluster. */
export type Step = (cluster: AgedCluster, random: Random) => Promise<string | undefined>;

const MEMBERS_MAX = 4;
const LEASES = 6;
const ALARM = { memberId: 77n, alarm: "NOSPACE" } as const;

export function pick<T>(random: Random, items: readonly T[]): T {
  return items[random.below(items.length)] as T;
}

export function oneIn(random: Random, outOf: number): boolean {
  return random.below(outOf) === 0;
}

/** Ignores a rejection, which a repeated request may get, if its text matches. */
async function unless(pattern: RegExp, request: Promise<unknown>): Promise<void> {
  try {
    await request;
  } catch (error) {
    if (!pattern.test(String(error))) throw error;
  }
}

export async function disarm(client: EtcdClient): Promise<void> {
  if ((await client.maintenance.alarms()).length > 0) await client.maintenance.disarm(ALARM);
}

/** One random change of keys or leases. */
export function randomWrite(random: Random): (client: EtcdClient) => Promise<unknown> {
  const [key, other] = [`key-${random.below(40)}`, `other-${random.below(40)}`];
  const value = "v".repeat(pick(random, [0, 5, 100, 5000]));
  const id = BigInt(1 + random.below(LEASES));
  const leased = async (client: EtcdClient): Promise<unknown> => {
    await unless(/already exists/, client.leases.grant({ id, ttlSeconds: 10_000 + Number(id) }));
    return unless(/not found/, client.put(key, value, { lease: id }));
  };
  return pick<(client: EtcdClient) => Promise<unknown>>(random, [
    (client) => client.put(key, value),
    (client) => client.put(other, value),
    (client) => client.txn().do(op.put(key, value), op.delete(other)).commit(),
    (client) => client.delete(key, { prefix: true }),
    leased,
    (client) => (id % 2n === 0n ? unless(/not found/, client.leases.revoke(id)) : leased(client)),
  ]);
}

export const write: Step = async (cluster, random) => {
  const writes = Array.from({ length: 8 + random.below(25) }, () => randomWrite(random));
  const count = writes.length;
  await cluster.retry("write", async (client) => {
    await disarm(client);
    for (; writes.length > 0; writes.shift()) await writes[0]?.(client);
  });
  return `write ${count}`;
};

/**
 * Enough for another file of the log. Most values sit in a branch that is not taken, so they never
 * reach the database.
 */
export const fillLog: Step = async (cluster) => {
  const value = new Uint8Array(1_400_000).fill(7);
  let left = 47;
  await cluster.retry("fill the log", async (client) => {
    await disarm(client);
    for (; left > 0; left -= 1) {
      const put = api.RequestOp.create({ requestPut: api.PutRequest.create({ key: Uint8Array.of(0x7a), value }) });
      await client.call(api.KvService.txn, api.TxnRequest.create(left % 24 === 0 ? { success: [put] } : { failure: [put] }));
    }
  });
  return "fill a log file";
};

const compact: Step = async (cluster, random) => {
  const back = pick(random, [0, 0, 1, 10]);
  const physical = oneIn(random, 2);
  await cluster.retry("compact", async (client) => {
    await unless(/compacted/, client.compact(Math.max(1, (await client.revision()) - back), { physical }));
  });
  return `compact ${back} back`;
};

const defragment: Step = async (cluster) => {
  for (const member of cluster.voters) await cluster.retry("defragment", (client) => client.maintenance.defragment(), member);
  return "defragment";
};

const alarm: Step = async (cluster) => {
  const request = api.AlarmRequest.create({ action: api.AlarmAction.ACTIVATE, memberId: ALARM.memberId, alarm: api.AlarmType.NOSPACE });
  await cluster.retry("raise an alarm", (client) => client.call(api.MaintenanceService.alarm, request));
  return "alarm";
};

const users: Step = async (cluster, random) => {
  const name = `user-${random.below(3)}`;
  const [isDeleted, isEnabled] = [oneIn(random, 4), oneIn(random, 2)];
  await cluster.retry("change users", async ({ auth }) => {
    for (const [user, password] of [
      [ROOT_USER.username, ROOT_USER.password],
      [name, "secret"],
    ] as const) {
      await unless(/already exists/, auth.addUser(user, password));
      await unless(/already exists/, auth.addRole(user));
      await auth.grantRole(user, user);
    }
    await auth.grantPermission(name, { key: name, prefix: true, type: "READ" });
    if (isDeleted) await auth.deleteRole(name);
  });
  if (!isEnabled || cluster.isAuthEnabled) return `users: ${name}`;
  await cluster.retry("enable authentication", ({ auth }) => unless(/user name is empty/, auth.enable()));
  cluster.isAuthEnabled = true;
  return `users: ${name}, enable authentication`;
};

export async function promote(cluster: AgedCluster, member: Member): Promise<void> {
  await cluster.retry(`promote ${member.name}`, async (client) => {
    await unless(/can only promote a learner member$/, client.cluster.promoteMember((await cluster.idOf(client, member)) ?? 0n));
  });
  member.isLearner = false;
  await cluster.untilServing(member);
}

/** Adds a learner to the cluster, and does not start it. */
export async function announce(cluster: AgedCluster, slot: number): Promise<void> {
  // As a voter it would stop a cluster of one until it runs, and a lost response could not be
  // checked.
  await cluster.retry("add a member", async (client) => {
    const peerUrls = [cluster.peerUrl({ slot })];
    if ((await cluster.idOf(client, { slot })) === undefined) await client.cluster.addMember({ peerUrls, isLearner: true });
  });
}

/** Adds a learner with an empty data directory, and starts it. */
export async function join(cluster: AgedCluster, slot: number): Promise<Member> {
  await announce(cluster, slot);
  return startJoined(cluster, slot, { isLearner: true });
}

async function startJoined(cluster: AgedCluster, slot: number, more: Partial<Member>): Promise<Member> {
  // The new member compares its list with that of any peer.
  for (const voter of cluster.voters.length > 1 ? cluster.voters : []) await cluster.untilServing(voter);
  const member = Object.assign(cluster.enlist(slot, "existing"), more);
  cluster.start(member);
  await cluster.untilServing(member);
  return member;
}

const addMember: Step = async (cluster, random) => {
  const slot = pick(random, cluster.freeSlots());
  const how = pick(random, ["learner", "promoted", "promoted", "voter"]);
  const learner = cluster.members.find(({ isLearner }) => isLearner);
  if (learner !== undefined) {
    const second = { peerUrls: [cluster.peerUrl({ slot })], isLearner: true };
    await cluster.retry("add a second learner", (client) => unless(/too many learner/, client.cluster.addMember(second)));
    await promote(cluster, learner);
    return `a second learner is rejected, promote ${learner.name}`;
  }
  if (cluster.members.length >= MEMBERS_MAX) return undefined;
  if (how === "voter" && cluster.members.length > 1) {
    const peerUrls = [cluster.peerUrl({ slot })];
    await cluster.retry("add a voter", (client) => unless(/already exists/, client.cluster.addMember({ peerUrls })));
    return `add voter ${(await startJoined(cluster, slot, {})).name}`;
  }
  const member = await join(cluster, slot);
  if (how === "learner") return `add learner ${member.name}`;
  await promote(cluster, member);
  return `add and promote ${member.name}`;
};

/** Removes the member from the cluster and ends its process. */
export async function remove(cluster: AgedCluster, member: Member): Promise<void> {
  cluster.members = cluster.members.filter((one) => one !== member);
  await cluster.retry(`remove ${member.name}`, async (client) => {
    const id = await cluster.idOf(client, member);
    if (id !== undefined) await client.cluster.removeMember(id);
  });
  await cluster.stop([member], "kill");
}

const removeMember: Step = async (cluster, random) => {
  const member = pick(random, cluster.members);
  // The last voter could miss the commit of the removal, and would then wait for the other forever.
  if (!member.isLearner && cluster.voters.length < 3) return undefined;
  await remove(cluster, member);
  discard([member]);
  return `remove ${member.name}`;
};

/** etcd rejects it only when it applies the entry, which stays in the log. */
const addDuplicate: Step = async (cluster, random) => {
  const peerUrls = [cluster.peerUrl(pick(random, cluster.members))];
  await cluster.retry("add a duplicate", (client) => unless(/already exists/, client.cluster.addMember({ peerUrls })));
  return "a duplicate member is rejected";
};

const moveMember: Step = async (cluster, random) => {
  const member = pick(random, cluster.voters);
  const slot = pick(random, cluster.freeSlots());
  if (cluster.voters.length === 2) return undefined;
  await cluster.retry(`move ${member.name}`, async (client) => {
    const id = await cluster.idOf(client, member);
    if (id !== undefined) await client.cluster.updateMember(id, [cluster.peerUrl({ slot })]);
  });
  await cluster.stop([member], "stop");
  member.slot = slot;
  await cluster.startAll();
  return `move ${member.name} to other ports`;
};

const restart: Step = async (cluster, random) => {
  const members = oneIn(random, 3) ? cluster.members : [pick(random, cluster.members)];
  const how = pick(random, ["kill", "kill", "stop"] as const);
  await cluster.stop(members, how);
  await cluster.startAll();
  return `${how} ${members.map(({ name }) => name).join(" ")}`;
};

/** From etcd 3.5 on, the member then needs a snapshot from the leader. */
const fallBehind: Step = async (cluster, random) => {
  const member = pick(random, cluster.members);
  if (!member.isLearner && cluster.voters.length < 3) return undefined;
  await cluster.stop([member], "kill");
  await write(cluster, random);
  await cluster.startAll();
  return `${member.name} falls behind`;
};

/** Returns the path of the file. */
export async function saveBackup(cluster: AgedCluster): Promise<string> {
  const backup = cluster.newPath("backup");
  // etcd's backup holds only what it has committed to its database, and defragmenting forces a
  // commit.
  await cluster.retry("save a backup", async (client) => {
    await client.maintenance.defragment();
    await writeFile(backup, client.maintenance.snapshot());
  });
  return backup;
}

const restore: Step = async (cluster, random) => {
  const done = await restoreStopped(cluster, random);
  await cluster.startAll();
  await untilVersion(cluster);
  return done;
};

/** Replaces the members with restored ones, and does not start them. */
export async function restoreStopped(cluster: AgedCluster, random: Random): Promise<string> {
  const backup = await saveBackup(cluster);
  const old = cluster.members;
  await cluster.stop(old, "kill");
  const size = pick(random, [1, 1, 2, 3, 3]);
  const first = random.below(SLOTS);
  const slots = pick(random, [
    cluster.voters.map(({ slot }) => slot),
    [...old.map(({ slot }) => slot), ...cluster.freeSlots()].slice(0, size),
    Array.from({ length: size }, (_, at) => (first + at) % SLOTS),
  ]);
  if (oneIn(random, 2)) cluster.token = `token-${random.below(1000)}`;
  const bump = oneIn(random, 2) && cluster.version !== "3.4" ? pick(random, [100, 1_000_000_000]) : 0;
  cluster.found(slots);
  for (const member of cluster.members) {
    const flags = [
      ...["--name", member.name, "--data-dir", member.dataDir, ...(member.walDir === undefined ? [] : ["--wal-dir", member.walDir])],
      ...["--initial-cluster", cluster.initialCluster, "--initial-cluster-token", cluster.token],
      ...["--initial-advertise-peer-urls", cluster.peerUrl(member)],
      ...(bump === 0 ? [] : [`--bump-revision=${bump}`, "--mark-compacted"]),
    ];
    await promisify(execFile)(cluster.options.programs.restorer(cluster.version), ["snapshot", "restore", backup, ...flags]);
  }
  discard(old);
  rmSync(backup);
  return `restore in slots ${slots.join(" ")} with token ${cluster.token}${bump === 0 ? "" : `, bump ${bump}`}`;
}

const forceNewCluster: Step = async (cluster, random) => {
  const survivor = pick(random, cluster.voters);
  await cluster.untilServing(survivor);
  await cluster.stop([survivor], "stop");
  const others = cluster.members.filter((member) => member !== survivor);
  await cluster.stop(others, "kill");
  discard(others);
  cluster.members = [survivor];
  cluster.start(survivor, ["--force-new-cluster"]);
  await cluster.untilServing(survivor);
  return `force a new cluster on ${survivor.name}`;
};

export const upgrade: Step = async (cluster, random) => {
  const isRolling = oneIn(random, 3);
  await untilVersion(cluster);
  // etcd does not start on a database that is two versions old, and commits to it every 100 ms.
  await sleep(300);
  cluster.version = ALL_VERSIONS[ALL_VERSIONS.indexOf(cluster.version) + 1] as Version;
  for (const members of isRolling ? cluster.members.map((member) => [member]) : [cluster.members]) {
    await cluster.stop(members, "stop");
    await cluster.startAll();
  }
  await untilVersion(cluster);
  // A kill before that commit would leave a database of 3.4, which the takeover rejects.
  if (cluster.version === "3.5") await sleep(300);
  return `upgrade to ${cluster.version}${isRolling ? ", rolling" : ""}`;
};

export async function untilVersion(cluster: AgedCluster): Promise<void> {
  for (const member of cluster.members) {
    await cluster.retry(`${member.name} has cluster version ${cluster.version}`, async () => {
      const { etcdcluster } = (await (await fetch(`${cluster.clientUrl(member)}/version`)).json()) as { etcdcluster: string };
      return etcdcluster === `${cluster.version}.0`;
    });
  }
}

function discard(members: readonly Member[]): void {
  for (const { dataDir, walDir } of members)
    for (const path of [dataDir, walDir ?? dataDir]) rmSync(path, { recursive: true, force: true });
}

/** A step that is listed twice is drawn twice as often. */
export const STEPS: readonly Step[] = [
  ...[write, write, write, compact, compact, defragment, alarm, users, users],
  ...[addMember, addMember, addMember, removeMember, removeMember, addDuplicate, moveMember],
  ...[restart, restart, fallBehind, fallBehind, restore, restore, restore, forceNewCluster],
];
