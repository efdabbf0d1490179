/**
 * The paths used during a takeover. Until the commit point, holdfast's files are in two directories
 * that etcd ignores: one next to the store, and one in the WAL directory, which may be on another
 * file system. They are created as `taking-over.part` and renamed to `taking-over` when complete.
 */

export interface TakeoverPaths {
  /** `<data directory>/member`. */
  readonly member: string;
  readonly snap: string;
  /** May be outside the data directory. */
  readonly wal: string;
  /** Beside the store. */
  readonly work: string;
  readonly workPart: string;
  /** Beside the log. */
  readonly logWork: string;
  readonly logWorkPart: string;
}

export function takeoverPaths(dataDirectory: string, walDirectory: string): TakeoverPaths {
  const member = `${dataDirectory}/member`;
  const [work, logWork] = [member, walDirectory].map((directory) => `${directory}/taking-over`) as [string, string];
  return { member, snap: `${member}/snap`, wal: walDirectory, work, workPart: `${work}.part`, logWork, logWorkPart: `${logWork}.part` };
}

export function hasOwnLogDirectory({ member, wal }: TakeoverPaths): boolean {
  return wal !== `${member}/wal`;
}
