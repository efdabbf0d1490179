/** Range responses end when their permission or their time does. Each test also runs its mutant. */
import { expect, onTestFinished, test } from "vitest";
import * as api from "../../../src/api/index.ts";
import type { Hold } from "../../../src/base/async/byte-pool.ts";
import { startEtcd } from "../../../src/embed/start-etcd.ts";
import type { MvccStore, RangeCursor } from "../../../src/mvcc/index.ts";
import { RangeTransfer, type TransferCore } from "../../../src/server/services/range-transfer.ts";
import { put, startCluster, text } from "../../support/cluster.ts";
import { importFaulty } from "../../support/faulty-code.ts";
import { ManualClock } from "../../support/manual-clock.ts";

const KEYS = 25;
const RANGE = { key: text("k/"), rangeEnd: text("k0") };

/** Revokes the reader's permission after the first chunk. */
async function streamAcrossRevocation(start: typeof startEtcd): Promise<{ keys: number; reason?: string }> {
  const cluster = await startCluster(["a"], { bcryptCost: 4 }, undefined, () => start);
  onTestFinished(() => cluster.close());
  const member = await cluster.leader();
  const { kv, auth } = member.services;
  for (let n = 0; n < KEYS; n++) await put(member, `k/${n}`, "secret");
  for (const name of ["root", "reader"]) {
    await auth.userAdd(api.AuthUserAddRequest.create({ name, password: name }), {});
    await auth.roleAdd({ name }, {});
    await auth.userGrantRole({ user: name, role: name }, {});
  }
  await auth.roleGrantPermission({ name: "reader", perm: api.Permission.create(RANGE) }, {});
  await auth.authEnable({}, {});
  const logIn = async (name: string) => ({ token: (await auth.authenticate({ name, password: name }, {})).token });
  const root = await logIn("root");

  let keys = 0;
  try {
    for await (const { rangeResponse } of kv.rangeStream(api.RangeRequest.create(RANGE), await logIn("reader"))) {
      if (keys === 0) await auth.roleRevokePermission({ role: "reader", ...RANGE }, root);
      keys += rangeResponse?.kvs.length ?? 0;
    }
  } catch (error) {
    return { keys, reason: (error as { reason: string }).reason };
  }
  return { keys };
}

test("C7: a RangeStream sends no further chunk after its permission is revoked", async () => {
  expect(await streamAcrossRevocation(startEtcd)).toEqual({ keys: 10, reason: "auth-old-revision" });
  const faulty = await importFaulty<{ startEtcd: typeof startEtcd }>(["range-stream-outlives-permission"], "src/embed/start-etcd.ts");
  expect(await streamAcrossRevocation(faulty.startEtcd)).toEqual({ keys: KEYS });
});

/**
 * A compaction waits for a transfer whose client reads a little every second. Returns the fake time
 * until the transfer unpins its revision, or undefined if it has not after ten minutes.
 */
async function secondsUntilUnpinned(Transfer: typeof RangeTransfer, responseBytesMax: number): Promise<number | undefined> {
  const clock = new ManualClock();
  const store = {} as MvccStore;
  const fullPool = { listKind: () => "list", take: () => new Promise<Hold>(() => undefined) };
  const core = { clock, pool: fullPool, state: { store }, config: { limits: { responseBytesMax } }, isStopped: false };
  const cursor = {
    bytes: 1000,
    unreadBytes: 1000,
    holdsUp: true,
    close(): void {
      this.holdsUp = false;
    },
  };
  const hold = { bytes: 10, progressed: () => undefined, awaitClient: () => undefined };
  const transfer = new Transfer(core as unknown as TransferCore, store, cursor as unknown as RangeCursor, hold as unknown as Hold, {});
  for (let seconds = 1; seconds <= 600; seconds++) {
    transfer.progressed();
    await clock.advanceAsync(1000);
    if (cursor.holdsUp) continue;
    await expect(transfer.next()).rejects.toMatchObject({ reason: "compacted" });
    return seconds;
  }
  return undefined;
}

test.each([
  ["is too large for the memory pool", 100],
  ["waits for a full memory pool", 10_000],
])("a slow reader fails as compacted after it has blocked a compaction for 60 s, if its rest %s", async (_, responseBytesMax) => {
  expect(await secondsUntilUnpinned(RangeTransfer, responseBytesMax)).toBe(61);
  const file = "src/server/services/range-transfer.ts";
  const faulty = await importFaulty<{ RangeTransfer: typeof RangeTransfer }>(["slow-reader-blocks-compaction"], file);
  expect(await secondsUntilUnpinned(faulty.RangeTransfer, responseBytesMax)).toBeUndefined();
});
