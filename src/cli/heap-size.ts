/**
 * Gives the server a heap that fits its quota and its memory limit. The size is fixed when Node
 * starts, so the server replaces its process image. The process id and the standard streams stay.
 */
import { statSync } from "node:fs";
import { largerHeapMiB, smallerHeapOptions } from "../base/system/heap-size.ts";
import { loadKoffi } from "../base/system/koffi.ts";
import { limitProcessMemory } from "../base/system/memory.ts";
import type { EtcdConfig, ResolvedConfig } from "../config/index.ts";

const F_SETFD = 2;
const DESCRIPTOR_PATH = /\/dev\/(fd\/|stdin)|\/proc\/self\/fd\//;

/**
 * Call this before anything is opened. It returns only if the heap stays as it is, with the option
 * that the operator should set if it does not fit.
 */
export function fitHeap({ server, memory }: ResolvedConfig, configFile: string, config: EtcdConfig): string | undefined {
  limitProcessMemory(memory.limitBytes);
  const mebibytes = largerHeapMiB(server.quotaBackendBytes);
  const option = mebibytes === undefined ? smallerHeapOptions() : `--max-old-space-size=${mebibytes}`;
  if (option === undefined) return undefined;
  // A parent's IPC channel would be lost.
  if (process.platform === "win32" || process.channel !== undefined) return option;
  if (!canStartAgain(configFile, config)) return option;
  try {
    // The last of equal options counts, so a semi-space size that the operator has chosen stays.
    const [old, semiSpace] = option.split(" ");
    execute({ ...process.env, NODE_OPTIONS: [semiSpace, process.env.NODE_OPTIONS, old].join(" ").trim() });
  } catch {
    return option; // Node 20 without the optional package koffi.
  }
  return option;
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

function execute(environment: NodeJS.ProcessEnv): void {
  // In the single executable, the second word is the program's name and not a file.
  const isExecutable = process.argv[1] === "etcd";
  const words = isExecutable ? [process.argv0, ...process.argv.slice(2)] : [process.argv0, ...process.execArgv, ...process.argv.slice(1)];
  const { execve } = process as { execve?: (file: string, words: string[], environment: NodeJS.ProcessEnv) => never };
  if (execve !== undefined) execve(process.execPath, words, environment);
  if (process.platform !== "linux") return;
  const system = loadKoffi().load(null);
  // Node marks the standard streams as close-on-exec.
  for (const fd of [0, 1, 2]) system.func("int fcntl(int, int, int)")(fd, F_SETFD, 0);
  const variables = Object.entries(environment).map(([name, value]) => `${name}=${value}`);
  system.func("int execve(const char *, const char **, const char **)")(process.execPath, [...words, null], [...variables, null]);
}
