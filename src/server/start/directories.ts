/** The layout of the data directory. */

import type { ServerConfig, ServerDependencies } from "../config.ts";
import type { IndexPlace } from "../state/index-file.ts";
import type { DataPaths } from "./heal.ts";

export function backendDirectory(config: ServerConfig): string {
  return `${snapshotDirectory(config)}/db`;
}

/** Where the index of the store is saved; a member in memory has no such place. */
export function indexPlace(config: ServerConfig, { disk }: Pick<ServerDependencies, "disk">): IndexPlace | undefined {
  return config.inMemory ? undefined : { disk, directory: backendDirectory(config) };
}

export function snapshotDirectory(config: ServerConfig): string {
  return `${memberDirectory(config)}/snap`;
}

export function memberDirectory(config: ServerConfig): string {
  return `${config.dataDirectory}/member`;
}

export function dataPathsOf(config: ServerConfig): DataPaths {
  return { member: memberDirectory(config), snap: snapshotDirectory(config), wal: config.walDirectory };
}
