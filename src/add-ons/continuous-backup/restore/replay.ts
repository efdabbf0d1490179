/**
 * Reads the state at a target: a snapshot, and the changes up to the target.
 *
 * Invariant: the result is a state that the cluster had. Every object is read to its end and passes
 * its checksum, each is the child of the one before, and the revisions have no hole. After a
 * damaged object, everything that was read is discarded.
 */

import { copyBytes, type KeyString, keyStringOf } from "../../../base/bytes/bytes.ts";
import { hashOfText, LargeMap } from "../../../base/collections/large-map.ts";
import type { Revision } from "../../../base/ids.ts";
import { mainOf } from "../../../mvcc/rows/revision.ts";
import { RowSpace } from "../../../storage/backend/index.ts";
import { ArchiveError, DamagedObjectError } from "../errors.ts";
import type { Summary } from "../format/lineage.ts";
import { type ArchiveObject, parsePath } from "../format/names.ts";
import { decodeObject } from "../format/object.ts";
import { isRevision, type Mark, RecordKind, RecordReader } from "../format/records.ts";
import type { Archive } from "./archive.ts";
import { onlyBranch, rejectDifferingBranches } from "./branches.ts";
import { downloads } from "./downloads.ts";
import { explainUnrestorable } from "./explain.ts";
import { isPast, placeTime, planRestore, pointText, rangeWith, type Target } from "./plan.ts";
import { timeDoubt } from "./time-doubt.ts";
import { type Range, readTimeline, type Timeline } from "./timeline.ts";

/** Receives the revisions of a restore, which do not fit in memory. */
export interface RevisionSink {
  /** Discards all that it has received. */
  reset(): Promise<void> | void;
  /** Records up to the target. Those for which {@link isRevision} holds come in their order. */
  add(block: Uint8Array): Promise<void> | void;
}

export interface Replayed {
  readonly mark: Mark;
  /** All rows except revisions. */
  readonly rows: LargeMap<KeyString, Uint8Array>;
  /** True if the target is a time, and changes from before it may be missing. */
  readonly mayBeEarlier: boolean;
}

/** As {@link replay}. If it can, it lists only the objects after the snapshot that it needs. */
export async function replayFrom(archive: Archive, { name, snapshots }: Summary, target: Target, sink: RevisionSink): Promise<Replayed> {
  const read = async (from?: number): Promise<Timeline> => {
    const timeline = await readTimeline(archive, name, from);
    if (timeline === undefined) throw new ArchiveError(`timeline ${name} was deleted during the restore`);
    return target.branch === undefined ? timeline : onlyBranch(timeline, target.branch);
  };
  const snapshot = (target.timeMs ?? target.branch) === undefined ? snapshots.findLast((one) => !isPast(target, one)) : undefined;
  const timeline = await read(snapshot?.sequence);
  return replay(archive, timeline, placeTime(timeline, target), sink, read);
}

/**
 * Uses an older snapshot or another branch if an object is damaged. `readAll` lists the whole
 * timeline again, for the case that `listed` is not enough.
 * @throws ArchiveError that names the damage and the last good point; BucketError
 */
export async function replay(
  archive: Archive,
  listed: Timeline,
  target: Target,
  sink: RevisionSink,
  readAll?: () => Promise<Timeline>,
): Promise<Replayed> {
  const damage: DamagedObjectError[] = [];
  for (let timeline = listed; ;) {
    const plan = planRestore(timeline, target);
    if (plan === undefined) {
      if (readAll === undefined || timeline !== listed)
        throw new ArchiveError(await explainUnrestorable(archive, timeline, target, damage));
      timeline = await readAll();
      for (const { path } of damage) timeline.exclude(parsePath(path) as ArchiveObject);
      continue;
    }
    await rejectDifferingBranches(archive, timeline, (rangeWith(timeline, target) as Range).to, target);
    await sink.reset();
    try {
      const replayed = await replayPlan(archive, plan, target, sink);
      const doubt = replayed.mayBeEarlier ? undefined : timeDoubt(timeline, target, plan.at(-1) as ArchiveObject);
      if (doubt !== undefined) {
        archive.onWarning(doubt);
        replayed.mayBeEarlier = true;
      }
      for (const { message } of damage) archive.onWarning(`${message}; the restore did not need it`);
      return replayed;
    } catch (error) {
      if (!(error instanceof DamagedObjectError)) throw error;
      damage.push(error);
      timeline.exclude(plan.find(({ path }) => path === error.path) as ArchiveObject);
    }
  }
}

async function replayPlan(archive: Archive, plan: readonly ArchiveObject[], target: Target, sink: RevisionSink): Promise<ReplayState> {
  const state = new ReplayState(plan[0] as ArchiveObject, target);
  for await (const [object, chunks] of downloads(archive, plan)) {
    const { bridge, deadlines } = await decodeObject(object.path, chunks, {
      ...archive.coding,
      onBlock: (block) => sink.add(state.apply(object, block)),
    });
    state.finish(object);
    if (deadlines !== true) state.dropDeadlines();
    if (bridge !== true || !state.isAtTarget || state.mark.revision === object.revision) continue;
    state.mayBeEarlier = target.timeMs !== undefined;
    archive.onWarning(
      `the changes before ${pointText(object)} were archived late, after a restart or an outage: they all count as made at that time, ` +
        "and a restore within them has exact keys, but the users, roles and leases from before them",
    );
  }
  return state;
}

export class ReplayState implements Replayed {
  readonly rows: LargeMap<KeyString, Uint8Array> = new LargeMap<KeyString, Uint8Array>(hashOfText);
  mark: Mark;
  isAtTarget = false;
  mayBeEarlier = false;
  readonly #target: Target;
  /** The revision of the last record that was read, which may be past the target. */
  #revision: Revision;
  #mayHaveDeadlines = false;

  constructor(start: Mark, target: Target) {
    this.mark = start;
    this.#revision = start.revision;
    this.#target = target;
  }

  /** Returns the part of the block up to the target. @throws DamagedObjectError */
  apply({ path, kind }: ArchiveObject, block: Uint8Array): Uint8Array {
    const record = new RecordReader(block);
    let end = 0;
    while (record.next()) {
      if (record.kind === RecordKind.mark) this.#onMark(path, record.mark);
      else if (isRevision(record)) {
        const main = mainOf(record.key);
        const fits = kind === "snapshot" ? main <= this.#revision : main === this.#revision;
        if (!fits) throw new DamagedObjectError(path, `has a row of revision ${main} at revision ${this.#revision}`);
      } else if (!this.isAtTarget) this.#onRow(path, record);
      if (!this.isAtTarget) end = record.end;
    }
    return block.subarray(0, end);
  }

  /** @throws DamagedObjectError */
  finish({ path, revision }: ArchiveObject): void {
    if (this.#revision !== revision) throw new DamagedObjectError(path, `ends at revision ${this.#revision}`);
  }

  /** Objects without `deadlines` omit the keep-alives that moved a deadline, which is then too early. */
  dropDeadlines(): void {
    if (!this.#mayHaveDeadlines) return;
    this.#mayHaveDeadlines = false;
    for (const name of this.rows.allKeys()) if (name.charCodeAt(0) === RowSpace.deadline) this.rows.delete(name);
  }

  #onMark(path: string, mark: Mark): void {
    if (mark.revision !== this.#revision && mark.revision !== this.#revision + 1) {
      throw new DamagedObjectError(path, `goes from revision ${this.#revision} to ${mark.revision}`);
    }
    this.#revision = mark.revision;
    this.isAtTarget ||= isPast(this.#target, mark);
    if (!this.isAtTarget) this.mark = mark;
  }

  #onRow(path: string, { kind, key, value }: RecordReader): void {
    const name = keyStringOf(key);
    this.#mayHaveDeadlines ||= key[0] === RowSpace.deadline;
    if (kind === RecordKind.reset) this.rows.clear();
    else if (kind === RecordKind.delete) this.rows.delete(name);
    else if (kind !== RecordKind.put && kind !== RecordKind.putIfAbsent) throw new DamagedObjectError(path, `has a record of kind ${kind}`);
    else if (kind === RecordKind.put || !this.rows.has(name)) this.rows.set(name, copyBytes(value));
  }
}
