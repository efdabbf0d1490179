/** The layout of the data directory. */

import type { Disk } from "../../base/disk.ts";
import type { ServerConfig, ServerDependencies } from "./config.ts";

export type Directories = Pick<ServerConfig, "dataDirectory" | "walDirectory">;

/** The member's directories. */
export interface DataPaths {
  /** `<data directory>/member`. */
  readonly member: string;
  /** `<data directory>/member/snap`: store, received snapshots, and what decides between them. */
  readonly snap: string;
  /** May be outside the data directory. */
  readonly wal: string;
}

export function backendDirectory(config: Directories): string {
  return `${snapshotDirectory(config)}/db`;
}

/** Where the index of the store is saved; a member in memory has no such place. */
export function indexPlace(
  config: ServerConfig,
  { disk }: Pick<ServerDependencies, "disk">,
): { disk: Disk; directory: string } | undefined {
  return config.inMemory ? undefined : { disk, directory: backendDirectory(config) };
}

export function snapshotDirectory(config: Directories): string {
  return `${memberDirectory(config)}/snap`;
}

export function memberDirectory(config: Directories): string {
  return `${config.dataDirectory}/member`;
}

export function dataPathsOf(config: Directories): DataPaths {
  return { member: memberDirectory(config), snap: snapshotDirectory(config), wal: config.walDirectory };
}

export function recoveryDirectory(dataDirectory: string): string {
  return `${dataDirectory}/member/recovery`;
}

/** The state from which the next generation starts. */
export function recoverySnapshotPath(dataDirectory: string): string {
  return `${recoveryDirectory(dataDirectory)}/snapshot`;
}
