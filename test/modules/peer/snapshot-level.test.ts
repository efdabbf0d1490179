import { createHash, randomBytes } from "node:crypto";
import { cp, mkdtemp, readdir, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { silentLogger } from "../../../src/base/logger.ts";
import { seededRandom } from "../../../src/base/random.ts";
import { systemClock } from "../../../src/base/system/clock.ts";
import { systemDisk } from "../../../src/base/system/disk.ts";
import type { SnapshotRequest } from "../../../src/raft/index.ts";
import { finishSwap, IncomingStore, type ReceivedState, removeSpools, StateReceiver } from "../../../src/server/snapshots/index.ts";
import {
  type Backend,
  createBatch,
  isLinkKey,
  linkKey,
  MemoryBackend,
  openStoreDirectory,
  RowSpace,
} from "../../../src/storage/backend/index.ts";
import { amount, IS_FULL, someOf } from "../../support/amounts.ts";
import { programOf } from "../../support/built.ts";
import { estimatedSourceOf, sourceOf } from "../../support/copied-rows.ts";
import { Program } from "../../support/program.ts";
import { TcpProxy } from "../../support/tcp-proxy.ts";
import { CLUSTER, memberId, snapshotMessage, startMember, type TestMember } from "./support.ts";
import { fill, wordOf } from "./swap-fixture.ts";

/** Of the steps at which a process is killed. */
const EVERY = IS_FULL ? 1 : 5;

let directory: string;
const members: TestMember[] = [];

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), "holdfast-snapshot-"));
});

afterEach(async () => {
  await Promise.all(members.splice(0).map((one) => one.transport.close()));
  await rm(directory, { recursive: true, force: true });
});

async function hashOf(backend: Backend): Promise<string> {
  const hash = createHash("sha256");
  const rows = backend.iterate({ gte: new Uint8Array(0) });
  let count = 0;
  for (let slice = await rows.next(1000); slice.length > 0; slice = await rows.next(1000)) {
    for (const [key, value] of slice) {
      if (isLinkKey(key)) continue;
      hash.update(`${key.byteLength}:`).update(key).update(`${value.byteLength}:`).update(value);
      count++;
    }
  }
  await rows.close();
  return `${count}:${hash.digest("hex")}`;
}

/** Makes the store of each state on the disk. */
function receiverIn(into: string): StateReceiver {
  const place = { disk: systemDisk(), directory: into, openBackend: (path: string) => openStoreDirectory(path) };
  return new StateReceiver({
    clusterId: CLUSTER,
    clock: systemClock(),
    logger: silentLogger,
    defer: setImmediate,
    openStore: (index, sizeBytes) => IncomingStore.open(place, index, sizeBytes),
  });
}

async function write(backend: Backend, rows: number, seed: number): Promise<void> {
  const random = seededRandom(seed);
  for (let done = 0; done < rows;) {
    const batch = createBatch();
    for (let i = 0; i < 1000 && done < rows; i++, done++) {
      const key = Buffer.alloc(17, RowSpace.revision);
      key.writeBigUInt64BE(BigInt(1000 + done), 1);
      // Hexadecimal text is compressed to about a half.
      const value = Buffer.from(randomBytes(random.below(600)).toString("hex"));
      batch.put(random.chance({ of: 1, outOf: 20 }) ? linkKey(1000 + done, done) : key, value);
    }
    await backend.write(batch);
  }
}

describe("a snapshot transfer between stores", () => {
  test.each(someOf(["segments", "memory"] as const))("%s to segments, over a connection that breaks", async (kind) => {
    const from: Backend = kind === "segments" ? await openStoreDirectory(join(directory, "a")) : new MemoryBackend();
    await write(from, 20_000, 1);
    const [a, b] = [await startMember(1), await startMember(2)];
    members.push(a, b);
    const between = await TcpProxy.to(b.url());
    const random = seededRandom(2);
    let budget = 1_000_000;
    let cuts = 4;
    between.onClientBytes = (bytes) => {
      budget -= bytes.byteLength;
      if (budget > 0 || cuts === 0) return bytes;
      budget = 200_000 + random.below(1_500_000);
      cuts--;
      return undefined;
    };
    a.transport.setPeers([{ id: b.id, urls: [between.url] }]);

    const message: SnapshotRequest = snapshotMessage(a.id, b.id, 77);
    const source = estimatedSourceOf(from, { clusterId: CLUSTER, ...message.snapshot.metadata });
    const expected = await hashOf(from);

    const receiver = receiverIn(join(directory, "in"));
    let received: ReceivedState | undefined;
    b.handlers = {
      snapshotBytesHeld: async (info) => receiver.bytesHeld(info),
      onSnapshot: async (request, chunks, info) => {
        received = await receiver.receive(info, chunks, request.snapshot.metadata);
      },
    };
    await a.transport.sendSnapshot(message, source, new AbortController().signal);
    expect(cuts).toBe(0);
    await between.close();
    expect(received === undefined ? "" : await hashOf(received.store.backend)).toBe(expected);
    await received?.discard();
    await source.close();
    expect(await readdir(join(directory, "in"))).toEqual([]);
    await from.close();
  });

  test("preparing and storing leave the event loop free", async () => {
    const from = await openStoreDirectory(join(directory, "a"));
    await write(from, amount(100_000), 5);
    let turns = 0;
    let running = true;
    const count = (): void => {
      turns++;
      if (running) setImmediate(count);
    };
    count();
    const message = snapshotMessage(memberId(1), memberId(3));
    const source = await sourceOf(from, { clusterId: CLUSTER, ...message.snapshot.metadata });
    // At least one other turn per slice, however slow the machine.
    expect(turns).toBeGreaterThan(source.info.sizeBytes / (64 * 1024));
    turns = 0;
    const received = await receiverIn(join(directory, "in")).receive(source.info, source.read(0), message.snapshot.metadata);
    running = false;
    expect(turns).toBeGreaterThan(source.info.sizeBytes / (128 * 1024));
    await received.discard();
    await source.close();
    await from.close();
  });
});

describe("BS5: a process that is killed while it replaces its store", () => {
  async function run(program: string, data: string, step: number): Promise<"finished" | "killed"> {
    const child = new Program([process.execPath, program, data, String(step)]);
    if ((await child.ended).signal === "SIGKILL") return "killed";
    await child.succeeds();
    return "finished";
  }

  test("has the old store or the new one, as its log says, after a kill at every step", async () => {
    const program = await programOf("test/modules/peer/swap-child.ts");
    const template = join(directory, "template");
    const old = await openStoreDirectory(join(template, "db"));
    await fill(old, "old");
    await old.checkpoint();
    await old.close();
    const disk = systemDisk();
    const outcomes = new Set<string>();
    /** One life, one recovery. */
    const check = async (step: number): Promise<"finished" | "killed"> => {
      const data = join(directory, `step-${step}`);
      await cp(template, data, { recursive: true });
      const end = await run(program.path, data, step);
      const wanted = await disk.exists(join(data, "wal-record"));
      await finishSwap(disk, data, { isWanted: () => wanted });
      await removeSpools(disk, data);
      const backend = await openStoreDirectory(join(data, "db"));
      expect(await wordOf(backend), `step ${step}`).toBe(wanted ? "new" : "old");
      await backend.close();
      expect(
        (await readdir(data)).filter((name) => name !== "wal-record"),
        `step ${step}`,
      ).toEqual(["db"]);
      outcomes.add(`${end} ${wanted}`);
      await rm(data, { recursive: true });
      return end;
    };
    let step = 1;
    for (;;) {
      // Two at a time: each is a process of its own.
      const ends = await Promise.all([check(step), check(step + EVERY)]);
      if (ends.includes("finished")) break;
      step += 2 * EVERY;
    }
    expect(step).toBeGreaterThan(20);
    expect([...outcomes].sort()).toEqual(["finished true", "killed false", "killed true"]);
  }, 180_000);
});
