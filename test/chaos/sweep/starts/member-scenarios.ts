/** Starts of a member that an operator has configured. */
import assert from "node:assert/strict";
import { takeOver } from "../../../../src/add-ons/offline/index.ts";
import * as api from "../../../../src/api/index.ts";
import { makeDurableDirectories } from "../../../../src/base/durable-directory.ts";
import { needsTakeover } from "../../../../src/embed/instance/take-over.ts";
import { readSpared } from "../../../../src/server/directory/spared-files.ts";
import { ROOT } from "../../../support/faulty-code.ts";
import { readPacked } from "../../../support/packed-directory.ts";
import { DATA, Image, LOG, urlOf } from "../machine.ts";
import { AS_ROOT, type Cluster, type Flags, NEVER, THREE } from "./cluster.ts";
import { assertKept, damageLog, MEMBER, type StartScenario, usedCluster } from "./scenario.ts";

const ALONE: Flags = { names: ["a"] };
const OTHERS = ["b", "c"];

/** It starts alone, because a leader would notice the loss and hide a missing marker. */
async function heal(cluster: Cluster, flags?: Flags): Promise<void> {
  const server = await cluster.start("a", flags);
  const hasAll = server.commitIndex >= (cluster.facts.appliedIndex as number) && server.term >= (cluster.facts.term as number);
  assert(server.outage !== undefined || (hasAll && cluster.facts.metOthers === true), "it has lost data, but is not in quarantine");
  assert(server.outage === undefined || cluster.facts.isHealed !== true, "it is in quarantine again after it was healed");
  cluster.facts.metOthers = true;
  await Promise.all([cluster.serve(OTHERS, flags), server.ready]);
  cluster.facts.isHealed = true;
  assert.equal(server.memberId, cluster.facts.memberId);
}

function damagedLog(walDirectory: string, keptIn: string): StartScenario {
  return {
    plans: ["heal"],
    async prepare(cluster) {
      await usedCluster(cluster, { walDirectory });
      await cluster.stop(...THREE);
      damageLog(cluster, walDirectory);
    },
    async run(cluster) {
      await heal(cluster, { walDirectory });
      await assertKept(cluster, "damaged-1", keptIn);
    },
  };
}

/** As in a file copy of a running member. */
async function outdateLog(cluster: Cluster): Promise<void> {
  await usedCluster(cluster);
  const early = cluster.disk.clone();
  await cluster.put("a", 3);
  await cluster.stop(...THREE);
  const { disk } = cluster;
  for (const path of disk.filesBelow(LOG)) await disk.remove(path);
  for (const path of early.filesBelow(LOG)) await (await disk.open(path, { create: true })).write(0, early.peek(path));
}

/** An operator may drop the flag after a crash, so each run first starts without it. */
function forced(names: readonly string[], sparedCount: number): StartScenario {
  return {
    plans: ["restart", "force"],
    prepare: (cluster) => usedCluster(cluster, { names }),
    async run(cluster) {
      const assertSpared = async (): Promise<void> => assert.equal((await readSpared(cluster.disk, MEMBER)).length, sparedCount, "spared");
      const unforced = await cluster.start("a", { names });
      await cluster.loop.after(50);
      if (unforced.state.membership.size < names.length) await assertSpared();
      await cluster.stop("a");
      for (const name of names.slice(1)) await cluster.start(name, { names });
      await cluster.serve(["a"], { names, forceNewCluster: true });
      assert.equal(cluster.server("a").state.membership.size, 1);
      await assertSpared();
    },
  };
}

/** The start after the first crash is forced too, as with the flag in a unit file. */
function forcedTwice(): StartScenario {
  const once = forced(THREE, 2);
  return {
    ...once,
    plans: ["force"],
    async run(cluster) {
      if (cluster.facts.second === true) return once.run(cluster);
      cluster.facts[cluster.facts.first === true ? "second" : "first"] = true;
      for (const name of OTHERS) await cluster.start(name);
      await cluster.serve(["a"], { forceNewCluster: true });
    },
  };
}

/** `a` was removed and added again, and these of its directories were deleted. */
function added(plans: StartScenario["plans"], ...deleted: string[]): StartScenario {
  return {
    plans,
    async prepare(cluster) {
      await usedCluster(cluster);
      const { memberId } = cluster.server("a");
      await cluster.stop("a");
      await cluster.until(() => OTHERS.some((name) => cluster.server(name).isLeader));
      const members = cluster.server("b").services.cluster;
      await members.memberRemove(api.MemberRemoveRequest.create({ id: memberId }), {});
      await members.memberAdd(api.MemberAddRequest.create({ peerUrls: [urlOf("a")] }), {});
      for (const directory of deleted) await cluster.disk.removeTree(directory);
    },
    async run(cluster) {
      await cluster.serve(OTHERS);
      await cluster.serve(["a"], { initialClusterState: "existing" });
      assert.notEqual(cluster.server("a").memberId, cluster.facts.memberId);
    },
  };
}

/** An empty member with a backup, whose `init` comes at its second look. */
function initialized(plans: StartScenario["plans"], ...leftovers: string[]): StartScenario {
  return {
    plans,
    async prepare(cluster) {
      cluster.replaceImage("a", new Image());
      await makeDurableDirectories(cluster.disk, leftovers);
    },
    run(cluster) {
      let looks = 0;
      const foundingGate = { signal: NEVER, obstacle: async () => (looks++ === 0 ? "run init" : undefined) };
      return cluster.serve(["a"], { ...ALONE, addOns: () => ({ foundingGate }) });
    },
  };
}

async function imageOfEtcd(): Promise<Image> {
  const image = new Image();
  for (const directory of [LOG, `${MEMBER}/snap`]) await image.disk.makeDirectory(directory);
  for (const { path, bytes, begin } of readPacked(`${ROOT}/test/golden/etcd-data/etcd-3-7.json`).files) {
    const file = await image.disk.open(`${DATA}/${path}`, { create: true });
    await file.write(0, begin);
    // The rest is zeros, of which etcd reserves megabytes.
    await file.truncate(Math.min(bytes, begin.length + 65_536));
  }
  return image;
}

const withTakeover: NonNullable<Flags["addOns"]> = (config, deps) => ({
  takeover: {
    isNeeded: () => needsTakeover(config, deps.disk),
    run: () => takeOver({ ...config, ...deps, signal: NEVER, lockLogFile: async () => ({ close: async () => undefined }) }),
  },
});

export const MEMBER_SCENARIOS: Readonly<Record<string, StartScenario>> = {
  "a new single node": { plans: ["found"], run: (cluster) => cluster.serve(["a"], ALONE) },
  "one of three founders": { plans: ["found"], run: (cluster) => cluster.serve(THREE) },
  "a restart": { plans: ["restart"], prepare: usedCluster, run: (cluster) => cluster.serve(THREE) },
  "a store that is rebuilt from the log": {
    plans: ["restart"],
    async prepare(cluster) {
      await usedCluster(cluster, { ...ALONE, snapshotCount: 1000 });
      await cluster.stop("a");
      await cluster.disk.open(`${MEMBER}/snap/db/DAMAGED`, { create: true });
    },
    run: (cluster) => cluster.serve(["a"], { ...ALONE, snapshotCount: 1000 }),
  },
  "an added member": added(["join"], MEMBER),
  "a member that a script has replaced": added(["clear former-member", "join"], `${MEMBER}/snap`, LOG),
  "a damaged log": damagedLog(LOG, `${MEMBER}/damaged-1/wal`),
  "a damaged log on its own volume": damagedLog("/log", "/log/damaged-1"),
  "an outdated log": { plans: ["heal"], prepare: outdateLog, run: (cluster) => heal(cluster) },
  "a forced start beside a quorum": forced(THREE, 2),
  "a repeated forced start": forcedTwice(),
  "a forced start beside half of the voters": forced(["a", "b"], 0),
  "a forced start in quarantine": {
    plans: ["heal", "force"],
    prepare: outdateLog,
    async run(cluster) {
      const unforced = await cluster.start("a");
      await cluster.loop.after(50);
      assert(unforced.outage !== undefined || unforced.state.membership.size === 1, "it votes among others with an outdated log");
      assert(unforced.outage === undefined || cluster.facts.isForced !== true, "its quarantine has outlived the forced start");
      await cluster.stop("a");
      await cluster.serve(["a"], { forceNewCluster: true });
      cluster.facts.isForced = true;
    },
  },
  "a wait for init": initialized(["found"]),
  "an interrupted wait for init": initialized(["clear restore", "found"], `${MEMBER}/restore-by-member`),
  "a takeover from etcd": {
    plans: ["take-over", "restart"],
    async prepare(cluster) {
      const image = await imageOfEtcd();
      cluster.replaceImage("a", image);
      await cluster.serve(["a"], { ...ALONE, addOns: withTakeover });
      cluster.keys = await cluster.keysOf("a");
      await cluster.stop("a");
      cluster.replaceImage("a", image);
    },
    async run(cluster) {
      await cluster.serve(["a"], { ...ALONE, addOns: withTakeover });
      // The recorded etcd had exceeded its quota.
      const { state, services } = cluster.server("a");
      for (const alarm of state.alarms.list(api.AlarmType.NOSPACE))
        await services.maintenance.alarm(api.AlarmRequest.create({ ...alarm, action: api.AlarmAction.DEACTIVATE }), AS_ROOT);
    },
  },
};
