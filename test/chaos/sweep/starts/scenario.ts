/** What a scenario of the start sweep is, and the steps that several of them share. */
import assert from "node:assert/strict";
import * as api from "../../../../src/api/index.ts";
import { concatBytes } from "../../../../src/base/bytes/bytes.ts";
import type { PlanName } from "../../../../src/server/start/decide.ts";
import { Wal } from "../../../../src/storage/wal/index.ts";
import { DATA, LOG } from "../machine.ts";
import { type Cluster, type Flags, THREE } from "./cluster.ts";

export interface StartScenario {
  /** Those that `a` executes if it does not crash. */
  readonly plans: readonly PlanName[];
  /** Afterwards all members are killed, and all their files are durable. */
  prepare?(cluster: Cluster): Promise<void>;
  /**
   * Brings `a` into service, and throws if it misbehaves. It runs again after each crash. The sweep
   * then requires all acknowledged keys, and one more write.
   */
  run(cluster: Cluster): Promise<void>;
}

export const MEMBER = `${DATA}/member`;

/** A running cluster whose log no longer begins at index 1. */
export async function usedCluster(cluster: Cluster, flags: Flags = {}): Promise<void> {
  const { names = THREE } = flags;
  await cluster.serve(names, flags);
  await cluster.put("a", 25);
  await cluster.loop.after(1000);
  const { memberId, clusterId, appliedIndex, term, state } = cluster.server("a");
  assert.equal(state.confState.voters.length, names.length);
  Object.assign(cluster.facts, { memberId, clusterId, appliedIndex, term });
}

export async function saveBackup(cluster: Cluster): Promise<void> {
  const blobs: Uint8Array[] = [];
  for await (const { blob } of cluster.server("a").services.maintenance.snapshot(api.SnapshotRequest.create(), {}))
    blobs.push(blob.slice());
  cluster.facts.backup = concatBytes(blobs);
}

export function damageLog({ disk }: Cluster, directory = LOG): void {
  for (const path of disk.filesBelow(directory).filter((one) => one.endsWith(".wal"))) disk.flipBit(path, 700, 1);
}

/** The log and the store that `a` had in {@link usedCluster} are in that folder. */
export async function assertKept({ disk, facts }: Cluster, folder: string, log = `${MEMBER}/${folder}/wal`): Promise<void> {
  assert.equal((await Wal.readMetadata(disk, log))?.memberId, facts.memberId, `${log} lacks the former log`);
  assert(
    disk.filesBelow(`${MEMBER}/${folder}/snap`).some((path) => path.endsWith(".seg")),
    `${folder} lacks the former store`,
  );
}
