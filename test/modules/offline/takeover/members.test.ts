/** A takeover arrives at the members that etcd would have, or rejects the directory. */
import { readdirSync, renameSync, rmSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Readable } from "node:stream";
import { describe, expect, test } from "vitest";
import type { EtcdMember } from "../../../../src/add-ons/offline/takeover/etcd-member.ts";
import { takeoverPaths } from "../../../../src/add-ons/offline/takeover/paths.ts";
import { withEtcdMember } from "../../../../src/add-ons/offline/takeover/survey.ts";
import type { MemberRecord } from "../../../../src/api/member-change.ts";
import { silentLogger } from "../../../../src/base/logger.ts";
import { systemClock } from "../../../../src/base/system/clock.ts";
import { readOnlyDisk, systemDisk } from "../../../../src/base/system/disk.ts";
import { takeEtcdState } from "../../../../src/server/snapshots/etcd-state.ts";
import type { IncomingStore } from "../../../../src/server/snapshots/incoming-store.ts";
import { openState } from "../../../../src/server/state/open-state.ts";
import { EMPTY_CONF_STATE } from "../../../../src/server/state/state.ts";
import { MemoryBackend } from "../../../../src/storage/backend/index.ts";
import { BoltFile } from "../../../../src/storage/etcd-compat/bolt/index.ts";
import { encodeSnapshotFile, FIRST_SEGMENT, snapshotFileName } from "../../../../src/storage/etcd-compat/files/index.ts";
import { scratch } from "./support.ts";
import {
  databaseOf,
  learner,
  member,
  OWN,
  PREALLOCATED_BYTES,
  SNAPSHOT_INDEX,
  type Sources,
  syntheticDirectory,
  TERM,
} from "./synthetic.ts";

const OPTIONS = { logger: silentLogger, defer: setImmediate };

function read(dataDir: string): Promise<EtcdMember> {
  const options = { ...OPTIONS, disk: readOnlyDisk(), openDatabase: BoltFile.open };
  return withEtcdMember(takeoverPaths(dataDir, `${dataDir}/member/wal`), options, async (member) => member);
}

async function expectMembers(sources: Sources | string, expected: readonly MemberRecord[]): Promise<void> {
  const { metadata } = await read(typeof sources === "string" ? sources : await syntheticDirectory(sources));
  const idsOf = (isLearner: boolean): bigint[] => expected.filter((one) => one.isLearner === isLearner).map(({ id }) => id);
  expect(metadata.members).toEqual(expected);
  expect(metadata.confState).toMatchObject({ voters: idsOf(false), learners: idsOf(true) });
}

const THREE = [member(1), member(2), member(3)];

describe.each([{}, { storageVersion: "3.6.0" }, { storageVersion: "3.7.0" }])("with %o", (version) => {
  test("a restored cluster does not get the voters of the backup", async () => {
    await expectMembers({ ...version, snapshot: THREE, bucket: THREE }, THREE);
  });

  test("applied changes count, unless etcd rejected them", async () => {
    const moved = member(2, { peerUrls: ["http://127.0.0.1:22"] });
    const expected = [member(1), moved, member(4), learner(7)];
    const applied = [
      ["add", learner(4)],
      // Too many learners, a peer URL in use, and an id that was removed.
      ["add", learner(5)],
      ["add", member(6, { peerUrls: member(2).peerUrls })],
      ["remove", member(3)],
      ["add", member(3)],
      ["promote", member(4)],
      ["update", moved],
      ["add", learner(7)],
    ] as const;
    const uncommitted = [["add", member(8)]] as const;
    await expectMembers({ ...version, snapshot: THREE, applied, uncommitted, bucket: expected, removed: [3] }, expected);
  });

  test("a member that has not reached the entry that adds it is accepted", async () => {
    const { metadata } = await read(await syntheticDirectory({ ...version, snapshot: [member(2)], bucket: [member(2)] }));
    expect(metadata).toMatchObject({ members: [member(2)], etcdRules: true });
  });

  test("a member is rejected once its removal is committed", async () => {
    const removal = [["remove", member(OWN)]] as const;
    await expectMembers({ ...version, snapshot: THREE, uncommitted: removal, bucket: THREE }, THREE);
    const removed = await syntheticDirectory({ ...version, snapshot: THREE, applied: removal, bucket: THREE.slice(1), removed: [OWN] });
    await expect(read(removed)).rejects.toThrow("this member was removed");
  });

  test("the record in the log replaces a snapshot file that is damaged or missing", async () => {
    const dataDir = await syntheticDirectory({ ...version, snapshot: THREE, bucket: THREE });
    const snap = join(dataDir, "member/snap");
    const path = join(snap, readdirSync(snap).find((name) => name.endsWith(".snap")) ?? "");
    writeFileSync(path, "damaged");
    await expectMembers(dataDir, THREE);
    rmSync(path);
    await expectMembers(dataDir, THREE);
  });

  test("without a snapshot file, the database shows which changes etcd rejected", async () => {
    const [first, second] = [["http://127.0.0.1:21"], ["http://127.0.0.1:22"]];
    const applied = [
      // A peer URL in use, and an id that was removed before the snapshot.
      ["add", member(6, { peerUrls: member(3).peerUrls })],
      ["add", member(9)],
      ["update", member(1, { peerUrls: member(3).peerUrls })],
      ["remove", member(3)],
      // Accepted, although member 2 has this URL in the end.
      ["add", member(4, { peerUrls: first })],
      ["update", member(4, { peerUrls: second })],
      ["update", member(2, { peerUrls: first })],
    ] as const;
    const bucket = [member(1), member(2, { peerUrls: first }), member(4, { peerUrls: second })];
    const dataDir = await syntheticDirectory({ ...version, snapshot: THREE, applied, bucket, removed: [3, 9] });
    const snap = join(dataDir, "member/snap");
    for (const name of readdirSync(snap)) if (name.endsWith(".snap")) rmSync(join(snap, name));
    await expectMembers(dataDir, bucket);
  });

  describe("a database that is ahead of its log", () => {
    const position = { index: SNAPSHOT_INDEX + 1, term: TERM + 1 };
    const ahead = { ...version, snapshot: THREE, bucket: THREE, position };
    const overwritten = [
      ["add", member(8)],
      ["add", member(9)],
    ] as const;

    test.each([[[]], [overwritten]])("replaces the log of a follower (%#)", async (uncommitted) => {
      const { metadata, entries, hardState } = await read(await syntheticDirectory({ ...ahead, uncommitted }));
      expect(metadata).toMatchObject({ position, members: THREE });
      expect(entries).toEqual([]);
      expect(hardState).toMatchObject({ term: position.term, commit: position.index });
    });

    test.each<readonly [string, Partial<Sources>, string]>([
      ["of the only voter", { snapshot: [member(OWN), learner(2)], bucket: [member(OWN), learner(2)] }, "the log has lost entries"],
      ["against a committed entry", { applied: [["update", member(2)]] }, "different histories"],
      ["by a membership change", { bucket: [...THREE, member(4)] }, "start etcd again"],
    ])("is rejected %s", async (_, change, reason) => {
      await expect(read(await syntheticDirectory({ ...ahead, ...change }))).rejects.toThrow(reason);
    });

    test("is rejected if the last WAL file was cut, or ends before a snapshot file", async () => {
      const cut = await syntheticDirectory(ahead);
      const segment = join(cut, "member/wal", FIRST_SEGMENT);
      truncateSync(segment, statSync(segment).size - PREALLOCATED_BYTES);
      await expect(read(cut)).rejects.toThrow("the log has lost entries");

      const short = await syntheticDirectory(ahead);
      const later = { ...position, confState: { ...EMPTY_CONF_STATE, voters: THREE.map(({ id }) => id) } };
      const file = encodeSnapshotFile(later, { members: THREE, removed: [], clusterVersion: "3.5.0" });
      writeFileSync(join(short, "member/snap", snapshotFileName(later)), file);
      await expect(read(short)).rejects.toThrow("the log has lost entries");
    });
  });
});

test("a snapshot from the leader that etcd has not renamed yet counts once the log has committed to it", async () => {
  const dataDir = await syntheticDirectory({ snapshot: THREE, bucket: THREE });
  const snap = join(dataDir, "member/snap");
  const received = (index: number): string => join(snap, `${index.toString(16).padStart(16, "0")}.snap.db`);
  renameSync(join(snap, "db"), received(SNAPSHOT_INDEX));
  writeFileSync(join(snap, "db"), await databaseOf({ bucket: [member(OWN)] }, SNAPSHOT_INDEX - 5));
  writeFileSync(received(SNAPSHOT_INDEX + 5), await databaseOf({ bucket: [member(9)] }, SNAPSHOT_INDEX + 5));
  expect((await read(dataDir)).metadata).toMatchObject({ position: { index: SNAPSHOT_INDEX }, members: THREE });
});

test("the members in a snapshot from an etcd leader are those of its message", async () => {
  const confState = { ...EMPTY_CONF_STATE, voters: THREE.map(({ id }) => id) };
  const receive = async (bucket: readonly MemberRecord[]): Promise<readonly MemberRecord[]> => {
    const backend = new MemoryBackend();
    const store = { backend, remove: () => backend.close() } as unknown as IncomingStore;
    const options = { ...OPTIONS, disk: systemDisk(), directory: scratch(), clock: systemClock(), signal: new AbortController().signal };
    const chunks = Readable.from([await databaseOf({ bucket }, SNAPSHOT_INDEX)]);
    await takeEtcdState(
      chunks,
      { index: SNAPSHOT_INDEX, term: TERM, confState },
      { ...options, knownMembers: [member(2)], openStore: async () => store },
    );
    const state = await openState(options, backend);
    await state.close();
    return state.membership.list();
  };
  expect(await receive([member(1), learner(3), member(9)])).toEqual(THREE);
  await expect(receive([member(1), member(2)])).rejects.toThrow("no record of member 3");
});

describe("a bucket of members that is out of date", () => {
  const stale = {
    "an extra member": [...THREE, member(9)],
    "a missing member": THREE.slice(0, 2),
    "a missed promotion": [member(1), member(2), learner(3)],
  };

  test.each(Object.entries(stale))("a bucket with %s is ignored for etcd 3.5", async (_, bucket) => {
    await expectMembers({ snapshot: THREE, bucket }, THREE);
  });

  test("a bucket with a missed promotion is repaired for etcd 3.6", async () => {
    await expectMembers({ storageVersion: "3.6.0", snapshot: THREE, bucket: stale["a missed promotion"] }, THREE);
  });

  test.each([
    ["3.6.0", "an extra member", "[1, 2, 3, 9]"],
    ["3.6.0", "a missing member", "[1, 2]"],
    ["3.7.0", "an extra member", "[1, 2, 3, 9]"],
    ["3.7.0", "a missed promotion", "[1, 2, 3 (learner)]"],
  ] as const)("is rejected for etcd %s with %s", async (storageVersion, kind, listed) => {
    const dataDir = await syntheticDirectory({ storageVersion, snapshot: THREE, bucket: stale[kind] });
    await expect(read(dataDir)).rejects.toThrow(`the log has [1, 2, 3], the database has ${listed}`);
  });
});
