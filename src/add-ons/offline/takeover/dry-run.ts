/**
 * Checks whether an etcd data directory can be taken over, and what that costs. etcd may be
 * running.
 */
import type { MemberRecord } from "../../../api/member-change.ts";
import type { Clock } from "../../../base/clock.ts";
import type { Disk } from "../../../base/disk.ts";
import type { ClusterId, MemberId, Revision } from "../../../base/ids.ts";
import { silentLogger } from "../../../base/logger.ts";
import { SMALL_BUCKET_BYTES_MAX } from "../../../server/snapshots/database-contents.ts";
import { METADATA_BUCKETS } from "../../../server/snapshots/etcd-metadata.ts";
import { BoltBusyError, type BoltSource, LiveBoltFile } from "../../../storage/etcd-compat/bolt/index.ts";
import { findEtcdFiles } from "../../../storage/etcd-compat/files/index.ts";
import { hasEmptyDatabase } from "./empty-database.ts";
import { rejectIncomplete } from "./etcd-member.ts";
import { type TakeoverPaths, takeoverPaths } from "./paths.ts";
import { TakeoverRefusedError } from "./rejection.ts";
import { type SpaceNeed, survey, withEtcdMember } from "./survey.ts";

export interface DryRunOptions {
  readonly dataDirectory: string;
  readonly walDirectory: string;
  /** Only read. */
  readonly disk: Disk;
  readonly clock: Clock;
  readonly defer: (fn: () => void) => void;
}

export interface DryRun {
  readonly memberId: MemberId;
  readonly clusterId: ClusterId;
  readonly members: readonly MemberRecord[];
  /** Empty if the cluster has not decided it yet. */
  readonly clusterVersion: string;
  readonly revision: Revision;
  /** The stored changes of keys, and their size. */
  readonly rows: number;
  readonly rowBytes: number;
  readonly space: readonly SpaceNeed[];
  /** From the start of the process until it serves. */
  readonly estimatedMs: number;
}

/** A running etcd purges files and appends to its log meanwhile. Real damage shows every time. */
const ATTEMPTS = 3;
/** Measured: writing, verifying and opening the store take this many times as long as the check. */
const CHECKS_PER_TAKEOVER = 10;
const START_MS = 1000;

/**
 * Undefined if etcd has left only an empty database.
 * @throws TakeoverRefusedError as the takeover would; the disk's error
 */
export async function dryRun(options: DryRunOptions): Promise<DryRun | undefined> {
  const paths = takeoverPaths(options.dataDirectory, options.walDirectory);
  // Without permission this throws, whereas a file that cannot be opened counts as absent below.
  const isOurs = await options.disk.exists(`${paths.snap}/db/CURRENT`).catch((error: NodeJS.ErrnoException) => {
    if (error.code === "ENOTDIR") return false;
    throw error;
  });
  if (isOurs) throw new TakeoverRefusedError("it is a data directory of holdfast already");
  const found = await findEtcdFiles(options.disk, paths);
  if (!found.database && !found.log) {
    throw new TakeoverRefusedError("it holds no data of etcd that this user can read. Pass etcd's --data-dir, the parent of `member`");
  }
  if (await hasEmptyDatabase(options.disk, paths)) return undefined;
  await rejectIncomplete(options.disk, paths, found);
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await tryOnce(paths, options);
    } catch (error) {
      if (error instanceof BoltBusyError) throw new TakeoverRefusedError(`${error.message}. Repeat the check when etcd has less load`);
      const mayPass = error instanceof TakeoverRefusedError ? error.remedy !== undefined : (error as { code?: unknown }).code === "ENOENT";
      if (!mayPass || attempt === ATTEMPTS) throw error;
    }
  }
}

function tryOnce(paths: TakeoverPaths, { disk, clock, defer }: DryRunOptions): Promise<DryRun> {
  const beganMs = clock.monotonicMs();
  const openDatabase = (source: BoltSource): Promise<LiveBoltFile> => LiveBoltFile.open(source, METADATA_BUCKETS, SMALL_BUCKET_BYTES_MAX);
  const options = { disk, defer, logger: silentLogger, openDatabase };
  return withEtcdMember(paths, options, async (member) => {
    const logReadMs = clock.monotonicMs();
    const { contents, space } = await survey(paths, member, options);
    const { log, metadata, version } = member;
    return {
      ...{ memberId: log.memberId, clusterId: log.clusterId, members: metadata.members, clusterVersion: version },
      ...{ revision: contents.revision, rows: contents.rows, rowBytes: contents.rowBytes, space },
      estimatedMs: START_MS + (logReadMs - beganMs) + (clock.monotonicMs() - logReadMs) * CHECKS_PER_TAKEOVER,
    };
  });
}
