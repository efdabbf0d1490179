/** Members' stores of format 2, and values that both formats compress. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type RestoreSettings, restoreSnapshot, storeOf } from "../../src/add-ons/offline/tools/store-tools.ts";
import { silentLogger } from "../../src/base/logger.ts";
import { seededRandom } from "../../src/base/random.ts";
import { systemDisk } from "../../src/base/system/disk.ts";
import type { EtcdServer } from "../../src/embed/start-etcd.ts";
import { openStoreDirectory } from "../../src/storage/backend/index.ts";
import { LevelBackend } from "../../src/storage/backend/level/level.ts";
import { rewriteAsFormat2 } from "./format-2.ts";
import { prose } from "./segment-machine.ts";

type Destination = Pick<RestoreSettings, "dataDir"> & Partial<RestoreSettings>;

/** Gives the store of a stopped member format 2, with several segments. */
export function rewriteMemberAsFormat2(dataDir: string, segmentBytes = 100_000): Promise<void> {
  const directory = `${storeOf(dataDir)}/format-2`;
  return rewriteAsFormat2({
    disk: systemDisk(),
    directory,
    segmentBytes,
    open: () => openStoreDirectory(storeOf(dataDir)),
    openCatalog: () => LevelBackend.open({ directory: `${directory}/catalog` }),
  });
}

/** The defaults are those of a single member. */
export async function restoreBytes(backup: Uint8Array, destination: Destination): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), "holdfast-backup-"));
  const url = "http://localhost:2380";
  const member = {
    name: "default",
    initialCluster: `default=${url}`,
    initialAdvertisePeerUrls: [url],
    initialClusterToken: "etcd-cluster",
  };
  const settings = { ...member, skipHashCheck: false, bumpRevision: 0, markCompacted: false, logger: silentLogger, ...destination };
  try {
    writeFileSync(join(directory, "backup"), backup);
    await restoreSnapshot(join(directory, "backup"), settings, { lockTimeoutMs: 1000 });
  } finally {
    rmSync(directory, { recursive: true });
  }
}

/** Puts documents of 8 KB, and resolves when the store has them. Fifty give a segment its dictionary. */
export async function putDocuments({ client, server }: Pick<EtcdServer, "client" | "server">, count: number): Promise<void> {
  const random = seededRandom(server.store.revision);
  await Promise.all(Array.from({ length: count }, (_, n) => client.put(`document/${n}`, prose(random, 8000))));
  await server.state.writer.flushed();
}
