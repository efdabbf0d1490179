/**
 * Distinguishes a bad sector in the store from a transient disk failure.
 *
 * Invariant: a failed read counts as damage only if the same read keeps failing, and the other voters
 * are a quorum with data. This member does not respond meanwhile, so two members cannot count on each
 * other. Shared storage that fails everywhere therefore makes no majority set its data aside.
 */
import type { MemberRecord } from "../../api/member-change.ts";
import { pause } from "../../base/async/waiting.ts";
import type { Disk } from "../../base/disk.ts";
import { backendDirectory } from "../config/directories.ts";
import type { Identity } from "../directory/identity-file.ts";
import { DataDamagedError } from "../failures/bootstrap-error.ts";
import type { BootstrapOptions } from "./options.ts";
import { runningCluster } from "./running-members.ts";

const READ_BYTES = 1024 * 1024;
const RETRIES = 10;
const RETRY_MS = 1000;

/** Reads the whole store. Undefined if that succeeds, or if the other members cannot heal this one. */
export async function findBadSector(options: BootstrapOptions, identity: Identity): Promise<DataDamagedError | undefined> {
  const { config, deps } = options;
  if (!(await othersHaveQuorum(options, identity))) return undefined;
  for await (const path of filesIn(deps.disk, backendDirectory(config))) {
    const cause = await lastingFault(options, path);
    if (cause === undefined) continue;
    if (!(await othersHaveQuorum(options, identity))) return undefined;
    return new DataDamagedError(`the disk has failed ${RETRIES + 1} reads of the same part of ${path} (EIO)`, { cause });
  }
  return undefined;
}

async function* filesIn(disk: Disk, directory: string): AsyncGenerator<string, void, undefined> {
  for (const name of (await disk.list(directory)) ?? []) {
    if (/\.(seg|ldb|log)$|^MANIFEST-/.test(name)) yield `${directory}/${name}`;
    else if (name === "format-2" || name === "catalog") yield* filesIn(disk, `${directory}/${name}`);
  }
}

async function lastingFault({ deps }: BootstrapOptions, path: string): Promise<Error | undefined> {
  const file = await deps.disk.open(path, { readOnly: true });
  try {
    for (let [position, retries] = [0, 0]; ;) {
      try {
        if ((await file.read(position, READ_BYTES)).length < READ_BYTES) return undefined;
        [position, retries] = [position + READ_BYTES, 0];
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== "EIO") throw error;
        if (retries === RETRIES) return error as Error;
        retries += 1;
        await pause(deps.clock, RETRY_MS, undefined);
      }
    }
  } finally {
    await file.close();
  }
}

async function othersHaveQuorum(options: BootstrapOptions, { memberId, clusterId, members }: Identity): Promise<boolean> {
  const hasData = async ({ id, peerUrls }: Pick<MemberRecord, "id" | "peerUrls">): Promise<boolean> => {
    const remote = id === memberId ? undefined : await runningCluster(options, peerUrls, id);
    return remote?.clusterId === clusterId && remote.appliedIndex > 0;
  };
  const voters = members.filter(({ isLearner }) => !isLearner);
  return 2 * (await Promise.all(voters.map(hasData))).filter(Boolean).length > voters.length;
}
