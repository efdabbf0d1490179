/**
 * Every start has four steps. `inspect` reads the markers, `openAndRepair` opens the data, `decide`
 * maps both to a plan, and `execute` carries the plan out. src/server/start/startup.md has the
 * decision as a table.
 */

import type { DirectoryLock } from "../../storage/backend/index.ts";
import { indexPlace } from "../config/directories.ts";
import { requireRememberedBackup } from "../directory/backup-file.ts";
import { lockGuarded } from "../directory/lock-guarded-io.ts";
import { OwnFiles } from "../directory/own-files.ts";
import { createDirectories } from "../directory/transitions.ts";
import type { Booted, MemberData } from "../member/booted.ts";
import { DataFiles } from "./data-files.ts";
import { decide, type Settings } from "./decide.ts";
import { execute } from "./execute.ts";
import { inquire, type Responses } from "./inquiry.ts";
import { inspect, isEmpty } from "./inspect.ts";
import { openAndRepair } from "./open-data.ts";
import type { BootstrapOptions } from "./options.ts";
import { prepare } from "./preparation.ts";

const NO_LOCK: DirectoryLock = { confirm: () => undefined, close: () => Promise.resolve() };

export async function bootstrap(options: BootstrapOptions): Promise<Booted> {
  const { config, deps } = options;
  // Lock before reading, creating or repairing anything, so that a second process stops here.
  const lock = config.inMemory ? NO_LOCK : await deps.lockDirectories({ data: config.dataDirectory, log: config.walDirectory });
  const ownFiles = new OwnFiles(deps.disk, config);
  const held = config.inMemory ? deps : lockGuarded(deps, lock, ownFiles);
  try {
    await requireRememberedBackup({ config, deps });
    // The directories must be durable before a WAL is created in them.
    if (!config.inMemory) await createDirectories({ config, deps: held });
    if (!config.inMemory) await ownFiles.adoptAll();
    const locked = { ...options, deps: held, stateOptions: { ...options.stateOptions, indexPlace: indexPlace(config, held) } };
    for (;;) {
      const outcome = await attempt(locked);
      if (outcome === "take-over") break;
      if (outcome !== "inspect-again") return { ...outcome, lock, ownFiles, deps: held };
    }
  } catch (error) {
    await lock.close();
    throw error;
  }
  // The takeover takes etcd's lock before it takes this one.
  await lock.close();
  await options.takeover?.run();
  return bootstrap({ ...options, takeover: undefined });
}

async function attempt(given: BootstrapOptions): Promise<MemberData | "inspect-again" | "take-over"> {
  const applicant = await given.applicant?.(given.deps);
  const options = { ...given, config: applicant?.config ?? given.config };
  const { config, deps } = options;
  const settings: Settings = {
    config,
    canApply: applicant?.canApply === true,
    isGated: options.foundingGate !== undefined,
    discovers: options.discoverCluster !== undefined,
    suspectsDisk: options.suspectsDisk === true,
  };
  const markers = await inspect(options, applicant?.recovery);
  const files = new DataFiles(options);
  try {
    const directory = await openAndRepair(options, files, markers);
    // The setting may be in a unit file from the first start, when there is nothing to force.
    if (config.forceNewCluster && !config.inMemory && isEmpty(directory))
      deps.logger.warn({}, "--force-new-cluster is set, but there is no data yet; ignoring it");
    for (let responses: Responses = {}; ;) {
      const plan = decide(settings, directory, responses);
      if (plan.kind === "wait") responses = { ...responses, ...(await inquire(options, plan.question)) };
      else if (plan.kind === "prepare") responses = { ...responses, ...(await prepare(options, applicant, plan.step)) };
      else return await execute(plan, { ...options, directory, files, recovery: applicant?.recovery });
    }
  } catch (error) {
    await files.close();
    throw error;
  }
}
