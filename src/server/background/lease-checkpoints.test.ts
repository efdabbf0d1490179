import { expect, test } from "vitest";
import { rpcError } from "../../api/index.ts";
import type { LeaseId } from "../../base/ids.ts";
import { silentLogger } from "../../base/logger.ts";
import type { RaftRequest } from "../consensus/raft-request.ts";
import { LeaseCheckpoints } from "./lease-checkpoints.ts";

const ID = 1n as LeaseId;

/** With `size` leases of 10 s. The first commit took 600 ms, and later ones take no time. */
function setUp(size: number) {
  const log = { batchSizes: [] as number[], fails: false };
  const submit = async <Result>(request: RaftRequest): Promise<Result> => {
    if (request.kind === "lease-checkpoint") log.batchSizes.push(request.body.checkpoints.length);
    if (log.fails) throw rpcError("timeout");
    return undefined as Result;
  };
  const checkpoints = new LeaseCheckpoints({
    clock: { monotonicMs: () => 0 },
    logger: silentLogger,
    proposals: { submit, retryWaiting: () => undefined },
    lessor: { size, deadlineCount: 0, grantedTtl: () => 10 },
    term: 1,
    commitMs: 600,
  });
  return { log, checkpoints, scan: () => checkpoints.proposeDue(() => [{ id: ID, remainingTtlSeconds: 5 }]) };
}

test("a checkpoint with an unknown outcome is pending until a later entry is applied", async () => {
  const { log, checkpoints, scan } = setUp(1);
  log.fails = true;
  await scan();
  expect(checkpoints.isPending(ID)).toBe(true);
  log.fails = false;
  await scan();
  expect([checkpoints.isPending(ID), log.batchSizes]).toEqual([false, [1, 0]]);
});

test.each([
  [1000, [1, 1]],
  [10_000, [0, 1]],
])("%i leases are checkpointed only while keep-alives could clear them in time", async (size, batchSizes) => {
  const { log, scan } = setUp(size);
  await scan();
  await scan();
  expect(log.batchSizes).toEqual(batchSizes);
});
