/** Raft's messages in etcd's form and back, and what may not pass in either direction. */
import { describe, expect, it } from "vitest";
import { Writer } from "../../../src/api/wire/writer.ts";
import { EMPTY_BYTES, utf8Bytes } from "../../../src/base/bytes/bytes.ts";
import { type EtcdMessage, EtcdType, etcdMessage } from "../../../src/net/peer/etcd/raft-message.ts";
import { Translator } from "../../../src/net/peer/etcd/translator.ts";
import { type Entry, encodeConfChange, type Message } from "../../../src/raft/index.ts";
import type { EtcdEntry } from "../../../src/storage/etcd-compat/files/index.ts";
import { encodeConfChange as encodeEtcdConfChange } from "../../../src/storage/etcd-compat/files/index.ts";
import { memberId } from "./support.ts";

const ENDS = { from: memberId(1), to: memberId(2) };
const BACK = { from: memberId(2), to: memberId(1) };
const TERM = 7;

/** A put with the id 5, as it lies in a log. */
function put(id = 5): Uint8Array {
  const writer = new Writer();
  const header = writer.length;
  if (id > 0) writer.number(8, id);
  writer.close(100 * 8 + 2, header);
  const body = writer.length;
  writer.string(1 * 8 + 2, "key");
  writer.close(4 * 8 + 2, body);
  return writer.copy();
}

function translator(): Translator & { readonly problems: string[] } {
  const problems: string[] = [];
  return Object.assign(new Translator({ onUnsendable: (index, problem) => problems.push(`${index}: ${problem}`) }), { problems });
}

function append(data: Uint8Array, type: Entry["type"] = "normal"): Message {
  const entries = [{ type, term: TERM, index: 4, data }];
  return { type: "append-request", ...ENDS, term: TERM, prevIndex: 3, prevTerm: 2, commit: 3, entries };
}

describe("messages between our members and etcd's", () => {
  const same: readonly Message[] = [
    { type: "vote-request", ...ENDS, term: TERM, pre: true, lastIndex: 9, lastTerm: 6, commit: 0, commitTerm: 0, transfer: false },
    { type: "vote-request", ...ENDS, term: TERM, pre: false, lastIndex: 9, lastTerm: 6, commit: 0, commitTerm: 0, transfer: true },
    { type: "vote-response", ...ENDS, term: TERM, pre: true, granted: true, commit: 0, commitTerm: 0 },
    { type: "vote-response", ...ENDS, term: TERM, pre: false, granted: false, commit: 0, commitTerm: 0 },
    append(EMPTY_BYTES),
    { type: "append-response", ...ENDS, term: TERM, rejected: false, index: 8, hintIndex: 0, hintTerm: 0 },
    { type: "append-response", ...ENDS, term: TERM, rejected: true, index: 8, hintIndex: 5, hintTerm: 3 },
    { type: "heartbeat-response", ...ENDS, term: TERM, round: 0 },
    { type: "read-index-response", ...ENDS, term: TERM, context: 0xfedc_ba98_7654_3210n, index: 11 },
    { type: "timeout-now", ...ENDS, term: TERM },
  ];

  it.each(same.map((message) => [message.type, message] as const))("%s means the same on both sides", (_type, message) => {
    const translated = translator().toEtcd(message);
    expect(translated).toMatchObject({ ...ENDS, term: TERM });
    expect(translator().fromEtcd(translated as EtcdMessage)).toEqual(message);
  });

  it("proposals and ReadIndex requests have no term", () => {
    const proposed = translator().toEtcd({ type: "propose", ...ENDS, term: TERM, entries: [{ type: "normal", data: put() }] });
    expect(proposed).toMatchObject({ type: EtcdType.propose, term: 0, entries: [{ term: 0, index: 0 }] });
    expect(translator().fromEtcd(proposed as EtcdMessage)).toMatchObject({ type: "propose", term: 0, entries: [{ type: "normal" }] });
    const asked = translator().toEtcd({ type: "read-index-request", ...ENDS, term: TERM, context: 1n });
    expect(asked).toMatchObject({ term: 0, entries: [{ data: Uint8Array.of(0, 0, 0, 0, 0, 0, 0, 1) }] });
    expect(translator().fromEtcd(asked as EtcdMessage)).toEqual({ type: "read-index-request", ...ENDS, term: 0, context: 1n });
  });

  it("a heartbeat response echoes the etcd leader's context, even an empty one", () => {
    const here = translator();
    const contexts = [Uint8Array.of(1, 2, 3, 4, 5, 6, 7, 8), EMPTY_BYTES, new Uint8Array(16).fill(9)];
    const heard = contexts.map((context) => here.fromEtcd(etcdMessage(EtcdType.heartbeat, BACK, { term: TERM, commit: 2, context })));
    const rounds = heard.map((message) => (message?.type === "heartbeat" ? message.round : 0));
    expect(new Set(rounds).size).toBe(3);
    expect(rounds).not.toContain(0);
    const answers = [2, 0, 1].map((i) => here.toEtcd({ type: "heartbeat-response", ...ENDS, term: TERM, round: rounds[i] as number }));
    expect(answers.map((answer) => answer?.context)).toEqual([contexts[2], contexts[0], contexts[1]]);
    // Nobody asked for these.
    expect(here.toEtcd({ type: "heartbeat-response", ...ENDS, term: TERM, round: rounds[0] as number })).toBeUndefined();
  });

  it("a heartbeat's round number round-trips through etcd", () => {
    const beat = translator().toEtcd({ type: "heartbeat", ...ENDS, term: TERM, commit: 2, round: 258 });
    expect(beat?.context).toEqual(Uint8Array.of(0, 0, 0, 0, 0, 0, 1, 2));
    const answer = etcdMessage(EtcdType.heartbeatResponse, BACK, { term: TERM, context: beat?.context ?? EMPTY_BYTES });
    expect(translator().fromEtcd(answer)).toEqual({ type: "heartbeat-response", ...BACK, term: TERM, round: 258 });
  });
});

const change = (context: string): Uint8Array =>
  encodeEtcdConfChange({ id: 3n, kind: "add-voter", memberId: memberId(9), context: utf8Bytes(context) });

/** At each of these every etcd member that applies it ends itself, at each start again. */
const DEADLY: readonly (readonly [string, Entry["type"], Uint8Array])[] = [
  ["a request without an id", "normal", put(0)],
  ["a request of no known kind", "normal", put().subarray(0, 5)],
  ["what is no request", "normal", utf8Bytes("anything")],
  ["an empty configuration change", "conf-change", EMPTY_BYTES],
  ["what is no configuration change", "conf-change", Uint8Array.of(9, 9, 9)],
];

function oldRequest(method: string, path: string): Uint8Array {
  const writer = new Writer();
  writer.string(3 * 8 + 2, path);
  writer.string(2 * 8 + 2, method);
  writer.number(1 * 8, 5);
  return writer.copy();
}

it("a v2 write is replicated once an etcd leader has logged it, but is dropped as a proposal", () => {
  const entry = { type: "normal", term: TERM, index: 4, data: oldRequest("PUT", "/1/key") } as const;
  const appended = translator().fromEtcd(etcdMessage(EtcdType.append, BACK, { term: TERM, index: 3, logTerm: TERM, entries: [entry] }));
  expect(
    translator()
      .toEtcd(appended as Message)
      ?.entries.map(({ data }) => Uint8Array.from(data)),
  ).toEqual([Uint8Array.from(entry.data)]);
  expect(translator().fromEtcd(etcdMessage(EtcdType.propose, BACK, { entries: [entry] }))).toBeUndefined();
});

describe("messages that would crash an etcd member", () => {
  it.each(DEADLY)("%s is not sent, in an append or as a proposal", (_what, type, data) => {
    const here = translator();
    expect(here.toEtcd(append(data, type))).toBeUndefined();
    expect(here.problems).toHaveLength(1);
    const entries = [
      { type, data },
      { type: "normal" as const, data: put() },
    ];
    expect(here.toEtcd({ type: "propose", ...ENDS, term: TERM, entries })?.entries).toHaveLength(1);
    expect(here.toEtcd({ type: "propose", ...ENDS, term: TERM, entries: [{ type, data }] })).toBeUndefined();
  });

  it("changes of several members in one entry are not sent", () => {
    const steps = [3, 4].map((id) => ({ kind: "add-voter" as const, memberId: memberId(id) }));
    expect(translator().toEtcd(append(encodeConfChange({ steps, context: EMPTY_BYTES }), "conf-change"))).toBeUndefined();
  });

  it("transfer requests, and snapshots without a database, are not sent", () => {
    expect(translator().toEtcd({ type: "transfer-leader", ...ENDS, term: TERM, transferee: memberId(3) })).toBeUndefined();
    const confState = { voters: [memberId(1)], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
    const snapshot = { metadata: { index: 3, term: 2, confState } };
    expect(translator().toEtcd({ type: "snapshot", ...ENDS, term: TERM, snapshot })).toBeUndefined();
  });

  it("a heartbeat response with a context under 8 bytes is not sent", () => {
    const here = translator();
    const beat = here.fromEtcd(etcdMessage(EtcdType.heartbeat, BACK, { term: TERM, context: Uint8Array.of(1, 2) }));
    const round = beat?.type === "heartbeat" ? beat.round : 0;
    expect(here.toEtcd({ type: "heartbeat-response", ...ENDS, term: TERM, round })).toBeUndefined();
  });

  const entry = (data: Uint8Array, type: EtcdEntry["type"] = "normal"): EtcdEntry => ({ type, term: 0, index: 0, data });
  it.each<readonly [string, number, Partial<EtcdMessage>]>([
    ["a proposal with a term", EtcdType.propose, { term: TERM, entries: [entry(put())] }],
    ["a proposal without entries", EtcdType.propose, {}],
    ["a proposal with an empty entry", EtcdType.propose, { entries: [entry(EMPTY_BYTES)] }],
    ["a configuration change without its member", EtcdType.propose, { entries: [entry(change("{}"), "conf-change")] }],
    ["a configuration change of another member", EtcdType.propose, { entries: [entry(change('{"id":8}'), "conf-change")] }],
    ["a question with a term", EtcdType.readIndex, { term: TERM, entries: [entry(new Uint8Array(8))] }],
    ["a question without an entry", EtcdType.readIndex, {}],
    ["a question that is too short", EtcdType.readIndex, { entries: [entry(new Uint8Array(7))] }],
    ["a transfer", EtcdType.transferLeader, {}],
    ["a state without its database", EtcdType.snapshot, { term: TERM }],
    ["an order of a member to itself", 0, {}],
    ["an order to forget the leader", 23, { term: TERM }],
  ])("%s is not accepted", (_what, type, fields) => {
    expect(translator().fromEtcd(etcdMessage(type, BACK, fields))).toBeUndefined();
  });

  it.each(DEADLY)("%s is not accepted as a proposal", (_what, type, data) => {
    expect(translator().fromEtcd(etcdMessage(EtcdType.propose, BACK, { entries: [entry(data, type)] }))).toBeUndefined();
  });
});
