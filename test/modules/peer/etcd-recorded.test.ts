/** What real etcd members said to each other (test/golden/etcd-peers), read and written. */
import { readFileSync } from "node:fs";
import { describe, expect, it } from "vitest";
import type { MemberId } from "../../../src/base/ids.ts";
import { ByteParser } from "../../../src/net/peer/etcd/byte-parser.ts";
import { whyFatalToEtcd } from "../../../src/net/peer/etcd/fatal-entries.ts";
import { decodeEtcdMessage, type EtcdMessage, EtcdType, encodeEtcdMessage } from "../../../src/net/peer/etcd/raft-message.ts";
import { parseStream, StreamEncoder } from "../../../src/net/peer/etcd/streams.ts";
import type { RecordedPeers } from "../../golden/etcd-peers/record.ts";

const VERSIONS = ["3.5", "3.6", "3.7"];
const SIZE_MAX = 1 << 20;

function recorded(version: string): RecordedPeers {
  const file = new URL(`../../golden/etcd-peers/etcd-${version.replace(".", "-")}.json`, import.meta.url);
  return JSON.parse(readFileSync(file, "utf8")) as RecordedPeers;
}

/** With the bytes as text, because some are Node's and some are not. */
const plain = (messages: readonly EtcdMessage[]): unknown =>
  messages.map((message) => ({
    ...message,
    context: Buffer.from(message.context).toString("hex"),
    entries: message.entries.map((entry) => ({ ...entry, data: Buffer.from(entry.data).toString("hex") })),
  }));

const bytesIn = (base64: string): Uint8Array => new Uint8Array(Buffer.from(base64, "base64"));

describe.each(VERSIONS)("messages of etcd %s", (version) => {
  const { messages, appends, snapshot } = recorded(version);

  it("are read and written", () => {
    const types = new Set<number>();
    for (const [shape, base64] of Object.entries(messages)) {
      const message = decodeEtcdMessage(bytesIn(base64));
      types.add(message.type);
      const written = encodeEtcdMessage(message);
      expect(decodeEtcdMessage(written), shape).toEqual(message);
      // The other versions differ in which zeros they write.
      if (version === "3.6") expect(Buffer.from(written).toString("base64"), shape).toBe(base64);
    }
    const { append, snapshot: state, transferLeader, ...others } = EtcdType;
    for (const type of Object.values(others)) expect(types).toContain(type);
  });

  it("come in a stream of appends, whose pieces may end anywhere", () => {
    const bytes = bytesIn(appends.bytes);
    const ends = { from: BigInt(`0x${appends.from}`) as MemberId, to: BigInt(`0x${appends.to}`) as MemberId };
    const read = (pieceBytes: number): EtcdMessage[] => {
      const found: EtcdMessage[] = [];
      const parser = new ByteParser(parseStream("msgapp", ends, SIZE_MAX, (message) => found.push(message)));
      for (let at = 0; at < bytes.length; at += pieceBytes) parser.push(bytes.subarray(at, at + pieceBytes));
      return found;
    };
    const all = read(bytes.length);
    expect(plain(read(1))).toEqual(plain(all));
    expect(plain(read(777))).toEqual(plain(all));
    const entries = all.flatMap((message) => message.entries);
    expect(entries.length).toBeGreaterThan(10);
    for (const entry of entries) expect(whyFatalToEtcd(entry)).toBeUndefined();
    expect(new Set(all.filter(({ from }) => from !== 0n).map(({ from, to, type }) => `${from} ${to} ${type}`)).size).toBe(1);
    const encoder = new StreamEncoder("msgapp");
    const written = Buffer.concat(all.map((message) => encoder.encode(message)));
    if (version === "3.6") expect(written.toString("hex")).toBe(Buffer.from(bytes.subarray(0, written.length)).toString("hex"));
    expect(written.length).toBeGreaterThan(bytes.length / 2);
  });

  it("have the members beside a snapshot", () => {
    const begin = bytesIn(snapshot.begin);
    const found: EtcdMessage[] = [];
    new ByteParser(parseStream("message", { from: 0n as MemberId, to: 0n as MemberId }, SIZE_MAX, (one) => found.push(one))).push(begin);
    expect(found).toHaveLength(1);
    expect(found[0]?.type).toBe(EtcdType.snapshot);
    expect(found[0]?.snapshot?.metadata.index).toBeGreaterThan(100);
    expect(found[0]?.snapshot?.metadata.confState.voters).toHaveLength(3);
    expect(found[0]?.snapshot?.metadata.confState.learners).toHaveLength(1);
  });
});
