/** Reads every object of a timeline, and finds those that are damaged or missing. */

import { EtcdRows } from "../../../mvcc/index.ts";
import { DamagedObjectError } from "../errors.ts";
import { listSnapshots } from "../format/listing.ts";
import { type ArchiveObject, parsePath } from "../format/names.ts";
import { decodeObject, type Header } from "../format/object.ts";
import { isRevision, RecordReader } from "../format/records.ts";
import type { Archive } from "./archive.ts";
import { downloads } from "./downloads.ts";
import { explainUnrestorable } from "./explain.ts";
import { planRestore } from "./plan.ts";
import { ReplayState } from "./replay.ts";
import type { Timeline } from "./timeline.ts";

export interface Verified {
  readonly problems: readonly string[];
  /** The number of objects of which only the checksum was verified, because there was no key. */
  readonly undecrypted: number;
}

/** Excludes the damaged objects from `timeline`, so that its ranges are the verified ones. */
export async function verifyTimeline(archive: Archive, timeline: Timeline): Promise<Verified> {
  /** By path. */
  const found = new Map<string, string>();
  const paths = new Set(timeline.objects.map(({ path }) => path));
  const damaged: ArchiveObject[] = [];
  let undecrypted = 0;
  for await (const [object, chunks] of downloads(archive, timeline.objects)) {
    try {
      const header = await verifyObject(archive, timeline, object, chunks);
      if (header.encrypted === true && archive.coding.cipher === undefined) undecrypted += 1;
      for (const path of [header.previous, header.snapshot]) {
        if (path !== undefined && !paths.has(path)) found.set(path, `${path} is missing`);
      }
    } catch (error) {
      if (!(error instanceof DamagedObjectError)) throw error;
      found.set(error.path, error.message);
      damaged.push(object);
    }
  }
  for (const object of damaged) timeline.exclude(object);
  // The retention may have deleted objects since they were listed.
  const { prunedUpTo } = await listSnapshots(archive.bucket, timeline.name, archive.signal);
  const problems = [...found].flatMap(([path, problem]) => (isPruned(prunedUpTo, path) ? [] : problem));
  if (problems.length === 0 && prunedUpTo === timeline.prunedUpTo && planRestore(timeline, {}) === undefined) {
    problems.push(await explainUnrestorable(archive, timeline, {}, []));
  }
  return { problems, undecrypted };
}

function isPruned(prunedUpTo: number, path: string): boolean {
  const object = parsePath(path);
  return object !== undefined && object.sequence < prunedUpTo + (object.kind === "snapshot" ? 0 : 1);
}

async function verifyObject(
  { coding }: Archive,
  timeline: Timeline,
  object: ArchiveObject,
  chunks: AsyncIterable<Uint8Array>,
): Promise<Header> {
  const start = object.kind === "changes" ? timeline.point(object.parent) : object;
  if (start === undefined) return decodeObject(object.path, chunks);
  const state = new ReplayState(start, {});
  const rows = new EtcdRows();
  const onBlock = (block: Uint8Array): void => {
    const record = new RecordReader(state.apply(object, block));
    while (record.next()) if (isRevision(record)) rows.check(record.key, record.value);
  };
  const header = await decodeObject(object.path, chunks, { ...coding, onBlock, mayLackKey: true });
  if (header.encrypted !== true || coding.cipher !== undefined) state.finish(object);
  return header;
}
