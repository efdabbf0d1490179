/** The store of a member, opened and read. */
import { ProtoDecodeError } from "../../api/index.ts";
import type { Backend } from "../../backend/index.ts";
import { InvariantError } from "../../base/assert.ts";
import type { Disk } from "../../base/disk.ts";
import type { ServerPorts } from "../config.ts";
import { BackendBrokenError, State, type StateOptions } from "../state/state.ts";
import { shortageIn } from "../storage-failure.ts";
import { rejectIfMarked } from "../store-damage.ts";

/**
 * Lies beside the store while it is opened and read. Damaged tables can make LevelDB end the process, and nobody would ever learn why: who finds this file looks at
 * the tables first.
 */
const OPENING = "db.opening";

/** Opens `db` in the directory `snap`. @throws an error that `isDamage` recognises when the store is not what was written */
export async function openStore(
  { disk, checkStore, openBackend }: Pick<ServerPorts, "disk" | "checkStore" | "openBackend">,
  snap: string,
  options: Omit<StateOptions, "backend">,
): Promise<{ backend: Backend; state: State }> {
  const directory = `${snap}/db`;
  await rejectIfMarked(disk, directory);
  const opening = `${snap}/${OPENING}`;
  if (checkStore !== undefined) {
    if (await disk.exists(opening)) await checkStore(directory);
    else await noteOpening(disk, opening);
  }
  try {
    return await open(await openBackend(directory), options);
  } finally {
    if (checkStore !== undefined) await disk.remove(opening);
  }
}

async function noteOpening(disk: Disk, path: string): Promise<void> {
  try {
    await (await disk.open(path, { create: true })).close();
  } catch (error) {
    // A start does not depend on it.
    if (shortageIn(error) === undefined) throw error;
  }
}

async function open(backend: Backend, options: Omit<StateOptions, "backend">): Promise<{ backend: Backend; state: State }> {
  try {
    return { backend, state: await State.open({ ...options, backend }) };
  } catch (error) {
    await backend.close();
    // A row without a checksum that makes no sense.
    if (error instanceof InvariantError || error instanceof SyntaxError || error instanceof ProtoDecodeError) {
      throw new BackendBrokenError(error.message);
    }
    throw error;
  }
}
