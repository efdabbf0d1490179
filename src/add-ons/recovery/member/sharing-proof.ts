/**
 * Verifies that all members read the same cluster record. Equal URLs do not prove that, because a
 * directory may be local to each machine. A record has a random ID, which each member reads for
 * itself and reports. If a member's record lacks a heartbeat that the member knows of, it is
 * another record, and the member gives it a new ID.
 *
 * Each member reads it after any member's start and once a minute. Failover is inactive while a
 * member reports another ID, or has failed to read any. Members still need their lease then.
 */
import type { LogIndex } from "../../../base/ids.ts";
import { isSameCluster } from "../protocol/generation.ts";
import { type RecordAccess, type RecoveryContext, readRecord, reasonOf } from "../replica/context.ts";
import { lastingNotesOf, writeLastingNotes } from "../replica/notes.ts";

/** Equal to no record's ID. */
const UNPROVEN = "";
const CHECK_EVERY_MS = 60_000;
const RETRY_MS = 1000;

export class SharingProof {
  /** Of the record that this replica last read or wrote, also before a restart. */
  id: string | undefined;
  /** The last read has shown a record that is missing, a copy, or rolled back. */
  isOutdated = false;
  /** The greatest `index` that a record of this cluster is known to have had. */
  heardIndex: LogIndex = 0;
  readonly #context: RecoveryContext;
  #triedMs = Number.NEGATIVE_INFINITY;
  /** Of the heartbeat with which the last read was compared. */
  #comparedIndex: LogIndex = 0;
  /** A member may have started on a copy, which only a heartbeat past this index reveals. */
  startIndex: LogIndex = 0;

  constructor(context: RecoveryContext) {
    this.#context = context;
    this.id = lastingNotesOf(context.file).contentId;
  }

  /** `heardId` is that of the last known heartbeat. */
  isDue(heardId: string): boolean {
    const isCompared = this.#comparedIndex > (this.heardIndex > this.startIndex ? this.startIndex : 0);
    const everyMs = isCompared && this.id === heardId ? CHECK_EVERY_MS : RETRY_MS;
    return this.#context.deps.clock.monotonicMs() - this.#triedMs >= everyMs;
  }

  onHeard(index: LogIndex = 0): void {
    this.heardIndex = Math.max(this.heardIndex, index);
  }

  /** @throws BucketError */
  async read(access: RecordAccess): ReturnType<typeof readRecord> {
    const knownIndex = this.heardIndex;
    const { deps, local } = this.#context;
    this.#triedMs = deps.clock.monotonicMs();
    const view = await readRecord(this.#context, access).catch((error: unknown) => {
      this.id ??= UNPROVEN;
      throw error;
    });
    if (local.successor !== undefined) return view;
    const { record } = view;
    const isOwn = record !== undefined && isSameCluster(record.generation.cluster, local.generation?.cluster ?? "");
    this.#comparedIndex = knownIndex;
    this.isOutdated = (isOwn ? record.index : 0) < knownIndex;
    this.#note(this.isOutdated ? UNPROVEN : record?.id);
    return view;
  }

  onWritten(id: string | undefined, index: LogIndex): void {
    this.onHeard(index);
    this.isOutdated = false;
    this.#note(id);
  }

  #note(contentId: string | undefined): void {
    const { file, deps } = this.#context;
    if (contentId === this.id) return;
    this.id = contentId;
    // Without the note, a restart needs another read.
    writeLastingNotes(file, { contentId }).catch((error: unknown) =>
      deps.logger.warn({ error: reasonOf(error) }, "failed to note the record's ID"),
    );
  }
}
