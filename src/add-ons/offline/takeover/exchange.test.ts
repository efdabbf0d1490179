import { expect, test } from "vitest";
import { killThenPowerLoss } from "../../../../test/support/kill-then-power-loss.ts";
import { ModelDisk } from "../../../../test/support/model-disk.ts";
import { utf8Bytes, utf8Text } from "../../../base/bytes/bytes.ts";
import type { Disk } from "../../../base/disk.ts";
import { makeDurableDirectories } from "../../../base/durable-directory.ts";
import { commit, finish, finishPreparation, isCommitted, logOf, removeAttempt, storeOf } from "./exchange.ts";
import { takeoverPaths } from "./paths.ts";

async function writeDurably(disk: Disk, directory: string, name: string, text: string): Promise<void> {
  await makeDurableDirectories(disk, [directory]);
  const file = await disk.open(`${directory}/${name}`, { create: true });
  await file.write(0, utf8Bytes(text));
  await file.sync();
  await disk.syncDirectory(directory);
}

test.each(["/data/member/wal", "/wal"])("a kill and then a power loss leave one server all its files, with the WAL in %s", async (wal) => {
  const paths = takeoverPaths("/data", wal);
  const prepared = new ModelDisk();
  await writeDurably(prepared, paths.snap, "db", "etcd store");
  await writeDurably(prepared, wal, "0.wal", "etcd log");
  await writeDurably(prepared, storeOf(paths), "catalog", "holdfast store");
  await writeDurably(prepared, logOf(paths), "0.wal", "HFW1 log");
  await finishPreparation(prepared, paths);

  const exchange = (disk: Disk) => commit(disk, paths).then(() => finish(disk, paths));
  const resume = async (disk: Disk) => ((await isCommitted(disk, paths)) ? finish(disk, paths) : removeAttempt(disk, paths));
  const outcomes = new Set<string>();
  for (const work of [exchange, resume]) {
    for await (const disk of killThenPowerLoss(prepared, work, resume)) {
      await resume(disk);
      const files = disk.filesBelow("").filter((path) => path.startsWith(paths.snap) || path === `${wal}/0.wal`);
      outcomes.add(
        files
          .sort()
          .map((path) => utf8Text(disk.peek(path)))
          .join(", "),
      );
    }
  }
  expect(outcomes).toEqual(new Set(["etcd store, etcd log", "holdfast store, HFW1 log"]));
});
