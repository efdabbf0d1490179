/**
 * The members back up continuously during the whole run, with all of its faults. At the end the
 * archive must reach the newest revision (B1), be complete (B2), and yield only states that the
 * cluster had (B3). An idle cluster must upload nothing (B4). Only a plan that asks has a backup.
 */

import { TimedBucket } from "../../../src/add-ons/continuous-backup/bucket/timed-bucket.ts";
import { listTimelines } from "../../../src/add-ons/continuous-backup/format/listing.ts";
import type { ArchiveObject } from "../../../src/add-ons/continuous-backup/format/names.ts";
import type { Archive } from "../../../src/add-ons/continuous-backup/restore/archive.ts";
import { planRestore } from "../../../src/add-ons/continuous-backup/restore/plan.ts";
import { replay } from "../../../src/add-ons/continuous-backup/restore/replay.ts";
import { revisionsIn } from "../../../src/add-ons/continuous-backup/restore/spool.ts";
import { readTimeline, type Timeline } from "../../../src/add-ons/continuous-backup/restore/timeline.ts";
import { verifyTimeline } from "../../../src/add-ons/continuous-backup/restore/verify.ts";
import { Uploader } from "../../../src/add-ons/continuous-backup/upload/uploader.ts";
import { bytesOfKey, equalBytes, hexText, keyStringOf } from "../../../src/base/bytes/bytes.ts";
import { decodeLeaseRow } from "../../../src/lease/index.ts";
import { compactionMarks } from "../../../src/mvcc/index.ts";
import { isTombstoneKey, mainOf } from "../../../src/mvcc/rows/revision.ts";
import { keyIn } from "../../../src/mvcc/rows/row.ts";
import type { AddOns } from "../../../src/server/index.ts";
import type { State } from "../../../src/server/state/state.ts";
import { type BackendRow, isLinkKey, RowSpace } from "../../../src/storage/backend/index.ts";
import { inThreadCodec } from "../../../src/storage/backend/segments/codec.ts";
import { Dice, seedFor } from "./dice.ts";
import { FaultyBucket } from "./faulty-bucket.ts";
import type { Life, Machine } from "./machine.ts";
import type { World } from "./world.ts";

const ADDRESS = { kind: "file", url: "file:///sim", directory: "/sim" } as const;
const CODING = { codec: inThreadCodec };
const CATCH_UP_MS = 180_000;
const POINTS_PER_RANGE = 6;

export class BackupTrial {
  readonly #world: World;
  readonly #dice: Dice;
  readonly #bucket: FaultyBucket;
  readonly #settings;
  /** What the cluster had: the rows of each revision, and the leases after each entry. */
  readonly #rows = new Map<number, BackendRow[]>();
  readonly #leases = new Map<number, string>([[0, ""]]);

  constructor(world: World, kind: "healthy" | "faulty") {
    const dice = new Dice(seedFor(world.plan.seed, 83));
    const isFaulty = kind === "faulty";
    this.#world = world;
    this.#dice = dice;
    this.#bucket = new FaultyBucket(world, dice, isFaulty ? dice.pick([2, 10, 30]) : 0, () => world.calm);
    this.#settings = {
      config: {
        address: ADDRESS,
        recipients: [],
        restore: "off" as const,
        flushTimeoutMs: 25_000,
        intervalMs: 500,
        retentionMs: isFaulty ? dice.pick([0, 3000, 20_000]) : 0,
        snapshotIntervalMs: dice.pick([2000, 10_000, 1e9]),
      },
      limits: {
        journalBytes: isFaulty ? dice.pick([1, 2 ** 18, 2 ** 26]) : 2 ** 26,
        objectBytes: dice.pick([1, 2 ** 24]),
        changedBytesMin: dice.pick([5000, 2 ** 28]),
        recheckMs: dice.pick([1000, 60_000]),
        objectsMin: dice.pick([20, 1000]),
      },
    };
  }

  /** Members that play etcd have no backup, so a follower must upload while one of them leads. */
  creator(machine: Machine): AddOns["createBackup"] {
    if (this.#world.plan.etcd?.includes(machine.index) === true) return undefined;
    return (member) => {
      const bucket = new TimedBucket(this.#bucket.view({ machine, life: machine.life as Life }), ADDRESS.url, member.deps.clock);
      return new Uploader({ ...this.#settings, member, bucket, coding: CODING });
    };
  }

  applied({ appliedIndex, store, lessor, writer }: State): void {
    if (this.#leases.has(appliedIndex)) return;
    this.#leases.set(appliedIndex, lessor.ids().map(String).sort().join());
    if (this.#rows.has(store.revision)) return;
    const rows = [...writer.batch.operations].flatMap((row) => (row.type === "put" ? [[row.key, row.value] as const] : []));
    this.#rows.set(
      store.revision,
      rows.filter(([key]) => key[0] === RowSpace.revision && !isLinkKey(key) && mainOf(key) === store.revision),
    );
  }

  /** The cluster is healthy, and its clients have stopped. */
  async check(): Promise<void> {
    const world = this.#world;
    const statuses = () => world.active.flatMap(({ server, isOutsider }) => (isOutsider ? [] : (server?.backupStatus ?? [])));
    const { voters } = world.oracle.conf;
    if (!world.active.some(({ server }) => server?.backupStatus !== undefined && voters.includes(server.memberId))) return;
    const revision = world.log.at(-1)?.revision ?? 1;
    const isCurrent = (): boolean =>
      statuses().some(({ archivedRevision }) => archivedRevision >= revision) && statuses().every(({ lagMs }) => lagMs < 1000);
    if (!(await world.until(isCurrent, CATCH_UP_MS, 500))) {
      world.violate("B1", `the backup does not reach revision ${revision}: ${JSON.stringify(statuses())}`);
      return;
    }
    await this.#checkIdle();
    const archive = this.#archive(() => undefined);
    let newest = 0;
    for (const name of await listTimelines(archive.bucket, archive.signal)) {
      const timeline = await readTimeline(archive, name);
      if (timeline === undefined) continue;
      const ranges = timeline.ranges();
      world.count("backup timeline");
      for (const _ of ranges.slice(1)) world.count("backup gap");
      if (timeline.prunedUpTo >= 0) world.count("backup pruned");
      // A crash may have left the last snapshot of an earlier timeline unfinished.
      const problems = (await verifyTimeline(archive, timeline)).problems.filter((problem) => !problem.includes("has not finished"));
      if (problems.length > 0) world.violate("B2", problems.join("; "));
      for (const { from, to } of ranges) {
        const points = Array.from({ length: POINTS_PER_RANGE }, () => this.#dice.between(from.revision, to.revision));
        for (const point of [from.revision, ...points, to.revision])
          if (await this.#checkPoint(timeline, point)) newest = Math.max(newest, point);
      }
    }
    if (newest < revision) world.violate("B1", `the backup can be restored up to revision ${newest}, not ${revision}`);
  }

  async #checkIdle(): Promise<void> {
    const world = this.#world;
    const entries = world.log.length;
    // Late requests, a snapshot's retry and a follower's takeover come within this time.
    await world.sleep(70_000);
    const { writes } = this.#bucket;
    await world.sleep(70_000);
    if (world.log.length === entries && this.#bucket.writes > writes) world.violate("B4", "an idle cluster has written to the bucket");
  }

  /** False for a point of a second cluster, whose history is not recorded. */
  async #checkPoint(timeline: Timeline, revision: number): Promise<boolean> {
    const world = this.#world;
    const last = planRestore(timeline, { revision })?.at(-1) as ArchiveObject;
    if (this.#bucket.objects.get(last.path)?.byOutsider === true) return false;
    const restored = new Map<string, Uint8Array>();
    let isExact = true;
    const archive = this.#archive(() => {
      isExact = false;
    });
    const add = (block: Uint8Array): void => {
      for (const [key, value] of revisionsIn(block)) restored.set(hexText(key), value);
    };
    const { mark, rows } = await replay(archive, timeline, { revision }, { reset: () => restored.clear(), add });
    world.count(isExact ? "backup restore" : "backup restore within a bridge");
    const wrong = (what: string): void => world.violate("B3", `revision ${revision} of ${timeline.name}, from ${last.path}: ${what}`);
    if (mark.revision !== revision) wrong(`it is revision ${mark.revision}`);
    const compacted = compactionMarks.decode(rows.get(keyStringOf(compactionMarks.askedKey)));
    const problem = this.#compareRows(restored, revision, compacted);
    if (problem !== undefined) wrong(problem);
    if (!isExact) return true;
    const leaseKeys = rows.allKeys().filter((key) => key.charCodeAt(0) === RowSpace.lease);
    const leases = leaseKeys
      .map((key) => String(decodeLeaseRow(bytesOfKey(key), rows.get(key) as Uint8Array).id))
      .sort()
      .join();
    const entry = mark.index === 0 ? { revision: 1, compacted: -1 } : world.log[mark.index - 1];
    if (entry?.revision !== revision || entry.compacted !== compacted)
      wrong(`entry ${mark.index} had revision ${entry?.revision}, compacted ${entry?.compacted}`);
    if (leases !== this.#leases.get(mark.index)) wrong(`it has the leases [${leases}], not [${this.#leases.get(mark.index)}]`);
    return true;
  }

  /** Every restored row is the cluster's, and none is missing that a read could see. */
  #compareRows(restored: ReadonlyMap<string, Uint8Array>, revision: number, compacted: number): string | undefined {
    const needed = new Map<string, Uint8Array>();
    let known = 0;
    for (let main = 2; main <= revision; main++) {
      for (const [key, value] of this.#rows.get(main) ?? []) {
        const found = restored.get(hexText(key));
        if (found !== undefined && !equalBytes(found, value)) return `a row of revision ${main} differs`;
        if (found !== undefined) known += 1;
        const slot = main > compacted ? `row ${hexText(key)}` : `key ${keyIn(value)}`;
        if (main <= compacted && isTombstoneKey(key)) needed.delete(slot);
        else needed.set(slot, key);
      }
    }
    const missing = [...needed.values()].find((key) => !restored.has(hexText(key)));
    if (missing !== undefined) return `a row of revision ${mainOf(missing)} is missing`;
    return known === restored.size ? undefined : `it has ${restored.size - known} rows that the cluster never had`;
  }

  #archive(onWarning: () => void): Archive {
    return {
      url: ADDRESS.url,
      bucket: this.#bucket.view(),
      coding: CODING,
      signal: new AbortController().signal,
      onProgress: () => undefined,
      onWarning,
    };
  }
}
