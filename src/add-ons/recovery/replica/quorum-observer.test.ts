import { expect, it } from "vitest";
import { ManualClock } from "../../../../test/support/manual-clock.ts";
import { ModelDisk } from "../../../../test/support/model-disk.ts";
import { silentLogger } from "../../../base/logger.ts";
import { seededRandom } from "../../../base/random.ts";
import type { ReplicaSite } from "../../joining/recovery.contract.ts";
import { ReplicaFile } from "../../joining/replica-record.ts";
import type { ClusterRecord } from "../protocol/record.ts";
import { notesOf } from "./notes.ts";
import { QuorumObserver } from "./quorum-observer.ts";

const record = { inSync: ["1"], failover: false, leaseMs: 30_000, nonce: "n" } as unknown as ClusterRecord;
const STALE = { record, version: "v", staleMs: 30_000 };

async function startOn(disk: ModelDisk) {
  const clock = new ManualClock();
  await disk.makeDirectory("/data");
  const deps = { disk, clock, logger: silentLogger, random: seededRandom(1) };
  const file = await ReplicaFile.open({ config: { dataDirectory: "/data", initialClusterToken: "" }, deps });
  return { clock, file, observer: new QuorumObserver({ file, deps } as unknown as ReplicaSite, undefined) };
}

it("a restarted replica withdraws only when the promise of its previous process has ended", async () => {
  const { clock, file, observer } = await startOn(new ModelDisk());
  const withdrawals: unknown[] = [];
  for (const ms of [9999, 1]) {
    clock.advance(ms);
    await observer.onRead(STALE, 0);
    withdrawals.push(notesOf(file).withdrawnFor);
  }
  expect(withdrawals).toEqual([undefined, "n"]);
});

it.each(["nothing", "a restart", "a restart with damaged notes", "an error of the disk"])(
  "after a withdrawal and %s, a replica promises again only with a lease",
  async (event) => {
    const disk = new ModelDisk();
    const first = await startOn(disk);
    first.clock.advance(30_000);
    if (event.includes("error")) disk.faults.syncError = "once";
    await first.observer.onRead(STALE, 0);
    if (event.includes("damaged")) disk.flipBit("/data/replica", 20, 1);
    const { observer, file } = event.includes("restart") ? await startOn(disk) : first;
    for (const hasLease of [false, true]) {
      observer.follow(true, hasLease);
      await file.settled();
      expect(observer.promise()).toBe(hasLease);
    }
  },
);
