import { expect, test } from "vitest";
import { verifying } from "../../../test/support/verifying.ts";
import { EMPTY_BYTES, utf8Bytes } from "../../base/bytes/bytes.ts";
import type { Clock } from "../../base/clock.ts";
import type { LogIndex, MemberId } from "../../base/ids.ts";
import { seededRandom } from "../../base/random.ts";
import type { PeerTransport } from "../../net/peer/index.ts";
import { EMPTY_CONF, type Message, RawNode } from "../../raft/index.ts";
import type { WalAppend, WriteAheadLog } from "../../storage/wal/index.ts";
import { RaftDriver, UNAPPLIED_BYTES_MAX } from "./raft-driver.ts";
import { ServerStorage } from "./raft-storage.ts";

verifying();

const SELF = 1n as MemberId;
const OTHER = 2n as MemberId;

/** One of two members on a disk that syncs when it is told to; the other one is the test. */
class Half {
  readonly sent: Message[] = [];
  readonly committed: LogIndex[] = [];
  readonly appends: { readonly append: WalAppend; readonly done: (error?: Error) => void }[] = [];
  /** Fires the driver's timer. */
  tick = (): void => undefined;
  readonly driver: RaftDriver;
  readonly #deferred: (() => void)[] = [];
  /** False while the state machine is stalled. */
  applies = true;

  constructor() {
    const storage = new ServerStorage();
    storage.setConfState({ ...EMPTY_CONF, voters: [SELF, OTHER] });
    const raft = new RawNode(
      {
        id: SELF,
        electionTimeoutTicks: 10,
        heartbeatTicks: 1,
        preVote: false,
        checkQuorum: true,
        appendBytesMax: 1000,
        inflightMessagesMax: 10,
        inflightBytesMax: 10_000,
        uncommittedBytesMax: 10_000,
        committedBytesMax: 1000,
        applied: 0,
      },
      storage,
      seededRandom(1),
    );
    const clock: Clock = {
      monotonicMs: () => 0,
      wallMs: () => 0,
      timer: (_ms, fire) => {
        this.tick = fire;
        return { cancel: () => undefined };
      },
    };
    const wal: Partial<WriteAheadLog> = { append: (append, done) => void this.appends.push({ append, done }) };
    const transport: Partial<PeerTransport> = { send: (messages) => void this.sent.push(...messages) };
    this.driver = new RaftDriver({
      raft,
      storage,
      wal: wal as WriteAheadLog,
      transport: transport as PeerTransport,
      clock,
      defer: (fn) => void this.#deferred.push(fn),
      heartbeatMs: 100,
      electionTicks: 10,
      hooks: {
        onCommitted: (entries) => {
          for (const entry of entries) {
            this.committed.push(entry.index);
            if (entry.type === "conf-change")
              this.driver.applyConfChange({ steps: [{ kind: "remove", memberId: OTHER }], context: EMPTY_BYTES });
            if (this.applies) this.driver.applied(entry.index);
          }
        },
        onSoftState: () => undefined,
        onReadStates: () => undefined,
        decideSnapshot: () => Promise.resolve(),
        installSnapshot: () => Promise.resolve(),
        sendSnapshot: () => undefined,
        onFatal: (error) => {
          throw error;
        },
      },
    });
  }

  run(): void {
    for (let fn = this.#deferred.shift(); fn !== undefined; fn = this.#deferred.shift()) fn();
  }

  /** Everything that was appended is durable. */
  sync(): void {
    this.run();
    for (const { done } of this.appends.splice(0)) done();
    this.run();
  }

  /** Makes it leader; its first entry is committed. */
  lead(): void {
    this.driver.campaign();
    this.sync();
    this.hear({ type: "vote-response", from: OTHER, to: SELF, term: 1, pre: false, granted: true, commit: 0, commitTerm: 0 });
    this.sync();
    this.acknowledge(1);
    this.sync();
    this.sent.length = 0;
  }

  hear(message: Message): void {
    this.driver.step(message);
    this.run();
  }

  acknowledge(index: LogIndex): void {
    this.hear({ type: "append-response", from: OTHER, to: SELF, term: 1, rejected: false, index, hintIndex: 0, hintTerm: 0 });
  }

  /** The highest commit index that the other one was told. */
  get told(): LogIndex {
    return Math.max(0, ...this.sent.map((message) => ("commit" in message ? message.commit : 0)));
  }
}

test("a member's removal is neither applied nor announced until its commit index is durable", () => {
  const member = new Half();
  member.lead();
  expect(member.committed).toEqual([1]);
  member.driver.proposeConfChange({ steps: [{ kind: "remove", memberId: OTHER }], context: EMPTY_BYTES });
  member.sync();
  member.acknowledge(2);
  expect(member.driver.commit).toBe(2);
  // The commit index, and a sync of it.
  expect(member.appends.map(({ append }) => [append.hardState?.commit, append.mustSync])).toEqual([
    [2, false],
    [undefined, true],
  ]);
  expect([member.committed, member.told]).toEqual([[1], 1]);
  // Meanwhile it goes on leading.
  member.driver.start();
  member.tick();
  member.run();
  expect(member.sent.some(({ type }) => type === "heartbeat")).toBe(true);
  expect([member.committed, member.told]).toEqual([[1], 1]);
  member.sync();
  expect([member.committed, member.told]).toEqual([[1, 2], 2]);
});

test("entries reach the others while a change of members waits for the disk, so that a hung leader can hand over", () => {
  const member = new Half();
  member.lead();
  member.driver.proposeConfChange({ steps: [{ kind: "add-learner", memberId: 9n as MemberId }], context: EMPTY_BYTES });
  member.sync();
  member.acknowledge(2);
  member.driver.propose(utf8Bytes("a"), undefined);
  member.run();
  expect(member.sent.at(-1)).toMatchObject({ type: "append-request", entries: [{ index: 3 }] });
  expect(member.told).toBe(1);
});

test("a former leader whose disk hangs still passes an etcd member's proposal on to the new leader", () => {
  const member = new Half();
  member.lead();
  member.driver.transferLeader(OTHER);
  member.hear({ type: "propose", from: OTHER, to: SELF, term: 0, entries: [{ type: "normal", data: utf8Bytes("a") }] });
  member.sent.length = 0;
  member.hear({ type: "heartbeat", from: OTHER, to: SELF, term: 2, commit: 1, round: 1 });
  // The response to the heartbeat waits for the fsync of the new term.
  expect(member.sent).toMatchObject([{ type: "propose", to: OTHER, term: 0 }]);
});

test("client writes do not wait for an fsync of the commit index", () => {
  const member = new Half();
  member.lead();
  member.driver.propose(utf8Bytes("a"), undefined);
  member.sync();
  member.acknowledge(2);
  expect(member.appends.map(({ append }) => append.mustSync)).toEqual([false]);
  expect([member.committed, member.told]).toEqual([[1, 2], 2]);
});

test("acknowledgements are handled immediately for sequential writes, otherwise once per event-loop iteration", async () => {
  const member = new Half();
  member.lead();
  let index = 1;
  const isCommittedAtOnce = async (writes: number): Promise<boolean> => {
    for (let n = 0; n < writes; n += 1) member.driver.propose(utf8Bytes("a"), undefined);
    member.sync();
    index += writes;
    member.driver.step({ type: "append-response", from: OTHER, to: SELF, term: 1, rejected: false, index, hintIndex: 0, hintTerm: 0 });
    await Promise.resolve();
    const isCommitted = member.committed.at(-1) === index;
    member.run();
    return isCommitted;
  };
  expect(await isCommittedAtOnce(1)).toBe(false);
  for (let n = 0; n < 10; n += 1) await isCommittedAtOnce(1);
  expect(await isCommittedAtOnce(1)).toBe(true);
  expect(await isCommittedAtOnce(3)).toBe(false);
});

test("a follower stops taking entries while too many wait to be applied, but never while it needs them to commit", () => {
  const half = new Half();
  half.applies = false;
  const data = new Uint8Array(UNAPPLIED_BYTES_MAX / 4 + 1);
  const offer = (index: LogIndex, commit: LogIndex): LogIndex => {
    const entries = [{ type: "normal", index, term: 1, data } as const];
    const previous = { prevIndex: index - 1, prevTerm: index === 1 ? 0 : 1 };
    half.hear({ type: "append-request", from: OTHER, to: SELF, term: 1, ...previous, commit, entries });
    half.sync();
    return half.driver.appendedIndex;
  };
  for (let index = 1; index <= 5; index++) expect(offer(index, 0)).toBe(index);
  expect(offer(6, 6)).toBe(6);
  expect(offer(7, 6)).toBe(6);
  half.applies = true;
  half.driver.applied(1);
  half.run();
  expect(offer(7, 6)).toBe(7);
});
