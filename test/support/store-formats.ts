/** Stores of format 2, as release 0.6.0 leaves them, and values that both formats compress. */
import { createHash } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type RestoreSettings, restoreSnapshot } from "../../src/add-ons/offline/tools/store-tools.ts";
import { silentLogger } from "../../src/base/logger.ts";
import { seededRandom } from "../../src/base/random.ts";
import type { EtcdServer } from "../../src/embed/start-etcd.ts";
import { blobsOf } from "../../src/server/snapshots/backup.ts";
import { beginContents, type CopiedState } from "../../src/server/snapshots/backup-contents.ts";
import { EMPTY_CONF_STATE } from "../../src/server/state/state.ts";
import { prose } from "./segment-machine.ts";

type Destination = Pick<RestoreSettings, "dataDir"> & Partial<RestoreSettings>;

/** It lacks the row that chooses format 3. */
const EMPTY_STATE: CopiedState = {
  position: { index: 1, term: 1 },
  confState: EMPTY_CONF_STATE,
  leaseCount: 0,
  deadlineCount: 0,
  few: () => [],
  measureRevisions: async () => ({ rows: 0, bytes: 0 }),
  async *slices() {
    yield [];
  },
};

/** Creates the data directory of a member with an empty store of format 2. */
export async function foundWithFormat2(destination: Destination): Promise<void> {
  const blobs: Uint8Array[] = [];
  for await (const blob of blobsOf(EMPTY_STATE, await beginContents(EMPTY_STATE), setImmediate)) blobs.push(blob);
  const file = Buffer.concat(blobs);
  await restoreBytes(Buffer.concat([file, createHash("sha256").update(file).digest()]), destination);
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
