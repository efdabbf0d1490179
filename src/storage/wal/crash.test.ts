import { describe, expect, test, vi } from "vitest";
import { amount, seeds } from "../../../test/support/amounts.ts";
import { importFaulty } from "../../../test/support/faulty-code.ts";
import { ManualClock } from "../../../test/support/manual-clock.ts";
import { DiskDeadError, ModelDisk } from "../../../test/support/model-disk.ts";
import { verifying } from "../../../test/support/verifying.ts";
import { type Life, liveWal, recoveredAppends, runSteps, type Step } from "../../../test/support/wal-crash.ts";
import { usedBytes } from "../../../test/support/wal-damage.ts";
import {
  confState,
  describeLog,
  entries,
  type LogState,
  member,
  TEST_METADATA,
  WorkloadGenerator,
} from "../../../test/support/wal-model.ts";
import type { Disk, DiskFile } from "../../base/disk.ts";
import { NO_MEMBER } from "../../base/ids.ts";
import { type Random, seededRandom } from "../../base/random.ts";
import { Wal, WalCorruptError } from "./index.ts";

// Much computing, which takes its time on a busy machine.
vi.setConfig({ testTimeout: 120_000 });

const options = { directory: "data/wal", segmentBytes: 2048 };
/** By a clock that stands still every disk is quick. */
const SYNCS = { "in the pool": options, inline: { ...options, clock: new ManualClock(), inlineSyncMs: 1 } };
type Syncs = keyof typeof SYNCS;

verifying();

function steps(seed: number, count: number, bytesMax = 200): Step[] {
  const random = seededRandom(seed);
  const generator = new WorkloadGenerator(random, bytesMax);
  const list: Step[] = [];
  for (let i = 0; i < count; i++) {
    list.push(generator.next());
    if (random.chance({ of: 1, outOf: 10 })) list.push({ purge: generator.state.snapshot.index });
  }
  return list;
}

async function crashedAt(
  event: number,
  crash: "kill" | "power-loss",
  seed: number,
  list: readonly Step[],
  how: { Log?: typeof Wal; waits?: Random; syncs?: Syncs } = {},
): Promise<{ disk: ModelDisk; life: Life }> {
  const disk = new ModelDisk({ random: seededRandom(seed) });
  disk.dieAt(event);
  const life = await liveWal(disk, SYNCS[how.syncs ?? "in the pool"], list, how.waits ?? seededRandom(seed + 1), how.Log);
  disk.crash(crash);
  return { disk, life };
}

/** The log goes on from what it recovered: appended to, closed, and read again. */
async function goesOn(disk: ModelDisk, wal: Wal, state: LogState): Promise<void> {
  const next = state.snapshot.index + state.entries.length + 1;
  const term = Math.max(1, state.hardState.term, state.entries[state.entries.length - 1]?.term ?? state.snapshot.term);
  const added = entries(next, next + 2, term);
  await new Promise<void>((resolve, reject) => {
    wal.append({ entries: added, mustSync: true }, (error) => (error === undefined ? resolve() : reject(error)));
  });
  await wal.close();
  disk.crash("power-loss");
  const { contents, wal: again } = await Wal.open({ ...options, disk });
  expect(describeLog(contents)).toBe(describeLog({ ...state, entries: [...state.entries, ...added] }));
  await again.close();
}

/** Dies in a write: after `writes` whole ones, with so many bytes of the next. */
function tearingDisk(disk: ModelDisk, at: { writes: number; bytes: number }): Disk {
  let left = at.writes;
  const tear = (file: DiskFile, position: number, bytes: Uint8Array): void => {
    if (left < 0) throw new DiskDeadError();
    left -= 1;
    file.writeNow(position, left < 0 ? bytes.subarray(0, at.bytes) : bytes);
    if (left < 0) throw new DiskDeadError();
  };
  return new Proxy<Disk>(disk, {
    get(target, name) {
      if (name !== "open") return Reflect.get(target, name).bind(target);
      return async (path: string, how?: { create?: boolean }): Promise<DiskFile> => {
        const file = await target.open(path, how);
        return {
          read: (position, length) => file.read(position, length),
          write: async (position, bytes) => tear(file, position, bytes),
          writeNow: (position, bytes) => tear(file, position, bytes),
          sync: () => file.sync(),
          syncNow: () => file.syncNow(),
          sizeBytes: () => file.sizeBytes(),
          truncate: (sizeBytes) => file.truncate(sizeBytes),
          close: () => file.close(),
        };
      };
    },
  });
}

describe("a crash at every disk event", () => {
  const list = steps(7, 70);

  test.each([
    ["kill", "in the pool"],
    ["power-loss", "in the pool"],
    ["power-loss", "inline"],
  ] as const)("K5, K6, BW2, BW4, BW5, BW7, BW11, BW12: %s loses nothing acknowledged and the log opens", async (crash, syncs) => {
    const whole = new ModelDisk();
    await liveWal(whole, SYNCS[syncs], list, seededRandom(2));
    expect(whole.events).toBeGreaterThan(200);
    let repaired = 0;
    for (let event = 1; event <= whole.events + 1; event++) {
      for (const seed of crash === "kill" ? [1] : seeds(8)) {
        const { disk, life } = await crashedAt(event, crash, seed, list, { syncs });
        const recovered = await recoveredAppends(disk, options, life, crash).catch((error: unknown) => {
          throw new Error(`event ${event}, seed ${seed}`, { cause: error });
        });
        if (recovered === undefined) continue;
        if (recovered.repaired) repaired += 1;
        await goesOn(disk, recovered.wal, life.states[recovered.appends] as LogState);
      }
    }
    // The sweep is worth something only if it produces torn tails.
    expect(repaired).toBeGreaterThan(crash === "kill" ? 10 : amount(50));
  });

  test("a crash during recovery, and again, loses nothing either", async () => {
    for (const seed of seeds(150)) {
      const random = seededRandom(seed);
      const { disk, life } = await crashedAt(20 + random.below(300), "power-loss", seed, list);
      for (let again = 0; again < 3; again++) {
        disk.dieAt(disk.events + 1 + random.below(25));
        await recoveredAppends(disk, options, life, "power-loss")
          .then((recovered) => recovered?.wal.close())
          .catch((error: unknown) => {
            if (!disk.isDead) throw new Error(`seed ${seed}`, { cause: error });
          });
        disk.crash("power-loss");
      }
      const recovered = await recoveredAppends(disk, options, life, "power-loss");
      if (recovered !== undefined) await goesOn(disk, recovered.wal, life.states[recovered.appends] as LogState);
    }
  });

  test("BW4: a torn tail is still recognized if clearing it is interrupted at any point", async () => {
    const disk = new ModelDisk();
    const wal = await Wal.create({ ...options, disk, metadata: TEST_METADATA });
    const append = (index: number): Promise<void> =>
      new Promise((resolve, reject) => {
        wal.append({ entries: entries(index, index, 1, 600), mustSync: true }, (error) =>
          error === undefined ? resolve() : reject(error),
        );
      });
    await append(1);
    const [name] = (await disk.list(options.directory)) as [string];
    const path = `${options.directory}/${name}`;
    // The record of entry 2 was on its way when the machine went down: its first half is there.
    const end = usedBytes(disk.peek(path));
    await append(2);
    await wal.close();
    const half = Math.floor((usedBytes(disk.peek(path)) + end) / 2);
    const file = await disk.open(path);
    await file.write(half, new Uint8Array(disk.peek(path).byteLength - half));
    await file.sync();
    let cut = 0;
    for (let writes = 0; writes < 3; writes++) {
      for (let bytes = 0; bytes < half - end + 8; bytes++) {
        const copy = disk.clone();
        await Wal.open({ ...options, disk: tearingDisk(copy, { writes, bytes }) }).then(
          (opened) => opened.wal.close().catch(() => undefined),
          (error: unknown) => {
            if (!(error instanceof DiskDeadError)) throw error;
            cut += 1;
          },
        );
        copy.crash("kill");
        const { contents, wal: again } = await Wal.open({ ...options, disk: copy }).catch((error: unknown) => {
          throw new Error(`${bytes} bytes of write ${writes}`, { cause: error });
        });
        expect(contents.entries.map((entry) => entry.index)).toEqual([1]);
        await again.close();
      }
    }
    expect(cut).toBeGreaterThan(half - end);
  });

  test("BW5: a created log is there after power loss, however deep its directory", async () => {
    for (let seed = 0; seed < 20; seed++) {
      const disk = new ModelDisk({ random: seededRandom(seed) });
      const wal = await Wal.create({ disk, directory: "a/b/c/wal", metadata: { memberId: member(1), clusterId: 2n as never } });
      disk.crash("power-loss");
      const opened = await Wal.open({ disk, directory: "a/b/c/wal" });
      await opened.wal.close();
      await wal.close().catch(() => undefined);
    }
  });
});

test("random workloads with restarts, kills and power losses match a plain array", async () => {
  for (const seed of seeds(200)) {
    const random = seededRandom(seed * 1000);
    const generator = new WorkloadGenerator(random, 1 + random.below(600));
    const disk = new ModelDisk({ random });
    disk.dieAt(50 + random.below(200));
    const take = (count: number): Step[] => Array.from({ length: count }, () => generator.next());
    let life = await liveWal(disk, options, take(40), random);
    for (let again = 0; again < 5; again++) {
      const crash = random.chance({ of: 1, outOf: 2 }) ? "kill" : "power-loss";
      disk.crash(crash);
      const recovered = await recoveredAppends(disk, options, life, crash).catch((error: unknown) => {
        throw new Error(`seed ${seed}, life ${again}, ${crash}`, { cause: error });
      });
      if (recovered === undefined) break;
      const state = life.states[recovered.appends] as LogState;
      generator.state = state;
      life = { started: true, states: [state], durable: 0, acknowledged: 0, error: undefined };
      if (random.chance({ of: 3, outOf: 4 })) disk.dieAt(disk.events + 1 + random.below(200));
      await runSteps(recovered.wal, life, take(30), random);
      if (!disk.isDead && random.chance({ of: 1, outOf: 2 })) await recovered.wal.close();
    }
  }
});

describe("errors of the disk", () => {
  test("BW6: disk full at every byte count; after space is freed the log opens with all that was acknowledged", async () => {
    const list = steps(11, 25, 100);
    for (let free = 0; free < 12_000; free += 97) {
      const disk = new ModelDisk({ random: seededRandom(free) });
      disk.faults.freeBytes = free;
      let life: Life | undefined;
      try {
        life = await liveWal(disk, options, list, seededRandom(free));
      } catch (error) {
        expect((error as { code?: string }).code).toBe("ENOSPC");
      }
      disk.faults.freeBytes = undefined;
      if (life === undefined) {
        // Not even created: it can be created now.
        await (await Wal.create({ ...options, disk, metadata: { memberId: member(1), clusterId: 2n as never } })).close();
        continue;
      }
      if (life.error !== undefined) expect((life.error.cause as { code?: string }).code).toBe("ENOSPC");
      disk.crash("kill");
      const recovered = await recoveredAppends(disk, options, life, "kill").catch((error: unknown) => {
        throw new Error(`free ${free}`, { cause: error });
      });
      expect(recovered).toBeDefined();
      if (recovered !== undefined) await goesOn(disk, recovered.wal, life.states[recovered.appends] as LogState);
    }
  });

  test.each(["once", "forever"] as const)(
    "BW19: an fsync error (%s) fails that append and all later ones, nothing is retried",
    async (kind) => {
      const disk = new ModelDisk();
      const wal = await Wal.create({ ...options, disk, metadata: { memberId: member(1), clusterId: 2n as never } });
      const results: string[] = [];
      const write = (index: number): Promise<void> =>
        new Promise((resolve) => {
          wal.append({ entries: entries(index, index, 1), mustSync: true }, (error) => {
            results.push(error === undefined ? `${index} ok` : `${index} ${error.name}`);
            resolve();
          });
        });
      await write(1);
      disk.faults.syncError = kind;
      disk.faults.only = (path) => path.endsWith(".wal");
      await Promise.all([write(2), write(3)]);
      const events = disk.events;
      await write(4);
      expect(results).toEqual(["1 ok", "2 WalFailedError", "3 WalFailedError", "4 WalFailedError"]);
      expect(disk.events).toBe(events);
      disk.faults.syncError = undefined;
      await wal.close();
      expect(disk.events - events).toBeLessThan(4);
      disk.crash("power-loss");
      const { contents, wal: again } = await Wal.open({ ...options, disk });
      expect(contents.entries.map((entry) => entry.index)).toEqual([1]);
      await again.close();
    },
  );

  test.each([
    ["a sync that failed", "BW19"],
    ["a sync that never returned", "BW2"],
  ])("%s (%s): what it left in the page cache is on disk before open returns it", async (how) => {
    for (const seed of seeds(50)) {
      let die = false;
      const disk = new ModelDisk({
        random: seededRandom(seed),
        onEvent: (event) => {
          if (die && event.kind === "sync") throw new DiskDeadError();
        },
      });
      const wal = await Wal.create({ ...options, disk, metadata: { memberId: member(1), clusterId: 2n as never } });
      disk.faults.only = (path) => path.endsWith(".wal");
      if (how === "a sync that failed") disk.faults.syncError = "once";
      else die = true;
      await new Promise<void>((resolve) => wal.append({ entries: entries(1, 3, 1), mustSync: true }, () => resolve()));
      die = false;
      disk.crash("kill");
      const first = await Wal.open({ ...options, disk });
      // They are in the page cache, so open hands them out, and the member may acknowledge them
      // from now on.
      expect(first.contents.entries).toHaveLength(3);
      disk.crash("power-loss");
      const second = await Wal.open({ ...options, disk });
      expect(second.contents.entries).toHaveLength(3);
      await second.wal.close();
    }
  });

  test("BW6: an error while the next segment is prepared or filled only costs time", async () => {
    const disk = new ModelDisk();
    let fail = true;
    const failing = new ModelDisk({
      onEvent: (event) => {
        if (fail && event.path.endsWith(".tmp") && event.kind === "sync") throw new Error("EIO");
      },
    });
    expect(disk.events).toBe(0);
    fail = false;
    const wal = await Wal.create({ ...options, disk: failing, metadata: { memberId: member(1), clusterId: 2n as never } });
    fail = true;
    for (let i = 1; i <= 5; i++) {
      await new Promise<void>((resolve, reject) => {
        wal.append({ entries: entries(i, i, 1, 100), mustSync: true }, (error) => (error === undefined ? resolve() : reject(error)));
      });
    }
    fail = false;
    for (let i = 6; i <= 30; i++) {
      await new Promise<void>((resolve, reject) => {
        wal.append({ entries: entries(i, i, 1, 200), mustSync: true }, (error) => (error === undefined ? resolve() : reject(error)));
      });
    }
    await wal.close();
    const { contents, wal: again } = await Wal.open({ ...options, disk: failing });
    expect(contents.entries).toHaveLength(30);
    await again.close();
  });

  test("BW22: a disk that stores less than it says is found out, or nothing is lost", async () => {
    const outcomes = { refused: 0, whole: 0 };
    // A write repeats its first block, which repairs most of the short ones before it.
    for (let seed = 1; seed <= 200; seed++) {
      const disk = new ModelDisk({ random: seededRandom(seed) });
      const list = steps(seed, 30).filter((step) => !("purge" in step));
      disk.faults.shortWrites = { of: 1, outOf: 40 };
      disk.faults.only = (path) => path.endsWith(".wal");
      const life = await liveWal(disk, options, list, seededRandom(seed));
      disk.faults.shortWrites = undefined;
      try {
        const recovered = await recoveredAppends(disk, options, life, "kill");
        expect(recovered?.appends).toBeGreaterThanOrEqual(life.durable);
        outcomes.whole += 1;
        await recovered?.wal.close();
      } catch (error) {
        if (!(error instanceof WalCorruptError)) throw error;
        outcomes.refused += 1;
      }
    }
    expect(outcomes.refused).toBeGreaterThan(5);
    expect(outcomes.whole).toBeGreaterThan(5);
  });
});

describe("planted faults: the sweep finds each of them", () => {
  const list: Step[] = [
    { hardState: { term: 1, vote: member(1), commit: 0 }, entries: [], mustSync: true },
    { entries: entries(1, 8, 1, 100), mustSync: true },
    { hardState: { term: 2, vote: NO_MEMBER, commit: 4 }, entries: [], mustSync: true },
    { hardState: { term: 2, vote: member(2), commit: 4 }, entries: [], mustSync: true },
    { entries: entries(9, 16, 2, 100), mustSync: true },
    { entries: entries(17, 24, 2, 100), mustSync: true },
    { snapshot: { index: 4, term: 1, confState: confState(1, 2, 3) }, entries: [], mustSync: true },
    { entries: entries(25, 32, 2, 100), mustSync: true },
  ];

  // Every append by itself: in a group with an honest one a faulty one is synced after all.
  const always: Random = { below: () => 0, chance: () => true, bits64: () => 0n };

  /** How many there are; looking for a fault ends with the first. */
  async function violations(Log = Wal): Promise<number> {
    let found = 0;
    for (let event = 10; event <= 90; event++) {
      for (const seed of Log === Wal ? seeds(4) : [1, 2, 3, 4]) {
        if (found > 0 && Log !== Wal) return found;
        const { disk, life } = await crashedAt(event, "power-loss", seed, list, { Log, waits: always });
        const recovered = await recoveredAppends(disk, options, life, "power-loss").catch(() => "violation" as const);
        if (recovered === "violation") found += 1;
        else await recovered?.wal.close();
      }
    }
    return found;
  }

  test.each(["wal-skip-entry-sync", "wal-skip-vote-sync", "wal-drop-directory-sync"])("%s", async (fault) => {
    const faulty = await importFaulty<typeof import("./index.ts")>([fault], "src/storage/wal/index.ts");
    expect(await violations(faulty.Wal)).toBeGreaterThan(0);
  });

  test("the sweep passes without a planted fault", async () => {
    expect(await violations()).toBe(0);
  });
});
