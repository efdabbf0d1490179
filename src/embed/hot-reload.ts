/**
 * Finds the member that this process already runs. A development server such as Vite or Next.js
 * runs a module again after each edit, while the member of the previous run holds the data
 * directory.
 */
import { createHash } from "node:crypto";
import { inspect } from "node:util";
import { unlessAborted } from "../base/async/waiting.ts";
import { absolutePath } from "../base/system/paths.ts";
import type { EtcdConfig } from "../config/config.ts";
import { DEFAULT_NAME } from "../config/settings.ts";
import type { EtcdServer, StartOptions } from "./handle/etcd-server.ts";
import { reword } from "./handle/program-errors.ts";

/** Both maps have the data directory as their key, or the name of a member in memory. */
interface Members {
  /** Weak, so that a closed member can be collected. */
  readonly started: Map<string, { readonly settings: string; readonly server: WeakRef<EtcdServer> }>;
  /** Starts that may reuse a member run one after another. These promises never reject. */
  readonly starting: Map<string, Promise<unknown>>;
}

/** Global, because the development server may load this package again too. */
const MEMBERS = Symbol.for("holdfast.members");
const shared = globalThis as { [MEMBERS]?: Members };
shared[MEMBERS] ??= { started: new Map(), starting: new Map() };
const { started, starting } = shared[MEMBERS];

/** A module that runs again creates these objects again, so they cannot be compared. */
const NOT_COMPARED: ReadonlySet<string> = new Set(["logger", "clock", "random", "disk", "transport", "defer", "passwords"]);

type Start = () => Promise<EtcdServer>;

/** Calls `start`, unless the member can be reused: see {@link StartOptions.reuse}. */
export async function startOrReuse(
  config: EtcdConfig,
  { reuse, signal, lockTimeoutMs = 0 }: StartOptions,
  start: Start,
): Promise<EtcdServer> {
  // Any number of members in memory may have the same name.
  if (config.inMemory === true && reuse !== true) return start();
  const [key, settings] = [keyOf(config), digestOf(config)];
  const mayReuse = reuse === true || (reuse === undefined && lockTimeoutMs === 0 && process.env.NODE_ENV === "development");
  if (!mayReuse) return startAndRecord(key, settings, start);
  signal?.throwIfAborted();
  while (starting.has(key)) await unlessAborted(starting.get(key) as Promise<unknown>, signal);
  const result = reuseOrStart(key, settings, reuse === true, start).finally(() => starting.delete(key));
  starting.set(key, Promise.allSettled([result]));
  return result;
}

async function reuseOrStart(key: string, settings: string, mayRestart: boolean, start: Start): Promise<EtcdServer> {
  const previous = started.get(key)?.server.deref();
  if (previous !== undefined) {
    if (isRunning(previous) && started.get(key)?.settings === settings) return previous;
    if (mayRestart || !isRunning(previous)) await previous.close();
  }
  return startAndRecord(key, settings, start);
}

async function startAndRecord(key: string, settings: string, start: Start): Promise<EtcdServer> {
  try {
    const server = await start();
    for (const [other, member] of started) if ((member.server.deref()?.status ?? "closed") === "closed") started.delete(other);
    started.set(key, { settings, server: new WeakRef(server) });
    return server;
  } catch (error) {
    const previous = started.get(key)?.server.deref();
    if (Error.isError(error) && previous !== undefined && previous.status !== "closed") explainConflict(error, key);
    throw error;
  }
}

/** Ports are bound before the directory is locked, so either can fail first. */
function explainConflict(error: Error & { readonly reason?: unknown; readonly code?: unknown }, directory: string): void {
  const text =
    `this process already runs a member on the data directory ${directory}. Close that member first. ` +
    "For hot reloading, call startEtcd(config, { reuse: true })";
  if (error.reason === "data-directory-locked") reword(error, text);
  else if (error.code === "EADDRINUSE") reword(error, `${error.message}: ${text}`);
}

function isRunning({ status }: EtcdServer): boolean {
  return status === "starting" || status === "ready" || status === "waiting";
}

function keyOf({ inMemory, dataDir, name = DEFAULT_NAME }: EtcdConfig): string {
  return inMemory === true ? `memory:${name}` : absolutePath(String(dataDir || `${name}.etcd`));
}

/** A digest, because settings may hold private keys. */
function digestOf(config: EtcdConfig): string {
  const settings = Object.entries(config).filter(([name, value]) => value !== undefined && !NOT_COMPARED.has(name));
  settings.sort(([a], [b]) => (a < b ? -1 : 1));
  return createHash("sha256")
    .update(inspect(settings, { depth: null, maxArrayLength: null, maxStringLength: null, customInspect: false }))
    .digest("hex");
}
