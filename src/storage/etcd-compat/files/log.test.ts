import { describe, expect, it } from "vitest";
import { ModelDisk } from "../../../../test/support/model-disk.ts";
import { utf8Bytes, utf8Text } from "../../../base/bytes/bytes.ts";
import type { ClusterId, MemberId } from "../../../base/ids.ts";
import type { SnapshotMetadata } from "../../../raft/entry.ts";
import { findEtcdFiles } from "./find.ts";
import { type EtcdLog, readEtcdLog } from "./log-reader.ts";
import { decodeLength, encodeOwner, type LogOwner, RecordType, RecordWriter } from "./log-record.ts";
import { encodeFirstSegment, FIRST_SEGMENT } from "./log-writer.ts";
import { encodeSnapshotRecord } from "./raft-messages.ts";
import { decodeSnapshotFile, encodeSnapshotFile } from "./snapshot-file.ts";
import { decodeV2Request } from "./v2-request.ts";

const OWNER: LogOwner = { memberId: 0xfedc_ba98_7654_3210n as MemberId, clusterId: 7n as ClusterId };
const VOTERS = [OWNER.memberId];
const SNAPSHOT: SnapshotMetadata = {
  ...{ index: 500, term: 3 },
  confState: { voters: VOTERS, votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false },
};

async function diskWith(files: Readonly<Record<string, Uint8Array>>): Promise<ModelDisk> {
  const disk = new ModelDisk();
  await disk.makeDirectory("wal");
  for (const [name, bytes] of Object.entries(files)) await (await disk.open(`wal/${name}`, { create: true })).write(0, bytes);
  return disk;
}

async function read(files: Readonly<Record<string, Uint8Array>>, after: number): Promise<EtcdLog> {
  return readEtcdLog({ disk: await diskWith(files), directory: "wal", after });
}

/** Term, index and data in protobuf. */
function entry(term: number, index: number, text: string): Uint8Array {
  return Uint8Array.of(0x08, 0, 0x10, term, 0x18, index, 0x22, text.length, ...utf8Bytes(text));
}

function log(...entries: readonly Uint8Array[]): Uint8Array {
  const records = new RecordWriter();
  records.add(RecordType.metadata, encodeOwner(OWNER));
  for (const one of entries) records.add(RecordType.entry, one);
  return records.bytes();
}

const reserved = (bytes: Uint8Array, more = 4096): Uint8Array => {
  const longer = new Uint8Array(bytes.length + more);
  longer.set(bytes);
  return longer;
};

describe("a log of etcd", () => {
  it("a log written for a member continues from its snapshot", async () => {
    const hardState = { term: 9, vote: OWNER.memberId, commit: 500 };
    const rest = { type: "normal", term: 9, index: 501, data: utf8Bytes("not certain yet") } as const;
    const found = await read(
      { [FIRST_SEGMENT]: encodeFirstSegment({ owner: OWNER, hardState, snapshot: SNAPSHOT, entries: [rest] }) },
      500,
    );
    expect(found).toMatchObject({ ...OWNER, hardState, termAfter: 3, lastIndex: 501 });
    expect(found.entries.map((one) => ({ ...one, data: utf8Text(one.data) }))).toEqual([{ ...rest, data: "not certain yet" }]);
  });

  it("returns the entries after an index, with the last version of each", async () => {
    const bytes = log(entry(1, 1, "one"), entry(1, 2, "two"), entry(1, 3, "lost"), entry(2, 3, "three"), entry(2, 4, "four"));
    const { entries, termAfter, lastIndex } = await read({ [FIRST_SEGMENT]: reserved(bytes) }, 2);
    expect(entries.map(({ term, index, data }) => [term, index, Buffer.from(data).toString()])).toEqual([
      [2, 3, "three"],
      [2, 4, "four"],
    ]);
    expect([termAfter, lastIndex]).toEqual([1, 4]);
  });

  it("drops the entries that conflict with a snapshot from the leader, once that is in use", async () => {
    const records = new RecordWriter();
    records.add(RecordType.metadata, encodeOwner(OWNER));
    for (const index of [1, 2, 3]) records.add(RecordType.entry, entry(1, index, "stale"));
    records.add(RecordType.snapshot, encodeSnapshotRecord({ ...SNAPSHOT, index: 2 }));
    const files = { [FIRST_SEGMENT]: records.bytes() };
    expect(await read(files, 2)).toMatchObject({ entries: [], termAfter: SNAPSHOT.term, lastIndex: 2 });
    expect(await read(files, 1)).toMatchObject({ entries: [{ index: 2 }, { index: 3 }], termAfter: 1, lastIndex: 3 });
  });

  it("ends where a write was torn, and is rejected when anything else is wrong", async () => {
    const text = "x".repeat(100);
    const whole = log(...Array.from({ length: 20 }, (_, i) => entry(1, i + 1, text)));
    const before = log(...Array.from({ length: 19 }, (_, i) => entry(1, i + 1, text)));
    const indexes = async (bytes: Uint8Array): Promise<number> => (await read({ [FIRST_SEGMENT]: bytes }, 0)).lastIndex;
    expect(await indexes(whole)).toBe(20);
    // The file ends in the middle of the last record, or that never reached the disk from a sector
    // on.
    for (let length = before.length; length < whole.length; length += 1) expect(await indexes(whole.subarray(0, length))).toBe(19);
    const sector = Math.ceil((before.length + 8) / 512) * 512;
    expect(sector).toBeLessThan(whole.length);
    expect(await indexes(reserved(whole.subarray(0, sector), whole.length - sector + 512))).toBe(19);
    const lengths = new Set<number>();
    for (let at = 0; at < whole.length;) {
      for (let i = 0; i < 8; i += 1) lengths.add(at + i);
      const { length, padding } = decodeLength(whole.subarray(at, at + 8));
      at += 8 + length + padding;
    }
    let rejected = 0;
    for (let at = 0; at < whole.length; at += 37) {
      const altered = reserved(whole);
      altered[at] = (altered[at] as number) ^ 0x10;
      const end = await indexes(altered).catch(() => "rejected");
      if (end === "rejected") rejected += 1;
      // Zeros behind a record count for nothing, and a length that leads out of the file is a torn
      // end.
      else if (!lengths.has(at)) expect(end, `byte ${at}`).toBe(20);
    }
    expect(rejected).toBeGreaterThan(50);
    await expect(indexes(log(entry(1, 1, "a"), entry(1, 3, "c")))).rejects.toThrow("the entries before entry 3 are missing");
    await expect(read({ "0000000000000002-0000000000000009.wal": whole }, 3)).rejects.toThrow("the log begins after entry 3");
  });
});

describe("the newest file of a log", () => {
  const isFound = async (files: Readonly<Record<string, Uint8Array>>): Promise<boolean> =>
    (await findEtcdFiles(await diskWith(files), { snap: "snap", wal: "wal" })).log;

  // The length of the first record and its padding depend on the checksum of the earlier files.
  it.each(["0400000000000084080410000000", "0700000000000081080410ffffff7f00", "0800000000000000080410ffffffff0f"])(
    "is etcd's when it begins with %s",
    async (head) => {
      const newest = Buffer.from(head, "hex");
      expect(await isFound({ "0000000000000007-0000000000000123.wal": newest, "saved.wal": new Uint8Array(20) })).toBe(true);
    },
  );

  it("is not etcd's when holdfast wrote it", async () => {
    expect(await isFound({ [FIRST_SEGMENT]: utf8Bytes("HFW1\0\0\0\0\x08\x04") })).toBe(false);
  });
});

describe("etcd's legacy v2 data", () => {
  it("distinguishes members from keys that clients wrote", () => {
    const file = encodeSnapshotFile(SNAPSHOT, {
      members: [{ id: OWNER.memberId, name: "n1", peerUrls: ["http://a:1"], clientUrls: [], isLearner: false }],
      removed: [7n as MemberId],
      clusterVersion: "3.5.0",
    });
    expect(decodeSnapshotFile(file)).toMatchObject({
      ...SNAPSHOT,
      members: [{ name: "n1", peerUrls: ["http://a:1"] }],
      removed: [7n],
      hasV2Keys: false,
    });
    file[40] = (file[40] as number) ^ 1;
    expect(decodeSnapshotFile(file)).toBeUndefined();
  });

  it("reads requests of the old form, and only those", () => {
    const old = (method: string, path: string, value: string): Uint8Array =>
      Buffer.concat([method, path, value].map((text, i) => Buffer.from([(i + 2) * 8 + 2, text.length, ...utf8Bytes(text)])));
    expect(decodeV2Request(old("PUT", "/0/version", "3.5.0"))).toEqual({ id: 0n, kind: "cluster-version", version: "3.5.0" });
    expect(decodeV2Request(old("PUT", "/0/members/ff/attributes", '{"name":"n","clientURLs":["u"]}'))).toEqual({
      ...{ id: 0n, kind: "attributes", memberId: 255n, name: "n", clientUrls: ["u"] },
    });
    expect(decodeV2Request(old("POST", "/1/k", "v"))).toMatchObject({ kind: "client-write" });
    expect(decodeV2Request(Uint8Array.of(0x22, 1, 0x41))).toBeUndefined();
  });
});
