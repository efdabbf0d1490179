/**
 * Defaults that apply when the member has its own process. An embedding program must opt in to
 * each.
 */
import { memoryBytes } from "../base/system/memory.ts";
import { processors } from "../base/system/processors.ts";
import { type EtcdConfig, settingSpec } from "../config/index.ts";

/**
 * For each thread that serves clients: the member's own thread, the store and the garbage collector
 * have work, too.
 */
const PROCESSORS_EACH = 4;
const MEMORY_BYTES_EACH = 1024 ** 3;
/** So many keep the member's own thread busy. */
const THREADS_MAX = 3;

export interface Machine {
  readonly processors: number;
  readonly memoryBytes: number;
  /** Several threads can listen on one port, and each gets its part of the clients. */
  readonly sharesPorts: boolean;
}

export function withOwnProcessDefaults(config: EtcdConfig, machine: Machine = thisMachine()): EtcdConfig {
  return {
    ...config,
    console: config.console ?? "auto",
    walInlineSyncDuration: config.walInlineSyncDuration ?? (settingSpec("wal-inline-sync-duration").default as number),
    threads: config.threads ?? threadsFor({ ...machine, memoryBytes: config.memoryLimitBytes || machine.memoryBytes }),
  };
}

function threadsFor(machine: Machine): number {
  const affordable = Math.min(machine.processors / PROCESSORS_EACH, machine.memoryBytes / MEMORY_BYTES_EACH);
  return Math.min(Math.floor(affordable), machine.sharesPorts ? THREADS_MAX : 1);
}

function thisMachine(): Machine {
  return { processors: processors(), memoryBytes: memoryBytes(), sharesPorts: process.platform === "linux" };
}
