/**
 * Implements the public `startEtcd`. It adds option checks, reuse after a hot reload and error
 * texts for programs to the start that the server command uses.
 */
import { type OptionNames, warnOfIgnoredOption, warnOfUnknownOptions } from "../base/system/unknown-options.ts";
import { CONFIG_KEYS, ConfigError, type EtcdConfig } from "../config/config.ts";
import type { EtcdServer, StartOptions } from "./handle/etcd-server.ts";
import { nameOptionsIn } from "./handle/program-errors.ts";
import { startOrReuse } from "./hot-reload.ts";
import { startEtcd } from "./start-etcd.ts";

const OPTIONS: OptionNames<StartOptions> = {
  signal: true,
  lockTimeoutMs: true,
  readyTimeoutMs: true,
  reuse: true,
  privateFiles: true,
  onStatus: true,
  onWarning: true,
};

/** See `start.ts`. */
export async function startForProgram(config: EtcdConfig, options: StartOptions): Promise<EtcdServer> {
  checkOptions(config, options);
  return startOrReuse(config, options, () =>
    startEtcd(config, options, nameOptionsIn).catch((error: unknown) => Promise.reject(nameOptionsIn(error))),
  );
}

function checkOptions(config: EtcdConfig, options: StartOptions): void {
  const misplaced = Object.keys(config).filter((name) => Object.hasOwn(OPTIONS, name));
  if (misplaced.length > 0) {
    throw new ConfigError(misplaced.map((name) => ({ setting: name, message: `${name} belongs in the second argument of startEtcd` })));
  }
  warnOfUnknownOptions("startEtcd", options, OPTIONS, (name) =>
    CONFIG_KEYS.includes(name) ? "Pass it in the first argument." : undefined,
  );
  const { inMemory, thread } = config;
  const { reuse, privateFiles, onStatus } = options;
  for (const [name, value] of Object.entries({ inMemory, thread, reuse, privateFiles })) {
    if (value === undefined || typeof value === "boolean") continue;
    warnOfIgnoredOption(`startEtcd ignores ${name}, because it is of type ${typeof value}. Pass true or false.`);
  }
  for (const [name, value] of Object.entries({ privateFiles, onStatus })) {
    if (thread === true && value) warnOfIgnoredOption(`startEtcd ignores ${name} when thread is true.`);
  }
}
