import { expect, test } from "vitest";
import { ModelDisk } from "../../../test/support/model-disk.ts";
import { DirectoryLostError } from "../../storage/backend/index.ts";
import type { ServerDependencies } from "../config/config.ts";
import { lockGuarded } from "./lock-guarded-io.ts";
import { OwnFiles } from "./own-files.ts";

/** A file whose lock was lost right after it was confirmed, at the time 0. */
async function withLostLock(graceMs: number) {
  const time = { ms: 0 };
  let isLost = false;
  const confirm = (): void => {
    if (isLost) throw new DirectoryLostError("data", "it was deleted");
  };
  const deps = { disk: new ModelDisk(), clock: { monotonicMs: () => time.ms } } as unknown as ServerDependencies;
  const { disk } = lockGuarded(
    deps,
    { confirm, graceMs, close: async () => undefined },
    new OwnFiles(deps.disk, { dataDirectory: "data", walDirectory: "wal" }),
  );
  await disk.makeDirectory("data");
  const file = await disk.open("data/log", { create: true });
  isLost = true;
  return { file, time };
}

test("without a grace period no fsync succeeds once the lock is lost", async () => {
  const { file } = await withLostLock(0);
  expect(() => file.syncNow()).toThrow(DirectoryLostError);
  await expect(file.sync()).rejects.toThrow(DirectoryLostError);
});

test("without a grace period no write succeeds once the lock is lost, even if the clock has stopped", async () => {
  const { file } = await withLostLock(0);
  expect(() => file.writeNow(0, Uint8Array.of(1))).toThrow(DirectoryLostError);
  await expect(file.write(0, Uint8Array.of(1))).rejects.toThrow(DirectoryLostError);
  await expect(file.truncate(0)).rejects.toThrow(DirectoryLostError);
});

test("with a grace period only inline fsyncs succeed, and only before the next holder may read", async () => {
  const { file, time } = await withLostLock(5);
  time.ms = 4;
  file.syncNow();
  await expect(file.sync()).rejects.toThrow(DirectoryLostError);
  time.ms = 5;
  expect(() => file.syncNow()).toThrow(DirectoryLostError);
  expect(() => file.writeNow(0, Uint8Array.of(1))).toThrow(DirectoryLostError);
});
