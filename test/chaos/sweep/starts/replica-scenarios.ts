/** Starts of a replica, and the steps of a recovery. */
import assert from "node:assert/strict";
import { type RecoveryWish, recover } from "../../../../src/add-ons/recovery/tools/recover.ts";
import * as api from "../../../../src/api/index.ts";
import { DATA, Image } from "../machine.ts";
import type { Cluster, Flags } from "./cluster.ts";
import { assertKept, damageLog, MEMBER, type StartScenario, saveBackup, usedCluster } from "./scenario.ts";

const REPLICA: Flags = { isReplica: true, autopilot: true };
/** A start finishes a claimed recovery in far less. */
const CLAIM_MS = 500;

/** `holdfastutl recover`. */
async function command(cluster: Cluster, name: string, kind: "newest" | "file"): Promise<void> {
  const wish: RecoveryWish = { from: { kind }, withoutBackup: false };
  await recover({
    ...{ wish, dataDirectory: DATA, waitMs: 60_000, disk: cluster.image(name).disk, clock: cluster.loop.clock, random: cluster.random },
    snapshot: kind === "file" ? [cluster.facts.backup as Uint8Array] : undefined,
    confirm: async () => true,
    onProgress(status) {
      if (status === "starting the new cluster") cluster.facts.isClaimed = true;
    },
  });
}

/** `a` is the only replica left. The operator repeats the command only if it had not succeeded. */
function recovery(plans: StartScenario["plans"], from: "newest" | "file", volume: "kept" | "empty"): StartScenario {
  return {
    plans,
    async prepare(cluster) {
      await usedCluster(cluster, REPLICA);
      // A follower does not know yet that the last entry is committed.
      if (cluster.server("a").isLeader)
        await cluster.stop("a").then(() => cluster.loop.after(5000).then(() => cluster.serve(["a"], REPLICA)));
      if (from === "file") await saveBackup(cluster);
      else await cluster.stop("c").then(() => cluster.put("b"));
      if (volume === "empty") await cluster.stop("a").then(() => cluster.replaceImage("a", new Image()));
    },
    async run(cluster) {
      const { facts, servers } = cluster;
      cluster.background(cluster.start("a", REPLICA));
      await cluster.loop.after(CLAIM_MS);
      if ((servers.get("a")?.clusterId ?? facts.clusterId) === facts.clusterId) {
        assert(facts.isClaimed !== true, "it has forgotten its claim");
        await command(cluster, "a", from);
      }
      const server = cluster.server("a");
      await server.ready;
      assert(server.store.revision > 1e9 && server.store.revision < 2e9 && server.term > 1e6, "its revision and term were not raised once");
      if (volume === "kept") await assertKept(cluster, "kept-1");
    },
  };
}

/** `a` starts on its data, and gets a new ID in the cluster of the `others`. */
async function rejoin(cluster: Cluster, others: readonly string[], folder: string): Promise<void> {
  cluster.background(cluster.serve(others, REPLICA));
  await cluster.start("a", REPLICA);
  await cluster.until(() => (cluster.servers.get("a")?.memberId ?? cluster.facts.memberId) !== cluster.facts.memberId);
  await cluster.server("a").ready;
  await assertKept(cluster, folder);
}

async function oneCluster(cluster: Cluster, names: readonly string[]): Promise<void> {
  await cluster.serve(names, { ...REPLICA, names });
  assert.equal(new Set(names.map((name) => cluster.server(name).clusterId)).size, 1, "the replicas are in different clusters");
}

export const REPLICA_SCENARIOS: Readonly<Record<string, StartScenario>> = {
  "the first founder of a service": { plans: ["found"], run: (cluster) => oneCluster(cluster, ["a", "b"]) },
  "the second founder of a service": { plans: ["join"], run: (cluster) => oneCluster(cluster, ["b", "a"]) },
  "a removed replica": {
    plans: ["restart", "join"],
    async prepare(cluster) {
      await usedCluster(cluster, REPLICA);
      const id = cluster.server("a").memberId;
      await cluster.stop("a");
      await cluster.loop.after(5000);
      await cluster.server("b").services.cluster.memberRemove(api.MemberRemoveRequest.create({ id }), {});
    },
    run: (cluster) => rejoin(cluster, ["b", "c"], "replaced-1"),
  },
  "a superseded replica": {
    plans: ["restart", "join"],
    async prepare(cluster) {
      await usedCluster(cluster, REPLICA);
      await cluster.stop("a", "c");
      await cluster.loop.after(5000);
      await command(cluster, "b", "newest");
    },
    run: (cluster) => rejoin(cluster, ["b"], "kept-1"),
  },
  "a recovery from a survivor": recovery(["restart", "recover save", "recover found", "restart"], "newest", "kept"),
  "a recovery from a file": recovery(["restart", "recover found", "restart"], "file", "kept"),
  "a recovery on an empty disk": recovery(["recover begin", "recover found", "restart"], "file", "empty"),
  "a survivor that finds damage after its claim": {
    plans: ["recover give-up", "heal", "recover found", "restart"],
    async prepare(cluster) {
      await usedCluster(cluster, REPLICA);
      await saveBackup(cluster);
      await cluster.stop("b", "c");
      await cluster.loop.after(5000);
      cluster.background(command(cluster, "a", "newest"));
      await cluster.server("a").failed;
      cluster.replaceImage("a", cluster.image("a"));
      damageLog(cluster);
    },
    async run(cluster) {
      await recovery([], "file", "empty").run(cluster);
      await assertKept(cluster, "damaged-1");
      assert(!(await cluster.disk.exists(`${MEMBER}/healing`)), "the former member's quarantine has outlived the recovery");
    },
  },
};
