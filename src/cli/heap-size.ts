/**
 * Gives the server a heap that fits its quota and its memory limit. The size is fixed when Node
 * starts, so the server replaces its process image. The process id and the standard streams stay.
 */
import { statSync } from "node:fs";
import { heapOptions, largerHeapMiB, smallerHeapOptions } from "../base/system/heap-size.ts";
import { limitProcessMemory } from "../base/system/memory.ts";
import { optionsVariable } from "../base/system/node-options.ts";
import type { EtcdConfig, ResolvedConfig } from "../config/index.ts";

const DESCRIPTOR_PATH = /\/dev\/(fd\/|stdin)|\/proc\/self\/fd\//;

/**
 * Call this before anything is opened. It returns only if the heap stays as it is, with the option
 * that the operator should set if it does not fit.
 */
export function fitHeap({ server, memory }: ResolvedConfig, configFile: string, config: EtcdConfig): string | undefined {
  limitProcessMemory(memory.limitBytes);
  const mebibytes = largerHeapMiB(server.quotaBackendBytes);
  const option = missedOptions() ?? (mebibytes === undefined ? smallerHeapOptions() : `--max-old-space-size=${mebibytes}`);
  if (option === undefined) return undefined;
  // A parent's IPC channel would be lost.
  if (process.platform === "win32" || process.execve === undefined || process.channel !== undefined || !canStartAgain(configFile, config))
    return option;
  // In the single executable, the second word is the program's name and not a file.
  const words = process.argv[1] === "etcd" ? process.argv.slice(2) : [...process.execArgv, ...process.argv.slice(1)];
  const variable = optionsVariable();
  // The last of equal options counts, so a semi-space size that the operator has chosen stays.
  const [old, ...others] = option.split(" ");
  const value = [...others, process.env[variable], old].join(" ").trim();
  try {
    return process.execve(process.execPath, [process.argv0, ...words], { ...process.env, [variable]: value });
  } catch {
    return option; // An upgrade may have removed Node's file.
  }
}

/** The executable's Node ignores `NODE_OPTIONS`, but the heap options in it apply to the server. */
function missedOptions(): string | undefined {
  const applied = heapOptions();
  const missed = Object.entries(heapOptions(process.env.NODE_OPTIONS ?? "")).filter(([name]) => !(name in applied));
  return missed.map(([name, value]) => `--${name}=${value}`).join(" ") || undefined;
}

/**
 * The new process reads its settings again. It would find a pipe empty, and start a new cluster
 * with the defaults. Node also closes most inherited descriptors on exec.
 */
export function canStartAgain(configFile: string, config: EtcdConfig): boolean {
  // cobra/tool-output.ts says why a stat of a pipe needs `bigint`.
  if (configFile !== "" && statSync(configFile, { bigint: true, throwIfNoEntry: false })?.isFile() !== true) return false;
  return !namesDescriptor([configFile, config]);
}

function namesDescriptor(value: unknown): boolean {
  if (typeof value === "string") return DESCRIPTOR_PATH.test(value);
  return typeof value === "object" && value !== null && Object.values(value).some(namesDescriptor);
}
