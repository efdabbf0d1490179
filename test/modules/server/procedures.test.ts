/** What operators' scripts do to a cluster. Each procedure runs on real etcd and on holdfast. */
import { execFileSync } from "node:child_process";
import { cpSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { prepareBuild, ROOT, SERVER } from "../../support/built.ts";
import { freePorts } from "../../support/free-ports.ts";
import { HAS_NGINX, startNginx } from "../../support/nginx.ts";
import { ORACLE_ETCD, ORACLE_MISSING } from "../../support/oracle-etcd.ts";
import { type Member, ProcessCluster, removeMember } from "../../support/process-cluster.ts";
import { etcdKind, holdfastKind, type ServerKind } from "../../support/server-process.ts";
import { eventually } from "../../support/waiting.ts";

interface Scene {
  readonly cluster: ProcessCluster;
  /** The last member. */
  readonly member: Member;
  /** A URL that no member uses, for 0 to 2. */
  spareUrl(at: number): string;
  tool(name: "etcdctl" | "etcdutl", ...words: string[]): void;
}

/** Starts with a cluster that holds one key. Afterwards every member must have it, and accept writes. */
interface Procedure {
  readonly title: string;
  readonly size: number;
  readonly needsNginx?: true;
  run(scene: Scene): Promise<void>;
}

const EXISTING = ["--initial-cluster-state", "existing"];
const idOf = ({ id }: Member): string => BigInt(`0x${id}`).toString();
const write = (cluster: ProcessCluster, member: Member, key: string): Promise<string> =>
  eventually(`${member.name} writes`, () => cluster.call(member, "/v3/kv/put", { key: btoa(key), value: btoa("kept") }, 2000));

async function restartAt({ cluster, member }: Scene, url: string, flags: readonly string[] = []): Promise<void> {
  // It must have stored the URLs of the members that moved before it.
  await write(cluster, member, "applied");
  await cluster.stop(member);
  cluster.launch(member, ["--listen-peer-urls", url, "--initial-advertise-peer-urls", url, ...flags]);
  await cluster.untilServing();
  await eventually("member update", () => cluster.call(member, "/v3/cluster/member/update", { ID: idOf(member), peerURLs: [url] }, 2000));
}

async function restoreSome({ cluster, tool }: Scene, count: number): Promise<void> {
  const backup = join(cluster.directory, "backup.db");
  tool("etcdctl", "--endpoints", cluster.first.spec.clientUrl, "snapshot", "save", backup);
  for (const member of cluster.list) await cluster.kill(member).then(() => cluster.wipe(member));
  for (const member of cluster.list.slice(0, count)) {
    const { name, dataDir, peerUrl } = member.spec;
    const own = ["--name", name, "--data-dir", dataDir, "--initial-advertise-peer-urls", peerUrl];
    tool("etcdutl", "snapshot", "restore", backup, "--initial-cluster", cluster.initialCluster, ...own);
    cluster.launch(member);
    await eventually("its peer port", async () => (await fetch(`${peerUrl}/members`)).ok);
  }
  if (2 * count > cluster.list.length) await cluster.untilServing();
  for (const member of cluster.list.slice(count)) {
    cluster.launch(member, EXISTING);
    await cluster.untilServing();
  }
}

const PROCEDURES: readonly Procedure[] = [
  {
    title: "peers connect through nginx",
    size: 3,
    needsNginx: true,
    async run({ cluster, spareUrl }) {
      for (const member of cluster.list) await cluster.kill(member);
      const nginx = startNginx(
        cluster.directory,
        cluster.list.map(({ spec }, at) => ({ from: spec.peerUrl, to: spareUrl(at) })),
      );
      onTestFinished(() => nginx.kill());
      for (const [at, member] of cluster.list.entries()) cluster.launch(member, ["--listen-peer-urls", spareUrl(at)]);
    },
  },
  {
    title: "a moved member logs its peer streams, and corrects its own peer URL",
    size: 3,
    async run(scene) {
      await restartAt(scene, scene.spareUrl(0));
      expect(scene.member.process?.output()).toContain("established TCP streaming connection with remote peer");
    },
  },
  {
    title: "peer TLS is enabled by restarting each member before its update",
    size: 3,
    async run(scene) {
      for (const member of scene.cluster.list)
        await restartAt({ ...scene, member }, member.spec.peerUrl.replace("http:", "https:"), ["--peer-auto-tls"]);
    },
  },
  {
    title: "a member with peer TLS restarts while the others have none",
    size: 3,
    async run(scene) {
      const { cluster, member } = scene;
      const url = member.spec.peerUrl.replace("http:", "https:");
      await restartAt(scene, url, ["--peer-auto-tls"]);
      await restartAt(scene, url, ["--peer-auto-tls"]);
      // Without this voter, the quorum needs a connection between a member with TLS and one without.
      await cluster.stop(cluster.first);
      await write(cluster, member, "between the two");
      cluster.launch(cluster.first);
    },
  },
  { title: "one member is restored, and two start empty", size: 3, run: (scene) => restoreSome(scene, 1) },
  { title: "two members are restored, and one starts empty later", size: 3, run: (scene) => restoreSome(scene, 2) },
  {
    title: "a member is added again after snap and wal were emptied",
    size: 3,
    async run({ cluster, member }) {
      await cluster.stop(member);
      await removeMember(cluster, member, () => cluster.first);
      for (const directory of ["snap", "wal"].map((name) => join(member.spec.dataDir, "member", name))) {
        for (const name of readdirSync(directory)) rmSync(join(directory, name), { recursive: true });
      }
      await cluster.dismiss(member);
      cluster.launch(await eventually("member add", () => cluster.add(cluster.first)), ["--data-dir", member.spec.dataDir]);
    },
  },
  {
    title: "the only member restarts with a three-member --initial-cluster, and then grows",
    size: 1,
    async run({ cluster, member, spareUrl }) {
      await cluster.stop(member);
      cluster.launch(member, ["--initial-cluster", `${cluster.initialCluster},n2=${spareUrl(0)},n3=${spareUrl(1)}`]);
      await cluster.untilServing();
      cluster.launch(await cluster.add(member));
    },
  },
  {
    title: "--force-new-cluster starts beside a running quorum",
    size: 3,
    async run({ cluster, member }) {
      await write(cluster, member, "applied");
      await cluster.stop(member);
      cluster.launch(member, ["--force-new-cluster"]);
      await eventually("it is alone", async () => (await cluster.memberList(member)).length === 1);
      for (const other of cluster.list.slice(0, -1)) await cluster.dismiss(other);
    },
  },
  {
    title: "the only member starts on a copy whose WAL was copied first",
    size: 1,
    async run({ cluster, member }) {
      const [wal, copy] = [join(member.spec.dataDir, "member/wal"), join(cluster.directory, "wal")];
      cpSync(wal, copy, { recursive: true });
      await write(cluster, member, "during the copy");
      await cluster.stop(member);
      rmSync(wal, { recursive: true });
      cpSync(copy, wal, { recursive: true });
      cluster.launch(member);
    },
  },
];

const KINDS: readonly ServerKind[] = [etcdKind(ORACLE_ETCD ?? ""), holdfastKind(SERVER)];
const FLAGS = ["--heartbeat-interval=30", "--election-timeout=300", "--strict-reconfig-check=false"];

describe.each(KINDS)("$name", (kind) => {
  beforeAll(prepareBuild);

  const tool: Scene["tool"] = (name, ...words) => {
    if (kind.name === "etcd") execFileSync(process.env[`HOLDFAST_ORACLE_${name.toUpperCase()}`] ?? name, words, { stdio: "pipe" });
    else execFileSync(process.execPath, [join(ROOT, `dist/cli/${name}.js`), ...words], { stdio: "pipe" });
  };

  for (const { title, size, needsNginx, run } of PROCEDURES) {
    it(title, async ({ skip }) => {
      if (kind.name === "etcd" && ORACLE_ETCD === undefined) skip(ORACLE_MISSING);
      if (needsNginx && !HAS_NGINX) skip("nginx is not installed, and HOLDFAST_NGINX does not name it");
      const portBase = await freePorts(9);
      await using cluster = new ProcessCluster({ kind, size, portBase, flags: FLAGS });
      await cluster.startAll();
      await write(cluster, cluster.first, "key");
      await run({ cluster, member: cluster.member(`n${size}`), spareUrl: (at) => `http://127.0.0.1:${portBase + 6 + at}`, tool });
      await cluster.untilServing();
      for (const member of cluster.list) {
        await write(cluster, member, "after");
        expect(await cluster.call(member, "/v3/kv/range", { key: btoa("key"), serializable: true })).toContain(btoa("kept"));
      }
    });
  }
});
