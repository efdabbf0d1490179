import type { Disk } from "../../base/disk.ts";
import type { Logger } from "../../base/logger.ts";
import { Wal } from "../../storage/wal/index.ts";
import type { ServerConfig } from "../config/config.ts";
import { readHealMarker } from "./heal-marker.ts";
import { readIdentity } from "./identity-file.ts";

/** True if the directories hold member data. Otherwise a start creates or joins a cluster. */
export async function holdsMember(
  { dataDirectory, walDirectory }: Pick<ServerConfig, "dataDirectory" | "walDirectory">,
  { disk, logger }: { readonly disk: Disk; readonly logger: Logger },
): Promise<boolean> {
  const directory = `${dataDirectory}/member`;
  return (
    (await readHealMarker(disk, directory)) !== undefined ||
    (await readIdentity(disk, directory, logger)) !== undefined ||
    (await Wal.exists(disk, walDirectory))
  );
}
