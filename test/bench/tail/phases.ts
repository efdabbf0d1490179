/** The events during which the benchmark measures, in their order. */
import * as api from "../../../src/api/index.ts";
import type { Member, ProcessCluster } from "../../support/process-cluster.ts";
import { sleep } from "../../support/waiting.ts";
import type { Connection } from "../grpc-client.ts";
import { ALL_KEYS, compact, keyOf, range } from "../large/requests.ts";

export interface Scene {
  readonly cluster: ProcessCluster;
  readonly leader: Member;
  /** The probe never uses this one. */
  readonly follower: Member;
  /** To the leader. */
  readonly connection: Connection;
  readonly keys: number;
}

export interface Phase {
  readonly title: string;
  /** The probe then uses a follower. Otherwise it uses the leader. */
  readonly stopsLeader?: boolean;
  run(scene: Scene): Promise<unknown>;
}

/** A phase lasts this much longer than its `run`, to include the work that it leaves behind. */
export const AFTERMATH_MS = 2000;
const LIST_KEYS = 20_000;
const LISTS = 90;
export const VALUE_BYTES = 512;

const ignore = (): void => undefined;

async function restart(cluster: ProcessCluster, member: Member): Promise<void> {
  await cluster.stop(member);
  await cluster.start(member);
}

async function listRepeatedly({ connection, keys }: Scene): Promise<void> {
  for (let list = 0; list < LISTS; list++) {
    const first = (list * LIST_KEYS) % keys;
    const request = api.RangeRequest.create({ key: keyOf(first), rangeEnd: keyOf(first + LIST_KEYS) });
    await connection.call("KV/Range", api.RangeRequest.encode(request), ignore);
  }
}

async function backUp({ connection, keys }: Scene): Promise<void> {
  let bytes = 0;
  await connection.call("Maintenance/Snapshot", new Uint8Array(), ({ length }) => {
    bytes += length;
  });
  if (bytes < keys * VALUE_BYTES) throw new Error(`the backup of ${keys} keys ended after ${bytes} bytes`);
}

function deleteThird({ connection, keys }: Scene): Promise<void> {
  const request = api.DeleteRangeRequest.create({ key: ALL_KEYS.key, rangeEnd: keyOf(Math.floor(keys / 3)) });
  return connection.call("KV/DeleteRange", api.DeleteRangeRequest.encode(request), ignore);
}

export const PHASES: Readonly<Record<string, Phase>> = {
  filled: { title: "25 s after the fill", run: () => sleep(25_000 - AFTERMATH_MS) },
  idle: { title: "the next 15 s", run: () => sleep(15_000 - AFTERMATH_MS) },
  compaction: {
    title: "a compaction",
    run: async ({ connection }) => compact(connection, (await range(connection, { key: keyOf(0) })).revision),
  },
  backup: { title: "a backup", run: backUp },
  lists: { title: "large reads", run: listRepeatedly },
  follower: { title: "a follower restarts", run: ({ cluster, follower }) => restart(cluster, follower) },
  leader: { title: "the leader restarts", stopsLeader: true, run: ({ cluster, leader }) => restart(cluster, leader) },
  deletion: { title: "a third of the keys is deleted", run: deleteThird },
  crash: {
    title: "the leader crashes",
    stopsLeader: true,
    run: ({ cluster, leader }) => cluster.kill(leader).then(() => cluster.leader()),
  },
};
