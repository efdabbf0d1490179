/**
 * Data directories with a past in etcd: takeovers, complete and interrupted, and a former mixed
 * cluster.
 */
import { cpSync } from "node:fs";
import type { Disk } from "../../../src/base/disk.ts";
import { changeInTheEnd, connect, fillWithEverything, ROOT_USER } from "../../support/etcd-contents.ts";
import { freePorts } from "../../support/free-ports.ts";
import { ORACLE_ETCD, ORACLE_MISSING } from "../../support/oracle-etcd.ts";
import { etcdKind, memberFlags, ServerProcess, untilServing } from "../../support/server-process.ts";
import { eventually } from "../../support/waiting.ts";
import type { Released } from "./released.ts";

const KEYS = 20;

async function startRealEtcd(name: string, dataDir: string, port: number, initialCluster: string): Promise<ServerProcess> {
  if (ORACLE_ETCD === undefined) throw new Error(ORACLE_MISSING);
  const member = { name, dataDir, clientUrl: local(port), peerUrl: local(port + 1) };
  const flags = memberFlags(member, { token: "etcd-cluster", initialCluster, state: "new" });
  const etcd = new ServerProcess(etcdKind(ORACLE_ETCD), [...flags, "--bcrypt-cost=4"], `${dataDir}.log`);
  await untilServing(etcd, member.clientUrl);
  return etcd;
}

const local = (port: number): string => `http://127.0.0.1:${port}`;

export interface TakeoverPlaces {
  /** As a crash just before the rename that commits the takeover leaves it. */
  readonly undecided: string;
  /** As a crash just after that rename leaves it. */
  readonly decided: string;
  readonly done: string;
}

export async function makeTakeovers(released: Released, { undecided, decided, done }: TakeoverPlaces): Promise<void> {
  const port = await freePorts(2);
  const etcd = await startRealEtcd("taken", done, port, `taken=${local(port + 1)}`);
  await fillWithEverything(local(port), KEYS);
  await changeInTheEnd(local(port));
  await etcd.kill();

  const real = released.disk();
  const disk: Disk = {
    ...real,
    async rename(from, to) {
      const commits = from.endsWith("/taking-over/note");
      if (commits) cpSync(done, undecided, { recursive: true });
      await real.rename(from, to);
      if (commits) cpSync(done, decided, { recursive: true });
    },
  };
  const server = await released.start("taken", done, released.network(), { disk });
  await server.ready;
  await server.close();
}

/**
 * The remaining member of a cluster with etcd. Its log and its store are marked with etcd's apply
 * rules.
 */
export async function makeFormerMixedMember(released: Released, dataDir: string): Promise<void> {
  const port = await freePorts(3);
  const peerUrl = local(port + 2);
  const initialCluster = `etcd=${local(port + 1)},mixed=${peerUrl}`;
  const peers = { listenPeerUrls: [peerUrl], initialAdvertisePeerUrls: peerUrl, initialCluster, transport: undefined };
  const [etcd, server] = await Promise.all([
    startRealEtcd("etcd", `${dataDir}-etcd`, port, initialCluster),
    released.start("mixed", dataDir, released.network(), { ...peers, heartbeatInterval: 100, electionTimeout: 1000 }),
  ]);
  await server.ready;
  const url = server.clientUrls[0] as string;
  // Both programs propose entries.
  await fillWithEverything(local(port), KEYS);
  await changeInTheEnd(url);
  if (!server.server.state.etcdRules) throw new Error("the store is not marked with etcd's rules");
  await using client = connect(url, ROOT_USER);
  const other = (await client.cluster.members()).find(({ name }) => name === "etcd");
  if (other === undefined) throw new Error("etcd is not a member");
  await eventually("etcd is removed", () => client.cluster.removeMember(other.id).then(() => true), 30_000);
  await etcd.kill();
  await client.put("after etcd left", "1");
  await server.close();
}
