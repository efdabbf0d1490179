/**
 * Data of etcd that cannot be taken over: rejected with the reason and what to do, and left exactly
 * as it was.
 */
import { closeSync, openSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, expect, onTestFinished, test } from "vitest";
import { systemDisk } from "../../../../src/base/system/disk.ts";
import { startEtcd } from "../../../../src/embed/start-etcd.ts";
import { systemFileLocks } from "../../../../src/storage/backend/index.ts";
import { failureOf } from "../../client/support.ts";
import { alterDatabase, etcdData, stateOf, VERSIONS } from "./support.ts";
import { member, OWN, syntheticDirectory } from "./synthetic.ts";

const SEGMENT = "member/wal/0000000000000000-0000000000000000.wal";
const DATABASE = "member/snap/db";

beforeAll(() => {
  expect(VERSIONS.length).toBeGreaterThan(0);
});

/** Starts on recorded data after it was changed, and gives the rejection. */
async function rejectionOf(change: (dataDir: string) => unknown, more: Partial<Parameters<typeof startEtcd>[0]> = {}): Promise<string> {
  const { dataDir } = etcdData(VERSIONS[0] as string);
  await change(dataDir);
  const before = stateOf(dataDir);
  const initialCluster = "n1=http://localhost:2380";
  const { reason, message } = await failureOf(
    startEtcd({ name: "n1", listenClientUrls: [], listenPeerUrls: [], initialCluster, dataDir, ...more }),
  );
  expect(reason).toBe("bootstrap");
  expect(stateOf(dataDir)).toEqual(before);
  expect(message).toContain(`the data of etcd in ${dataDir} was not taken over: `);
  expect(message).toContain("Nothing was changed");
  return message;
}

test("rejects the data of a running etcd", async () => {
  const locked = (dataDir: string): void => {
    const file = openSync(join(dataDir, SEGMENT), "r+");
    onTestFinished(() => closeSync(file));
    expect(systemFileLocks()?.tryLock(file, "exclusive")).toBe(true);
  };
  expect(await rejectionOf(locked)).toContain("an etcd runs on it. Stop that, and start again");
});

test("rejects the data of a removed member, and advises joining as a new one", async () => {
  const removed = await syntheticDirectory({
    snapshot: [member(1), member(2)],
    applied: [["remove", member(OWN)]],
    bucket: [member(2)],
    removed: [OWN],
  });
  const message = await rejectionOf((dataDir) => {
    rmSync(dataDir, { recursive: true });
    renameSync(removed, dataDir);
  });
  expect(message).toContain("this member was removed from its cluster");
  expect(message).toContain("holdfastctl member add n1 --peer-urls http://localhost:2380");
  expect(message).not.toContain("restore");
});

test("rejects the data of a newer etcd, and of one before 3.5", async () => {
  const meta = (change: (pairs: Map<string, string>) => void) => (dataDir: string) =>
    alterDatabase(join(dataDir, DATABASE), (bucket, pairs) => {
      if (bucket === "meta") change(pairs);
    });
  expect(await rejectionOf(meta((pairs) => pairs.set("storageVersion", "3.8.0")))).toContain("it is of version 3.8.0, later than 3.7.0");
  expect(await rejectionOf(meta((pairs) => pairs.delete("term")))).toContain("Upgrade all members to etcd 3.5 first");
});

test("rejects damaged etcd data", async () => {
  const flip = (name: string, at: (text: Buffer) => readonly number[]) => (dataDir: string) => {
    const path = join(dataDir, name);
    const bytes = readFileSync(path);
    for (const position of at(bytes)) bytes[position] = (bytes[position] as number) ^ 1;
    writeFileSync(path, bytes);
  };
  const inLog = await rejectionOf(flip(SEGMENT, (text) => [text.indexOf("at the end")]));
  expect(inLog).toMatch(/0000000000000000-0000000000000000\.wal is damaged: the record at \d+ has a wrong checksum/);
  expect(inLog).toContain("holdfastutl snapshot restore ");
  // In both of its heads, where they say which page is the root.
  expect(await rejectionOf(flip(DATABASE, () => [32, 4096 + 32]))).toContain("checksum error");
  expect(
    await rejectionOf((dataDir) => writeFileSync(join(dataDir, SEGMENT), readFileSync(join(dataDir, SEGMENT)).subarray(0, 200))),
  ).toContain("the log has lost entries");
});

test("rejects data whose damaged last record is found only while the store is written", async () => {
  const damage = (dataDir: string): Promise<void> =>
    alterDatabase(join(dataDir, DATABASE), (bucket, pairs) => {
      if (bucket === "key") pairs.set([...pairs.keys()].at(-1) ?? "", "no key-value");
    });
  expect(await rejectionOf(damage)).toContain("its database is damaged");
});

test("never advises a restore for one of several members, even if --initial-cluster names only it", async () => {
  const members = [member(1), member(2)];
  const damaged = await syntheticDirectory({ snapshot: members, bucket: members });
  const message = await rejectionOf((dataDir) => {
    rmSync(dataDir, { recursive: true });
    renameSync(damaged, dataDir);
    writeFileSync(join(dataDir, SEGMENT), readFileSync(join(dataDir, SEGMENT)).subarray(0, 40));
  });
  expect(message).toContain("holdfastctl member remove ID");
  expect(message).toContain("needs a quorum without this member");
  expect(message).not.toContain("snapshot restore");
});

test("rejects etcd data with a missing part", async () => {
  const noLog = await rejectionOf((dataDir) => rmSync(join(dataDir, "member/wal"), { recursive: true }));
  expect(noLog).toContain("pass the same --wal-dir");
  const noDatabase = await rejectionOf((dataDir) => rmSync(join(dataDir, DATABASE)));
  expect(noDatabase).toContain("restore your latest backup");
});

test("rejects a takeover without enough disk space", async () => {
  expect(await rejectionOf(() => undefined, { disk: { ...systemDisk(), freeBytes: async () => 1_000_000 } })).toMatch(
    /needs about \d+ MB in \S+, and 1 MB are free\. Free some disk space/,
  );
  // The estimate was right, but another program fills the disk meanwhile.
  const full = Object.assign(new Error("ENOSPC: no space left on device, write"), { code: "ENOSPC", syscall: "write" });
  const disk = systemDisk();
  const link = (): Promise<never> => Promise.reject(full);
  expect(await rejectionOf(() => undefined, { disk: { ...disk, link } })).toContain("the disk is full");
});

test("rejects a new data directory beside a WAL directory with etcd's log", async () => {
  const { dataDir } = etcdData(VERSIONS[0] as string);
  const walDir = join(dataDir, "../log");
  renameSync(join(dataDir, "member/wal"), walDir);
  const { message } = await failureOf(
    startEtcd({ name: "n1", listenClientUrls: [], listenPeerUrls: [], dataDir: join(dataDir, "../new"), walDir }),
  );
  expect(message).toContain(`there is a log in ${walDir}, but no database`);
});
