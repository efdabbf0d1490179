/** Takes the place of `base/system/installed.ts` in the executable. */
import { asset } from "./assets.ts";

export function installedFile(path: string): Uint8Array | undefined {
  try {
    // Copy it, because the caller may pass it to a system call that rejects read-only memory.
    return asset(path).slice();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ERR_SINGLE_EXECUTABLE_APPLICATION_ASSET_NOT_FOUND") return undefined;
    throw error;
  }
}
