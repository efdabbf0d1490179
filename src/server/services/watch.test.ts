import { expect, test } from "vitest";
import { ManualClock } from "../../../test/support/manual-clock.ts";
import { HubHarness } from "../../../test/support/watch-harness.ts";
import { ResponseHeader, WatchCreateRequest, WatchRequest } from "../../api/index.ts";
import { rpcError } from "../../api/rpc-errors.ts";
import { utf8Bytes } from "../../base/bytes/bytes.ts";
import { NO_MEMBER } from "../../base/ids.ts";
import type { CallContext, WatchSession } from "../calls/services.contract.ts";
import { createWatchService, type WatchCore } from "./watch.ts";

const PROGRESS_MS = 5000;
const ELECTION_MS = 1000;

/** The jitter is always 5 % of the progress interval. */
function member() {
  const harness = new HubHarness();
  const clock = new ManualClock();
  const core = {
    config: { watchProgressNotifyMs: PROGRESS_MS, electionMs: ELECTION_MS },
    clock,
    leader: 7n,
    hub: harness.hub,
    access: { enabled: false, subscriptions: new Set() },
    requireServing: () => undefined,
    serializable: () => undefined,
    header: (revision: number) => ResponseHeader.create({ memberId: 7n, revision }),
  };
  const service = createWatchService(core as unknown as WatchCore, () => 0.5);
  /** Opens a session with a watcher on everything, and reads the confirmation. */
  const open = async (context: CallContext = {}, progressNotify = false): Promise<WatchSession> => {
    const session = service.watch(context);
    const createRequest = WatchCreateRequest.create({ key: utf8Bytes("a"), rangeEnd: Uint8Array.of(0), progressNotify });
    session.send(WatchRequest.create({ createRequest }));
    expect(await session.next()).toMatchObject([{ created: true, header: { memberId: 7n, revision: 1 } }]);
    return session;
  };
  return { harness, clock, core, open, stop: () => service.stop(rpcError("server-stopped")) };
}

async function watching(): Promise<{ harness: HubHarness; session: WatchSession; stop: () => void }> {
  const { harness, open, stop } = member();
  return { harness, session: await open(), stop };
}

test("events applied in one batch reach a waiting reader as one response", async () => {
  const { harness, session } = await watching();
  const next = session.next();
  for (const key of ["a", "b", "c"]) harness.put(key);
  const responses = await next;
  expect(responses).toMatchObject([{ header: { memberId: 7n, revision: 4 } }]);
  expect(responses?.[0]?.events.length).toBe(3);
});

test("the end of a watch stream reaches both a waiting reader and a later one", async () => {
  const closed = await watching();
  const waits = closed.session.next();
  closed.session.close();
  expect(await waits).toBeUndefined();
  expect(await closed.session.next()).toBeUndefined();

  const stopped = await watching();
  const fails = stopped.session.next();
  stopped.stop();
  await expect(fails).rejects.toMatchObject({ reason: "server-stopped" });
  await expect(stopped.session.next()).rejects.toMatchObject({ reason: "server-stopped" });
});

test("streams that require a leader share one timer, and end after three checks without one", async () => {
  const { clock, core, open } = member();
  const ended: unknown[] = [];
  for (let n = 0; n < 50; n += 1) {
    (await open({ requireLeader: true })).next().catch((error: unknown) => ended.push(error));
    clock.advance(ELECTION_MS / 10);
  }
  expect(clock.pending).toBe(1);
  core.leader = NO_MEMBER;
  await clock.advanceAsync(2 * ELECTION_MS);
  expect(ended).toEqual([]);
  await clock.advanceAsync(ELECTION_MS);
  expect(ended).toMatchObject(Array(50).fill({ reason: "no-leader" }));
  expect(clock.pending).toBe(0);
});

test("streams share progress timers, and each is notified after its interval plus at most 10 %", async () => {
  const { clock, open, stop } = member();
  const waitsMs: number[] = [];
  const record = async (session: WatchSession): Promise<void> => {
    for (let n = 0; n < 2; n += 1) {
      const sinceMs = clock.monotonicMs();
      await session.next();
      waitsMs.push(clock.monotonicMs() - sinceMs);
    }
  };
  for (let n = 0; n < 100; n += 1) {
    void record(await open({}, true));
    clock.advance(10);
  }
  expect(clock.pending).toBe(4);
  await clock.advanceAsync(2.2 * PROGRESS_MS);
  expect(waitsMs.length).toBe(200);
  expect(Math.min(...waitsMs)).toBeGreaterThanOrEqual(PROGRESS_MS);
  expect(Math.max(...waitsMs)).toBeLessThanOrEqual(1.1 * PROGRESS_MS);
  stop();
  expect(clock.pending).toBe(0);
});

test("at most 64 streams send their progress notifications together", async () => {
  const { clock, open } = member();
  for (let n = 0; n < 129; n += 1) await open({}, true);
  expect(clock.pending).toBe(3);
});
