/**
 * Implements the public `startEtcd`. It adds option checks, reuse after a hot reload and error
 * texts for programs to the start that the server command uses.
 */

import { checkValue, FLAG, InvalidUseError, OptionNames } from "../client/index.ts";
import { CONFIG_KEYS, ConfigError, type EtcdConfig } from "../config/config.ts";
import type { EtcdServer, StartOptions } from "./handle/etcd-server.ts";
import { nameOptionsIn } from "./handle/program-errors.ts";
import { startOrReuse } from "./hot-reload.ts";
import { startEtcd } from "./start-etcd.ts";

const NAMES = {
  signal: true,
  lockTimeoutMs: true,
  readyTimeoutMs: true,
  reuse: FLAG,
  privateFiles: FLAG,
  onStatus: true,
  onWarning: true,
} as const;
const OPTIONS = new OptionNames<StartOptions>(NAMES, (name) => (CONFIG_KEYS.includes(name) ? "pass it in the first argument" : undefined));

/** See `start.ts`. */
export async function startForProgram(config: EtcdConfig, options: StartOptions): Promise<EtcdServer> {
  checkOptions(config, options);
  return startOrReuse(config, options, () =>
    startEtcd(config, options, nameOptionsIn).catch((error: unknown) => Promise.reject(nameOptionsIn(error))),
  );
}

function checkOptions(config: EtcdConfig, options: StartOptions): void {
  const misplaced = Object.keys(config).filter((name) => Object.hasOwn(NAMES, name));
  if (misplaced.length > 0) {
    throw new ConfigError(misplaced.map((name) => ({ setting: name, message: `${name} belongs in the second argument of startEtcd` })));
  }
  OPTIONS.check("startEtcd", options);
  const { inMemory, thread } = config;
  const { privateFiles, onStatus } = options;
  for (const [name, value] of Object.entries({ inMemory, thread })) if (value !== undefined) checkValue(name, value, FLAG);
  for (const [name, value] of Object.entries({ privateFiles, onStatus })) {
    if (thread === true && value) throw new InvalidUseError(`${name} has no effect when thread is true; remove one of them`);
  }
}
