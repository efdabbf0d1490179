/** Many small objects make a snapshot due, because a restore pays a request for each. */
import { expect, it } from "vitest";
import { objectAt } from "../../../src/add-ons/continuous-backup/format/names.ts";
import { DEFAULT_LIMITS, type UploadContext } from "../../../src/add-ons/continuous-backup/upload/context.ts";
import { Journal } from "../../../src/add-ons/continuous-backup/upload/journal.ts";
import { TimelineWriter } from "../../../src/add-ons/continuous-backup/upload/timeline-writer.ts";

const pointAt = (sequence: number) => ({ sequence, index: sequence, revision: sequence, timeMs: 500 * sequence, id: "", parent: "" });

it.each([
  { storeBytes: 1e5, objects: 1000, isDue: false },
  { storeBytes: 1e5, objects: 1001, isDue: true },
  { storeBytes: 1e8, objects: 10_000, isDue: false },
  { storeBytes: 1e8, objects: 15_000, isDue: true },
  { storeBytes: 1e9, objects: 43_000, isDue: false },
])("with $storeBytes bytes and $objects objects after the snapshot, the next is due: $isDue", ({ storeBytes, objects, isDue }) => {
  const member = { clusterId: 1n, deps: { random: { below: () => 0 } }, state: { sizeInUse: storeBytes, membership: { list: () => [] } } };
  const context = { member, limits: DEFAULT_LIMITS, config: { recipients: [], snapshotIntervalMs: 6 * 3_600_000 } };
  const writer = new TimelineWriter(context as unknown as UploadContext, new Journal(0, 0));
  const [snapshot, object] = [objectAt("t", pointAt(70), "snapshot"), objectAt("t", pointAt(70 + objects), "changes")];
  writer.moveTo({ object, snapshot, isOwn: true, changedBytes: 100 * objects, header: undefined });
  expect(writer.isSnapshotDue).toBe(isDue);
});
