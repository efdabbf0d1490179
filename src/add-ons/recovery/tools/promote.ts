/** `backup promote`: an operator chooses the current store, and with it the current timeline. */
import { systemClock } from "../../../base/system/clock.ts";
import { ArchiveError } from "../../continuous-backup/errors.ts";
import { absorbs, hadSnapshot, readSummaries, replaces, type Summary } from "../../continuous-backup/format/lineage.ts";
import { originPath } from "../../continuous-backup/format/names.ts";
import { encodeObject, type Origin } from "../../continuous-backup/format/object.ts";
import type { Archive } from "../../continuous-backup/restore/archive.ts";
import { chooseTimeline } from "../../continuous-backup/restore/plan.ts";
import { noBackupAt } from "../../continuous-backup/tools/open-archive.ts";
import { updateEarlierOwner } from "../owner/earlier-owner.ts";
import { storeOfTimeline } from "../owner/owner-step.ts";
import { isSameCluster } from "../protocol/generation.ts";
import { type ClusterRecord, hasFailover, succession } from "../protocol/record.ts";
import { changeRecord, type OpenRecord, type RecordOptions, untilHeartbeatStops, withRecord } from "./open-record.ts";

/** A store that waits has no timeline yet, so it prints its name. */
export type Choice = { readonly timeline: string } | { readonly store: string };

/** Deletes nothing, and makes no timeline expire. Can be repeated after an interruption. */
export function promote(choice: Choice, options: RecordOptions): Promise<void> {
  if ("store" in choice && !/^[0-9a-f]{8}-[0-9a-f]{8}$/.test(choice.store))
    throw new ArchiveError(`--store takes the name that a waiting member prints, not ${JSON.stringify(choice.store)}`);
  return withRecord(options, async (opened) => {
    const { archive } = opened;
    const timelines = await readSummaries(archive.bucket, archive.signal);
    if ("store" in choice) {
      await nameStore(opened, choice.store);
      const own = timelines.findLast((one) => storeOfTimeline(one) === choice.store && hadSnapshot(one));
      return own && makeCurrent(archive, own, timelines);
    }
    if (timelines.length === 0) throw noBackupAt(archive.url);
    const chosen = chooseTimeline(timelines, {}, choice.timeline);
    if (!hadSnapshot(chosen)) throw new ArchiveError(`timeline ${chosen.name} has no complete snapshot yet: wait for its upload`);
    if (chosen.newest.revision <= 1 && timelines.some(({ newest }) => newest.revision > 1))
      throw new ArchiveError(`timeline ${chosen.name} is empty, so no restore would choose it: write a key first`);
    await nameStore(opened, storeOfTimeline(chosen));
    await makeCurrent(archive, chosen, timelines);
  });
}

async function nameStore(opened: OpenRecord, name: string): Promise<void> {
  const { archive, backupBucket } = opened;
  const written = await changeRecord(opened, async (view): Promise<ClusterRecord | undefined> => {
    const { record } = view;
    if (record !== undefined && isSameCluster(record.generation.cluster, name)) return undefined;
    // With failover, two stores never serve concurrently.
    if (record !== undefined && hasFailover(record)) await untilHeartbeatStops(opened, view);
    const { service, secrets = [], revision = 0, size = 1 } = record ?? {};
    const unknown = { term: 0, index: 0, peerUrls: [], leaseMs: 0, failover: false, ephemeral: false };
    return { ...succession(view, name, []), ...unknown, service, secrets, revision, size, timeMs: systemClock().wallMs() };
  });
  const problem = written && (await updateEarlierOwner({ bucket: backupBucket, clock: systemClock(), signal: archive.signal }, written));
  if (problem !== undefined) archive.onWarning(`a replaced store that runs 0.10.0 may keep serving: ${problem}`);
}

async function makeCurrent(archive: Archive, chosen: Summary, timelines: readonly Summary[]): Promise<void> {
  const others = timelines.filter((one) => one !== chosen);
  if (others.length === 0) return;
  await putOrigin(archive, chosen, {
    ...chosen.origin,
    ancestors: others.filter((one) => absorbs(chosen, one)).map((one) => one.name),
    replaces: Object.fromEntries(others.map((one) => [one.name, one.newest.sequence])),
    isGuest: undefined,
    isPromoted: true,
  });
  for (const other of others.filter((one) => replaces(one, chosen))) {
    const { [chosen.name]: _, ...rest } = other.origin?.replaces ?? {};
    await putOrigin(archive, other, { ancestors: [], ...other.origin, replaces: rest });
  }
}

function putOrigin({ bucket, coding, signal }: Archive, { name }: Summary, origin: Origin): Promise<void> {
  const path = originPath(name);
  return bucket.put(path, encodeObject({ path, origin }, [], { codec: coding.codec }), signal);
}
