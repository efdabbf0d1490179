import { describe, expect, it } from "vitest";
import * as api from "../../../src/api/index.ts";
import { encodeMemberChange, type MemberChange } from "../../../src/api/member-change.ts";
import { concatBytes, EMPTY_BYTES, hexText, utf8Bytes, utf8Text } from "../../../src/base/bytes/bytes.ts";
import type { MemberId } from "../../../src/base/ids.ts";
import { whyFatalToEtcd } from "../../../src/net/peer/etcd/fatal-entries.ts";
import { type ConfChange, type Entry, encodeConfChange } from "../../../src/raft/index.ts";
import { decodeRaftRequest, encodeRaftRequest, raftRequest } from "../../../src/server/consensus/raft-request.ts";
import {
  decodeConfChange,
  type EtcdEntry,
  encodeConfChange as encodeEtcdConfChange,
} from "../../../src/storage/etcd-compat/files/index.ts";
import { EntryUntranslatableError, fromEtcd, toEtcd } from "../../../src/storage/etcd-compat/raft/index.ts";

const AT = { term: 7, index: 12 } as const;
const ID = 0xfedc_ba98_7654_3210n as MemberId;

/** For comparisons: some are views of a platform's own kind. */
function plainOf(entry: EtcdEntry | Entry): object {
  return { ...entry, data: hexText(entry.data) };
}

function normal(data: Uint8Array): Entry {
  return { ...AT, type: "normal", data };
}

function change(what: Partial<MemberChange> & Pick<MemberChange, "action">, more: Partial<ConfChange> = {}): Entry {
  const member = { id: ID, name: "", peerUrls: ["http://127.0.0.1:1"], clientUrls: [], isLearner: false };
  const kind = what.action === "remove" || what.action === "update" ? what.action : "add-voter";
  const data = encodeConfChange({
    steps: [{ kind, memberId: ID }],
    context: encodeMemberChange({ member, requestId: 99n, ...what }),
    ...more,
  });
  return { ...AT, type: "conf-change", data };
}

describe("requests", () => {
  const put = raftRequest("put", api.PutRequest.create({ key: utf8Bytes("a"), value: utf8Bytes("b") }));
  put.id = 5n;
  const plain = encodeRaftRequest(put);

  it("etcd's requests are marked for our members, and go back byte for byte", () => {
    const ours = fromEtcd(normal(plain));
    expect(decodeRaftRequest(ours.data)).toEqual({ ...put, etcdMark: 1 });
    expect(plainOf(fromEtcd(ours))).toEqual(plainOf(ours));
    expect(plainOf(toEtcd(ours))).toEqual(plainOf(normal(plain)));
  });

  it("are sent to etcd without holdfast's own fields, at any position", () => {
    const marked = encodeRaftRequest({ ...put, etcdMark: 70_000, endsEtcdRules: true });
    const mark = marked.subarray(plain.length);
    expect(hexText(toEtcd(normal(concatBytes([mark, plain]))).data)).toBe(hexText(plain));
    expect(hexText(toEtcd(normal(marked)).data)).toBe(hexText(plain));
  });

  it("the first entry of a term is empty on both sides", () => {
    expect(fromEtcd(normal(EMPTY_BYTES))).toEqual(normal(EMPTY_BYTES));
    expect(toEtcd(normal(EMPTY_BYTES))).toEqual(normal(EMPTY_BYTES));
  });

  it("requests that expire a lease reach etcd only in the term of the leader that proposed them", () => {
    const revoke = (leaderTerm: number, etcdMark: number): Uint8Array =>
      encodeRaftRequest({ ...raftRequest("lease-revoke", api.LeaseRevokeRequest.create({ id: 3n }), { leaderTerm }), etcdMark });
    expect(hexText(toEtcd(normal(revoke(7, 1))).data)).toBe(hexText(revoke(0, 0)));
    expect(hexText(toEtcd(normal(revoke(6, 0))).data)).toBe(hexText(EMPTY_BYTES));
    expect(hexText(toEtcd({ term: 0, index: 0, type: "normal", data: revoke(7, 0) }).data)).toBe(hexText(EMPTY_BYTES));
    expect(() => toEtcd(normal(revoke(7, 0)))).toThrow(EntryUntranslatableError);
  });

  it("requests that etcd would apply differently from holdfast are rejected", () => {
    const compaction = raftRequest("compaction", api.CompactionRequest.create({ revision: 4 }));
    expect(() => toEtcd(normal(encodeRaftRequest(compaction)))).toThrow("entry 12 was made when there was no etcd member");
    expect(decodeRaftRequest(toEtcd(normal(encodeRaftRequest({ ...compaction, etcdMark: 1 }))).data)).toEqual(compaction);
  });

  it("requests without an envelope, as etcd 3.5 writes them, are understood here and go back as they were", () => {
    const old = (path: string, value: string): Uint8Array => {
      const writer = new api.Writer(100);
      writer.string(4 * 8 + 2, value);
      writer.string(3 * 8 + 2, path);
      writer.string(2 * 8 + 2, "PUT");
      writer.bigint(1 * 8, 77n);
      return writer.copy();
    };
    const attributes = old("/0/members/fedcba9876543210/attributes", '{"name":"m1","clientURLs":["http://127.0.0.1:2"]}');
    const ours = fromEtcd(normal(attributes));
    expect(decodeRaftRequest(ours.data)).toMatchObject({
      kind: "member-attributes-set",
      id: 77n,
      body: { memberId: ID, memberAttributes: { name: "m1", clientUrls: ["http://127.0.0.1:2"] } },
    });
    expect(hexText(toEtcd(ours).data)).toBe(hexText(attributes));
    const version = fromEtcd(normal(old("/0/version", "3.5.0")));
    expect(decodeRaftRequest(version.data)).toMatchObject({ kind: "cluster-version-set", id: 77n, body: { ver: "3.5.0" } });
    // A v2 write changes nothing here. etcd members get it from the log, but never as a proposal.
    const write = normal(old("/1/key", "x"));
    expect(decodeRaftRequest(fromEtcd(write).data)).toMatchObject({ kind: "alarm", body: { action: api.AlarmAction.GET } });
    expect(plainOf(toEtcd(fromEtcd(write)))).toEqual(plainOf(write));
    expect(whyFatalToEtcd(write)).toBeUndefined();
    expect(whyFatalToEtcd({ ...write, index: 0 })).toContain("v2");
  });

  it("requests that read through the v2 API, as health checks of etcd 3.5 do, change nothing and go back as they were", () => {
    const writer = new api.Writer(100);
    writer.string(2 * 8 + 2, "QGET");
    writer.bigint(1 * 8, 77n);
    const read = normal(writer.copy());
    const ours = fromEtcd(read);
    expect(decodeRaftRequest(ours.data)).toMatchObject({ kind: "alarm", id: 77n, body: { action: api.AlarmAction.GET } });
    expect(plainOf(toEtcd(ours))).toEqual(plainOf(read));
    expect(whyFatalToEtcd(toEtcd(ours))).toBeUndefined();
  });
});

describe("configuration changes", () => {
  const contextOf = (entry: Entry): string => utf8Text(decodeConfChange(toEtcd(entry).data).context);

  it("match etcd's, with exact 64-bit ids", () => {
    const urls = '"peerURLs":["http://127.0.0.1:1"]';
    expect(contextOf(change({ action: "add" }))).toBe(`{"id":18364758544493064720,${urls}}`);
    expect(contextOf(change({ action: "update" }))).toBe(`{"id":18364758544493064720,${urls}}`);
    expect(contextOf(change({ action: "promote" }))).toBe('{"id":18364758544493064720,"peerURLs":null,"isPromote":true}');
    expect(contextOf(change({ action: "remove" }))).toBe("");
    expect(decodeConfChange(toEtcd(change({ action: "remove" })).data)).toMatchObject({ id: 99n, kind: "remove", memberId: ID });
  });

  it("round-trip", () => {
    for (const action of ["add", "promote", "update", "remove"] as const) {
      const theirs = toEtcd(change({ action }));
      expect(plainOf(toEtcd(fromEtcd(theirs)))).toEqual(plainOf(theirs));
    }
  });

  it("changes that etcd members cannot apply are rejected", () => {
    expect(() => toEtcd(change({ action: "add" }, { joint: true }))).toThrow(EntryUntranslatableError);
    expect(() => toEtcd(change({ action: "add" }, { steps: [] }))).toThrow(EntryUntranslatableError);
    expect(() => toEtcd(change({ action: "add" }, { context: EMPTY_BYTES }))).toThrow(EntryUntranslatableError);
    expect(() =>
      fromEtcd({
        ...AT,
        type: "conf-change",
        data: encodeEtcdConfChange({ id: 1n, kind: "update", memberId: ID, context: utf8Bytes("{") }),
      }),
    ).toThrow(EntryUntranslatableError);
  });
});
