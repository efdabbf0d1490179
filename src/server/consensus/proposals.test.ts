import { expect, test, vi } from "vitest";
import { ManualClock } from "../../../test/support/manual-clock.ts";
import { CompactionRequest, PutRequest, TxnRequest } from "../../api/index.ts";
import { LightAbort } from "../../base/async/light-abort.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import { seededRandom } from "../../base/random.ts";
import { Flow } from "../../base/scheduler/flow.ts";
import { Scheduler } from "../../base/scheduler/scheduler.ts";
import type { ProposeConfChangeOutcome, ProposeOutcome } from "../../raft/index.ts";
import type { CallContext } from "../calls/services.contract.ts";
import { type Proposal, Proposals } from "./proposals.ts";
import { type RaftRequest, raftRequest } from "./raft-request.ts";
import { RequestIdGenerator } from "./request-id.ts";
import { WindowSize, WRITE_MS } from "./window-size.ts";
import { TICK_MS, WriteWindow } from "./write-window.ts";
import { QUIET_MS } from "./writers.ts";

const TIMEOUT_MS = 1000;
const WINDOW_WRITES = new WindowSize().wide;

function stage() {
  const clock = new ManualClock();
  const taken: Proposal[] = [];
  const raft = { outcome: "accepted" as ProposeOutcome | "unreachable", term: 1 };
  const proposals = new Proposals({
    clock,
    ids: new RequestIdGenerator(7n, seededRandom(1)),
    requestTimeoutMs: TIMEOUT_MS,
    requestBytesMax: 1000,
    pendingMax: 100_000,
    window: new WriteWindow({ clock, scheduler: new Scheduler(clock, setImmediate), scannedKeys: () => 20_000 }),
    propose: (_data, proposal) => {
      taken.push(proposal);
      return raft.outcome;
    },
    term: () => raft.term,
    isLeader: () => true,
    etcdMark: () => 0,
    applyLag: () => 0,
    isRemoved: () => false,
    timeoutError: () => new EtcdError("timeout", GrpcCode.Unavailable, "timed out"),
  });
  const ends: string[] = [];
  /** Notes how it ends. */
  const submit = (name: string, context: CallContext = {}): Proposal => {
    proposals.submit(raftRequest("compaction", CompactionRequest.create({ revision: 1 })), context).then(
      () => ends.push(`${name} done`),
      (error: EtcdError) => ends.push(`${name} ${error.reason}`),
    );
    return taken[taken.length - 1] as Proposal;
  };
  const pass = async (ms: number): Promise<void> => {
    clock.stall(ms);
    await new Promise((resolve) => setImmediate(resolve));
  };
  return { proposals, raft, proposed: taken, ends, submit, pass, timers: () => clock.pending };
}

test("each proposal is found by its id once, however many there are", () => {
  const { proposals, submit } = stage();
  const all = Array.from({ length: 40_000 }, (_, i) => submit(String(i)));
  expect(proposals.pending).toBe(all.length);
  // In another order than they came in.
  const order = [...all.filter((_, i) => i % 3 === 1), ...all.filter((_, i) => i % 3 !== 1).reverse()];
  expect(order.filter((proposal) => proposals.take(proposal.id) !== proposal)).toEqual([]);
  expect(order.filter(({ id }) => proposals.take(id) !== undefined)).toEqual([]);
  expect(proposals.pending).toBe(0);
});

test("a settled proposal references no other proposal, so later ones can be garbage collected", () => {
  const { proposals, submit } = stage();
  const all = Array.from({ length: 20_000 }, (_, i) => submit(String(i)));
  for (const { id } of all.filter((_, i) => i % 2 === 0)) proposals.take(id);
  const gone = all.filter((_, i) => i % 2 === 0);
  expect(gone.filter(({ earlier, later, inBucket }) => (earlier ?? later ?? inBucket) !== undefined).length).toBe(0);
});

test("expired proposals time out in order, and the others stay pending", async () => {
  const { proposals, submit, ends, pass } = stage();
  submit("a");
  const answered = submit("b");
  submit("c");
  await pass(TIMEOUT_MS / 2);
  submit("d");
  proposals.take(answered.id)?.resolve(undefined);
  await pass(TIMEOUT_MS / 2 + 1);
  expect(ends).toEqual(["b done", "a timeout", "c timeout"]);
  expect(proposals.pending).toBe(1);
  proposals.stop(new EtcdError("stopped", GrpcCode.Unavailable, "stopped"));
  await pass(0);
  expect(ends.slice(3)).toEqual(["d stopped"]);
  expect(proposals.pending).toBe(0);
});

test("a proposal that found no leader is retried unless it has ended", async () => {
  const { proposals, raft, submit, ends, pass } = stage();
  raft.outcome = "no-leader";
  const [gone, waits] = [submit("gone"), submit("waits")];
  proposals.take(gone.id);
  raft.outcome = "accepted";
  proposals.retryWaiting();
  expect([gone.term, waits.term]).toEqual([0, 1]);
  await pass(TIMEOUT_MS + 1);
  expect(ends).toEqual(["waits timeout"]);
});

test("an unsent proposal fails as in etcd: timeout without a leader, connection lost without a link", async () => {
  const { raft, submit, ends, pass } = stage();
  raft.outcome = "no-leader";
  submit("leaderless");
  await pass(TIMEOUT_MS + 1);
  raft.outcome = "unreachable";
  submit("cut off");
  await pass(TIMEOUT_MS + 1);
  expect(ends).toEqual(["leaderless deadline-exceeded", "cut off timeout"]);
});

test("a proposal to a lost leader is retried at the next leader's first entry, unless it is in the log", async () => {
  const { proposals, raft, proposed, submit, ends, pass } = stage();
  const lost = submit("lost");
  const survived = submit("survived");
  raft.outcome = "no-leader";
  const waits = submit("waits");
  raft.outcome = "accepted";
  raft.term = 2;
  const fresh = submit("new");
  proposals.take(survived.id)?.resolve(undefined);
  const before = proposed.length;
  proposals.proposeLostAgain(2);
  proposals.proposeLostAgain(2);
  expect(proposed.slice(before)).toEqual([lost]);
  expect([lost.term, waits.term, fresh.term]).toEqual([2, 0, 2]);
  await pass(0);
  expect(ends).toEqual(["survived done"]);
});

test("a proposal that a member of an earlier release may still append is not retried", async () => {
  const { proposals, raft, proposed, submit, ends, pass } = stage();
  submit("sent");
  raft.term = 2;
  const before = proposed.length;
  proposals.proposeLostAgain(2, true);
  await pass(0);
  expect(ends).toEqual(["sent timeout-leader-failure"]);
  expect(proposed.length).toBe(before);
});

test("a change of members that was lost with its leader is not made under the next one", async () => {
  const { proposals, raft, ends, pass } = stage();
  let times = 0;
  const propose = (): ProposeConfChangeOutcome => {
    times += 1;
    return "accepted";
  };
  proposals.submitWith({}, () => ({ bytes: 10, propose })).catch((error: EtcdError) => ends.push(error.reason));
  raft.term = 2;
  proposals.proposeLostAgain(2);
  await pass(0);
  expect([ends, times]).toEqual([["timeout-leader-failure"], 1]);
});

test("a proposal that a received snapshot may contain is never retried", async () => {
  const { proposals, raft, proposed, submit, ends, pass } = stage();
  submit("earlier");
  raft.term = 2;
  submit("perhaps");
  const before = proposed.length;
  proposals.skippedTo(2);
  await pass(0);
  expect(ends).toEqual(["earlier timeout-leader-failure"]);
  proposals.proposeLostAgain(3);
  await pass(0);
  expect(ends.slice(1)).toEqual(["perhaps timeout-leader-failure"]);
  expect(proposed.length).toBe(before);
});

test("a proposal that raft did not take is offered again soon, whatever else waits for its deadline", async () => {
  const { raft, submit, ends, pass, timers } = stage();
  submit("taken");
  raft.outcome = "no-leader";
  const late = submit("late");
  raft.outcome = "accepted";
  await pass(100);
  expect(late.term).toBe(1);
  expect(timers()).toBe(1);
  await pass(TIMEOUT_MS);
  expect(ends).toEqual(["taken timeout", "late timeout"]);
  expect(timers()).toBe(0);
});

test("writes beyond the window wait in order, and a quiet connection's write passes them", async () => {
  const { proposals, proposed, ends, submit, pass } = stage();
  const flow = new Flow("proxy");
  const lightSignal = new LightAbort();
  for (let n = 0; n < WINDOW_WRITES; n++) submit("early", { flow });
  submit("first", { flow });
  submit("canceled", { flow, lightSignal });
  submit("second", { flow });
  submit("quiet", { flow: new Flow("proxy") });
  submit("own");
  lightSignal.abort(undefined);
  for (const { id } of proposed.splice(0, WINDOW_WRITES)) proposals.take(id);
  await pass(0);
  for (const { id } of proposed) proposals.take(id)?.resolve(undefined);
  await pass(0);
  expect([proposed.length, ...ends]).toEqual([4, "canceled canceled", "own done", "quiet done", "first done", "second done"]);
});

test("writes that time out free the window, and those that waited are never proposed", async () => {
  const { proposed, submit, pass } = stage();
  const flow = new Flow("a");
  for (let n = 0; n < 2 * WINDOW_WRITES; n++) submit("lost", { flow });
  await pass(TIMEOUT_MS);
  expect(proposed).toHaveLength(WINDOW_WRITES);
  for (let n = 0; n < WINDOW_WRITES; n++) submit("next", { flow });
  expect(proposed).toHaveLength(2 * WINDOW_WRITES);
});

test("the window grows with the commit time of a slow disk", async () => {
  const { proposals, proposed, submit, pass } = stage();
  const flow = new Flow("a");
  for (let n = 0; n < 10; n++) {
    const { id } = submit("alone", { flow });
    await pass(40 + WRITE_MS);
    proposals.take(id);
  }
  for (let n = 0; n < 5 * WINDOW_WRITES; n++) submit("burst", { flow });
  expect((proposed.length - 10) / WINDOW_WRITES).toBeCloseTo(4);
});

test("writes that were lost on their way to the leader delay others only briefly", async () => {
  const { proposed, submit, pass } = stage();
  const flow = new Flow("a");
  for (let n = 0; n <= WINDOW_WRITES; n++) submit("write", { flow });
  await pass(TICK_MS);
  expect(proposed).toHaveLength(WINDOW_WRITES);
  await pass(TICK_MS);
  expect(proposed).toHaveLength(WINDOW_WRITES + 1);
});

test("once a write has expired, those that have waited for half of their time are not proposed", async () => {
  const { proposals, proposed, ends, submit, pass } = stage();
  const flow = new Flow("a");
  for (let n = 0; n < WINDOW_WRITES; n++) submit("early", { flow });
  const lightSignal = new LightAbort();
  submit("expired", { flow, lightSignal, deadlineMs: 100 });
  submit("late", { flow, deadlineMs: 190 });
  submit("in time", { flow, deadlineMs: 500 });
  await pass(100);
  lightSignal.abort(undefined);
  for (const { id } of proposed.splice(0)) proposals.take(id);
  await pass(0);
  expect([proposed.length, ...ends]).toEqual([1, "expired canceled", "late deadline-exceeded"]);
});

test("transactions that scan many keys fill the window sooner", () => {
  const { proposals, proposed } = stage();
  const flow = new Flow("a");
  for (let n = 0; n < 10; n++) void proposals.submit(raftRequest("txn", TxnRequest.create()), { flow });
  expect(proposed).toHaveLength(4);
});

type Stage = ReturnType<typeof stage>;

interface Storm {
  /** Runs every tenth commit. */
  readonly other: (staged: Stage) => void;
  readonly writesPerMs?: number;
}

/** A noisy client keeps the window full for three seconds. Returns the size of its last batch. */
async function lastBatch({ other, writesPerMs = 10 }: Storm, staged = stage()): Promise<number> {
  const { proposals, proposed, submit, pass } = staged;
  const flow = new Flow("noisy");
  const commit = async (tookMs: number): Promise<void> => {
    const batch = proposed.splice(0);
    await pass(tookMs);
    for (const { id } of batch) proposals.take(id);
    await pass(0);
  };
  submit("first", { flow });
  await commit(1);
  let size = 0;
  for (let ms = 0, round = 0; ms < 3000; round++) {
    while (proposals.pending < 3 * WINDOW_WRITES) submit("noise", { flow });
    size = proposed.length;
    if (round % 10 === 0) other(staged);
    const tookMs = 1 + size / writesPerMs;
    await commit(tookMs);
    ms += tookMs;
  }
  return size;
}

const quietWrite = ({ submit }: Stage): unknown => submit("quiet", { flow: new Flow("quiet") });
const PUT = raftRequest("put", PutRequest.create());

function elsewhere(request: RaftRequest, count: number): Storm["other"] {
  return ({ proposals }) => {
    for (let n = 0; n < count; n++) proposals.onUnawaited(request, 100);
  };
}

test("the window narrows beside a quiet client, on this member or on another", async () => {
  for (const other of [quietWrite, elsewhere(PUT, 1)]) expect(await lastBatch({ other })).toBeLessThan(80);
});

test("a faster member keeps a larger window beside a quiet client", async () => {
  expect(await lastBatch({ other: quietWrite, writesPerMs: 50 })).toBeGreaterThan(128);
});

test("the window stays wide for a client that is alone, also if it uses several members", async () => {
  const ownWork = raftRequest("compaction", CompactionRequest.create());
  for (const other of [elsewhere(ownWork, 1), elsewhere(PUT, 20 * WINDOW_WRITES)]) {
    expect(await lastBatch({ other, writesPerMs: 50 })).toBeGreaterThanOrEqual(WINDOW_WRITES);
  }
});

test("the window widens when the quiet client has stopped", async () => {
  const staged = stage();
  await lastBatch({ other: quietWrite }, staged);
  for (let ms = 0; ms < QUIET_MS; ms += 3000) await lastBatch({ other: () => undefined }, staged);
  expect(await lastBatch({ other: () => undefined }, staged)).toBeGreaterThanOrEqual(WINDOW_WRITES);
});

test.for(["applied", "a later term", "a marker"])("an abandoned proposal keeps its reservation until: %s", async (end) => {
  const { pass, proposals, proposed } = stage();
  const reservation = { retain: vi.fn(), release: vi.fn() };
  const outcome = proposals
    .submit(raftRequest("compaction", CompactionRequest.create(), { reservation }), {})
    .catch((error: EtcdError) => error.reason);
  await pass(TIMEOUT_MS);
  expect(await outcome).toBe("timeout");
  // An etcd member may still append it in the next term.
  proposals.proposeLostAgain(2, true);
  await pass(TIMEOUT_MS);
  const [abandoned, marker] = proposed as [Proposal, Proposal];
  expect([reservation.retain.mock.calls.length, reservation.release.mock.calls.length, marker.request?.kind]).toEqual([1, 0, "alarm"]);
  if (end === "a later term") proposals.proposeLostAgain(2);
  else proposals.take(end === "applied" ? abandoned.id : marker.id)?.resolve(undefined);
  await new Promise(setImmediate);
  expect(reservation.release).toHaveBeenCalledOnce();
});
