/**
 * Our members among real etcd members, as processes: see test/support/etcd-versions.ts for where
 * those come from.
 */
import { beforeAll, describe, expect, test } from "vitest";
import * as api from "../../../src/api/index.ts";
import { prepareBuild, SERVER } from "../../support/built.ts";
import { ETCD_VERSIONS, ETCD_VERSIONS_MISSING, etcdOf } from "../../support/etcd-versions.ts";
import { freePorts } from "../../support/free-ports.ts";
import { type Member, ProcessCluster } from "../../support/process-cluster.ts";
import { holdfastKind } from "../../support/server-process.ts";
import { eventually } from "../../support/waiting.ts";

const TEST_MS = 300_000;
const HOLDFAST = holdfastKind(SERVER);

const base64 = (text: string): string => Buffer.from(text).toString("base64");

async function put(cluster: ProcessCluster, through: Member, key: string, value: string): Promise<void> {
  await eventually(`a put through ${through.name}`, async () => {
    await cluster.call(through, "/v3/kv/put", { key: base64(key), value: base64(value) });
    return true;
  });
}

/** Until all running members have the same revision; then what each says of its keys. */
async function hashes(cluster: ProcessCluster): Promise<number[]> {
  const { running } = cluster;
  const revision = await eventually("all have the same revision", async () => {
    const revisions = await Promise.all(running.map(async (member) => (await cluster.status(member)).header?.revision));
    return new Set(revisions).size === 1 ? revisions[0] : undefined;
  });
  const answers = await Promise.all(
    running.map((member) => cluster.call(member, "/v3/maintenance/hashkv", { revision: String(revision) })),
  );
  return answers.map((text) => api.parseJson(api.HashKVResponse, text).hash);
}

describe("with etcd itself", () => {
  beforeAll(() => {
    if (etcdOf("3.7") !== undefined) prepareBuild();
  }, TEST_MS);

  test.for(ETCD_VERSIONS)(
    "one of ours follows, votes and leads among members of etcd %s",
    { timeout: TEST_MS },
    async (version, context) => {
      const kind = etcdOf(version);
      if (kind === undefined) return context.skip(ETCD_VERSIONS_MISSING);
      await using cluster = new ProcessCluster({ kind, size: 2, portBase: await freePorts(6) });
      await cluster.startAll();
      const [first, second] = cluster.list as [Member, Member];
      for (let i = 0; i < 20; i++) await put(cluster, first, `before ${i}`, version);
      // The members must have been connected for five seconds before they agree to a third.
      const ours = await eventually("it is added", () => cluster.add(first));
      ours.kind = HOLDFAST;
      await cluster.start(ours);
      for (const member of cluster.list) for (let i = 0; i < 10; i++) await put(cluster, member, `by ${member.name} ${i}`, "etcd leads");
      expect(new Set(await hashes(cluster)).size).toBe(1);

      await cluster.leadBy(ours);
      for (const member of cluster.list)
        for (let i = 0; i < 10; i++) await put(cluster, member, `by ${member.name} ${i}`, "holdfast leads");
      expect(new Set(await hashes(cluster)).size).toBe(1);

      // Without its vote there is no leader.
      await cluster.leadBy(first);
      await cluster.kill(first);
      for (let i = 0; i < 10; i++) await put(cluster, second, `without one ${i}`, "two are left");
      await cluster.start(first);
      expect(new Set(await hashes(cluster)).size).toBe(1);

      await cluster.leadBy(ours);
      await cluster.kill(ours);
      for (let i = 0; i < 10; i++) await put(cluster, second, `without ours ${i}`, "two are left");
      await cluster.start(ours);
      expect(new Set(await hashes(cluster)).size).toBe(1);
      for (const member of cluster.list) expect(member.process?.ending).toBeUndefined();
    },
  );

  test.for(ETCD_VERSIONS)(
    "promotions and keep-alives work through any member, with etcd %s",
    { timeout: TEST_MS },
    async (version, context) => {
      const kind = etcdOf(version);
      if (kind === undefined) return context.skip(ETCD_VERSIONS_MISSING);
      await using cluster = new ProcessCluster({ kind, size: 2, portBase: await freePorts(10) });
      await cluster.startAll();
      const [first] = cluster.list as [Member, Member];
      const ours = await eventually("it is added", () => cluster.add(first));
      ours.kind = HOLDFAST;
      await cluster.start(ours);
      for (const leader of [ours, first]) {
        await cluster.leadBy(leader);
        const follower = leader === ours ? first : ours;
        // Etcd joins where ours leads, and ours where etcd leads.
        const learner = await eventually("a learner is added", () => cluster.add(follower, true));
        learner.kind = leader === ours ? kind : HOLDFAST;
        cluster.launch(learner);
        await eventually("it is promoted", async () => {
          const members = await cluster.memberList(follower);
          const { id, isLearner } = members.find(({ peerUrls }) => peerUrls.includes(learner.spec.peerUrl)) ?? {};
          if (isLearner === false) return true;
          await cluster.call(follower, "/v3/cluster/member/promote", { ID: String(id) });
          return false;
        });
        await cluster.untilServing();
        for (const member of cluster.list) await put(cluster, member, `by ${member.name}`, "promoted");
        for (const member of cluster.list) {
          const { ID } = JSON.parse(await cluster.call(member, "/v3/lease/grant", { TTL: "60" })) as { ID: string };
          const renewed = JSON.parse(await cluster.call(member, "/v3/lease/keepalive", { ID })) as { result: { TTL: string } };
          expect(renewed.result.TTL).toBe("60");
          const seen = JSON.parse(await cluster.call(member, "/v3/lease/timetolive", { ID })) as { grantedTTL: string };
          expect(seen.grantedTTL).toBe("60");
        }
        expect(new Set(await hashes(cluster)).size).toBe(1);
      }
    },
  );

  test.for(ETCD_VERSIONS)(
    "a lagging member gets a snapshot, in both directions, with etcd %s",
    { timeout: TEST_MS },
    async (version, context) => {
      const kind = etcdOf(version);
      if (kind === undefined) return context.skip(ETCD_VERSIONS_MISSING);
      // Etcd 3.5 cannot be told to keep fewer entries than 5000 behind a snapshot: there, only ours
      // sends its state.
      const flags = ["--snapshot-count", "50", ...(version === "3.5" ? [] : ["--snapshot-catchup-entries", "5"])];
      await using cluster = new ProcessCluster({ kind, size: 2, portBase: await freePorts(10), flags });
      await cluster.startAll();
      const [first, second] = cluster.list as [Member, Member];
      const fill = async (through: Member): Promise<void> => {
        for (let i = 0; i < 200; i++) await put(cluster, through, `key ${i % 50}`, `${through.name} ${i}`);
      };
      await fill(first);
      const ours = await eventually("it is added", () => cluster.add(first));
      ours.kind = HOLDFAST;
      await cluster.start(ours);
      expect(new Set(await hashes(cluster)).size).toBe(1);
      await cluster.leadBy(ours);
      await cluster.kill(second);
      await fill(ours);
      await cluster.start(second);
      expect(new Set(await hashes(cluster)).size).toBe(1);
      const another = await eventually("another is added", () => cluster.add(ours));
      await cluster.start(another);
      expect(new Set(await hashes(cluster)).size).toBe(1);
      expect(cluster.output(ours)).toContain('"sent database snapshot"');
      if (version !== "3.5") expect(cluster.output(first) + cluster.output(second)).toContain('"sent database snapshot"');
      await cluster.leadBy(another);
      await put(cluster, ours, "last", "word");
      expect(new Set(await hashes(cluster)).size).toBe(1);
    },
  );

  test("a promotion forwarded to the leader is checked against the client's permissions", { timeout: TEST_MS }, async (context) => {
    const kind = etcdOf("3.7");
    if (kind === undefined) return context.skip(ETCD_VERSIONS_MISSING);
    await using cluster = new ProcessCluster({ kind, size: 2, portBase: await freePorts(10) });
    await cluster.startAll();
    const [first] = cluster.list as [Member, Member];
    const ours = await eventually("it is added", () => cluster.add(first));
    ours.kind = HOLDFAST;
    await cluster.start(ours);
    const learner = await eventually("a learner is added", () => cluster.add(first, true));
    cluster.launch(learner);
    const id = (await cluster.memberList(first)).find(({ isLearner }) => isLearner)?.id.toString();
    await cluster.call(first, "/v3/auth/user/add", { name: "root", password: "r" });
    await cluster.call(first, "/v3/auth/user/grant", { user: "root", role: "root" });
    await cluster.call(first, "/v3/auth/user/add", { name: "guest", password: "g" });
    await cluster.call(first, "/v3/auth/enable", {});
    const as = async (through: Member, name: string, path: string, body: object): Promise<string> => {
      const login = JSON.parse(await cluster.call(through, "/v3/auth/authenticate", { name, password: name[0] })) as { token: string };
      const headers = { Authorization: login.token };
      return (await fetch(`${through.spec.clientUrl}${path}`, { method: "POST", headers, body: JSON.stringify(body) })).text();
    };
    const leadAs = async (member: Member): Promise<void> => {
      await eventually(`${member.name} leads`, async () => {
        const { leader } = JSON.parse(await as(member, "root", "/v3/maintenance/status", {})) as { leader: string };
        const leading = cluster.list.find((one) => one.id !== undefined && BigInt(`0x${one.id}`).toString() === leader);
        if (leading === member) return true;
        const targetID = BigInt(`0x${member.id}`).toString();
        if (leading !== undefined) await as(leading, "root", "/v3/maintenance/transfer-leadership", { targetID });
        return false;
      });
    };
    await leadAs(ours);
    expect(await as(first, "guest", "/v3/cluster/member/promote", { ID: id })).toContain("permission denied");
    expect((await fetch(`${ours.spec.peerUrl}/members/promote/${id}`, { method: "POST" })).status).toBe(500);
    await leadAs(first);
    expect(await as(ours, "guest", "/v3/cluster/member/promote", { ID: id })).toContain("permission denied");
    await eventually("it is promoted", async () =>
      (await as(ours, "root", "/v3/cluster/member/promote", { ID: id })).includes('"members"'),
    );
  });
});
