/**
 * Reads and writes the file `replica` in the data directory, which holds a replica's join state.
 */
import { EMPTY_BYTES, utf8Bytes, utf8Text } from "../../base/bytes/bytes.ts";
import { hexId } from "../../base/ids.ts";
import type { ServerConfig, ServerDependencies } from "../../server/config/config.ts";
import { readIdentity } from "../../server/directory/identity-file.ts";
import { readSnapshotFile, WalCorruptError, writeSnapshotFile } from "../../storage/wal/index.ts";
import type { Pledge } from "./protocol.ts";

export interface ReplicaRecord {
  /** Random. It identifies the data directory to the other founders. */
  readonly id: string;
  /**
   * The ID of the first cluster that the replica saw. There are several if they responded in the
   * same round. A replica that has seen a cluster never founds one.
   */
  readonly clusters: readonly string[];
  readonly pledge?: Pledge | undefined;
  /** The token of the cluster that it founds, from that decision until the cluster serves. */
  readonly founding?: string | undefined;
  /** Belongs to src/add-ons/recovery, and ends when the replica serves. */
  readonly recovery?: object | undefined;
  /** Also belongs to src/add-ons/recovery, but lasts. */
  readonly lasting?: object | undefined;
}

/** Stands for a cluster whose id is lost. The replica joins the next one of its service. */
export const SOME_CLUSTER = "unknown";

const FILE = "replica";
/** From `holdfastutl init`. It ends when the replica has a cluster. */
const WORD_FILE = "init";
/** A replica with peers has waited here for a cluster. It ends at the same time. */
const PEERS_FILE = "has-peers";
/** An older form of the record, which is still read. */
const FOUNDING_FILE = "founding";
const REMOVED_DIRECTORY = "removed";

interface Place {
  readonly config: Pick<ServerConfig, "dataDirectory" | "initialClusterToken">;
  readonly deps: Pick<ServerDependencies, "disk" | "random" | "logger">;
}

/** The record of one server instance, with one write at a time. */
export class ReplicaFile {
  /** As it is on disk. */
  record: ReplicaRecord;
  readonly #place: Place;
  #writing: Promise<unknown> = Promise.resolve();

  /** The directory must be locked. */
  static async open(place: Place): Promise<ReplicaFile> {
    return new ReplicaFile(place, await readRecord(place));
  }

  private constructor(place: Place, record: ReplicaRecord) {
    this.#place = place;
    this.record = record;
  }

  /** Durable when it resolves. */
  update(change: (record: ReplicaRecord) => ReplicaRecord): Promise<void> {
    const written = this.#writing.then(async () => {
      const record = change(this.record);
      if (JSON.stringify(record) === JSON.stringify(this.record)) return;
      await writeRecord(this.#place, record);
      this.record = record;
    });
    this.#writing = Promise.allSettled([written]);
    return written;
  }

  hasWord(): Promise<boolean> {
    return this.#place.deps.disk.exists(`${this.#place.config.dataDirectory}/${WORD_FILE}`);
  }

  /** Needs no lock. */
  giveWord(): Promise<void> {
    return writeSnapshotFile(this.#place.deps.disk, this.#place.config.dataDirectory, WORD_FILE, EMPTY_BYTES);
  }

  awaitsPeers(): Promise<boolean> {
    return this.#place.deps.disk.exists(`${this.#place.config.dataDirectory}/${PEERS_FILE}`);
  }

  /** Keeps a process without peers from creating a store here. A known cluster does that too. */
  async notePeers(): Promise<void> {
    if (this.record.clusters.length > 0 || (await this.awaitsPeers())) return;
    await writeSnapshotFile(this.#place.deps.disk, this.#place.config.dataDirectory, PEERS_FILE, EMPTY_BYTES);
  }

  /** Resolves when nothing is being written. */
  async settled(): Promise<void> {
    await this.#writing;
  }
}

async function readRecord(place: Place): Promise<ReplicaRecord> {
  const { config, deps } = place;
  const id = deps.random.bits64().toString(16);
  try {
    const bytes = await readSnapshotFile(deps.disk, config.dataDirectory, FILE);
    return bytes === undefined ? await fromOlderForm(place, id) : (JSON.parse(utf8Text(bytes)) as ReplicaRecord);
  } catch (error) {
    if (!(error instanceof WalCorruptError || error instanceof SyntaxError)) throw error;
    deps.logger.warn({ directory: config.dataDirectory, name: FILE }, "the replica's record is damaged; it will not found a cluster");
    return { id, clusters: [SOME_CLUSTER] };
  }
}

async function writeRecord({ config, deps }: Place, record: ReplicaRecord): Promise<void> {
  await writeSnapshotFile(deps.disk, config.dataDirectory, FILE, utf8Bytes(JSON.stringify(record)));
  await deps.disk.remove(`${config.dataDirectory}/${FOUNDING_FILE}`);
  if (record.clusters.length === 0 && record.founding === undefined) return;
  for (const name of [WORD_FILE, PEERS_FILE]) await deps.disk.remove(`${config.dataDirectory}/${name}`);
}

async function fromOlderForm({ config, deps: { disk, logger } }: Place, id: string): Promise<ReplicaRecord> {
  const removed = `${config.dataDirectory}/${REMOVED_DIRECTORY}`;
  if (await disk.exists(removed)) {
    const identity = await readIdentity(disk, removed, logger);
    return { id, clusters: [identity === undefined ? SOME_CLUSTER : hexId(identity.clusterId)] };
  }
  const founding = `${config.dataDirectory}/${FOUNDING_FILE}`;
  if (!(await disk.exists(founding))) return { id, clusters: [] };
  const file = await disk.open(founding);
  try {
    // An empty file stands for the configured token.
    return { id, clusters: [], founding: utf8Text(await file.read(0, await file.sizeBytes())) || config.initialClusterToken };
  } finally {
    await file.close();
  }
}
