/** Opens a member's store and loads its state. */
import { ProtoDecodeError } from "../../api/index.ts";
import { InvariantError } from "../../base/assert.ts";
import type { Backend } from "../../storage/backend/index.ts";
import type { ServerDependencies } from "../config/config.ts";
import { BackendBrokenError, State, type StateOptions } from "../state/state.ts";
import { rejectIfMarked } from "./damage-marker.ts";

/**
 * Opens `db` in the directory `snap`. @throws an error that `isDamage` recognises when the store is
 * not what was written
 */
export async function openStore(
  { disk, openBackend }: Pick<ServerDependencies, "disk" | "openBackend">,
  snap: string,
  options: Omit<StateOptions, "backend">,
): Promise<{ backend: Backend; state: State }> {
  const directory = `${snap}/db`;
  await rejectIfMarked(disk, directory);
  const backend = await openBackend(directory);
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
