/**
 * Compacts the in-memory log, but keeps the entries that the receivers of snapshots still need.
 * Receiving and opening a large store takes minutes. If the log moved on meanwhile, the receiver
 * would need another snapshot, and on a busy cluster it would never catch up.
 *
 * Invariant: the entries after a snapshot stay available from its preparation until its receiver
 * has caught up, however many checkpoints pass. A hold ends earlier only if the transfer fails,
 * this member stops leading, the receiver is removed or stalls, or there is no space.
 *
 * Invariant: held entries do not accumulate in memory. Each checkpoint moves them to a temporary
 * file. If that is impossible, at most `bytesMax` of them stay in memory.
 */
import type { Clock, Timer } from "../../base/clock.ts";
import type { Disk, DiskFile } from "../../base/disk.ts";
import { hexId, type LogIndex, type MemberId } from "../../base/ids.ts";
import type { Logger } from "../../base/logger.ts";
import type { RaftStatus } from "../../raft/index.ts";
import type { ServerStorage } from "../consensus/raft-storage.ts";

export interface LogRetentionOptions {
  readonly storage: ServerStorage;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly disk: Disk;
  /** Where the temporary file is created. Undefined for an in-memory member. */
  readonly directory: string | undefined;
  /** The most payload of applied entries in memory. Default: HELD_MEMORY_BYTES_MAX. */
  readonly bytesMax?: number | undefined;
  /** Empty unless this member is the leader. */
  progress(): RaftStatus["progress"];
  /** The lowest index of a snapshot that is being prepared or waits to be sent, or infinity. */
  preparedIndex(): LogIndex;
}

/** A receiver must install its snapshot, and then advance its log, within this time. */
export const STALL_MS = 30 * 60_000;
export const HELD_MEMORY_BYTES_MAX = 256 * 1024 * 1024;
/** The file takes at most half of the free space, less this much for the member's own writes. */
const RESERVED_DISK_BYTES = 128 * 1024 * 1024;
/** While entries are held, so that they are also released when no checkpoint follows. */
const RECHECK_MS = 10_000;
/**
 * Every member keeps a tail of the log, for the followers that lag when it becomes the leader. The
 * tail grows with the store, as the cost of a snapshot does.
 */
const TAIL_BYTES_MIN = 2 * 1024 * 1024;
const TAIL_STORE_SHARE = 1 / 64;
const FILE_NAME = "held-log.tmp";

interface Hold {
  /** The member needs the entries after this index. */
  index: LogIndex;
  /** When the member last made progress. Undefined during the transfer, which has own deadlines. */
  movedMs: number | undefined;
}

export class LogRetention {
  readonly #options: LogRetentionOptions;
  readonly #holds = new Map<MemberId, Hold>();
  /** Without holds, the log would be compacted up to here. */
  #floor: LogIndex = 0;
  #file: DiskFile | undefined;
  /** Compactions run one at a time. Never rejects. */
  #compacting: Promise<void> = Promise.resolve();
  #recheck: Timer | undefined;
  #closed = false;

  constructor(options: LogRetentionOptions) {
    this.#options = options;
  }

  /** Holds the entries after `index`. Call the result when the transfer has ended. */
  hold(member: MemberId, index: LogIndex): (outcome: "received" | "failed") => void {
    const earlier = this.#holds.get(member);
    // A second attempt fails while the first is running, and must not end its hold.
    const isSecond = earlier !== undefined && earlier.movedMs === undefined;
    const hold: Hold = { index, movedMs: undefined };
    if (!isSecond) this.#holds.set(member, hold);
    return (outcome) => {
      hold.movedMs = this.#options.clock.monotonicMs();
      if (outcome === "received") this.#holds.set(member, hold);
      else if (this.#holds.get(member) === hold) this.#holds.delete(member);
    };
  }

  /**
   * Drops the applied entries up to `floor` that no member needs, and returns the index up to which
   * that is.
   */
  dropUnneeded(floor: LogIndex): LogIndex {
    this.#floor = Math.max(this.#floor, floor);
    this.#updateHolds();
    const held = [...this.#holds.values()].map((hold) => hold.index);
    const index = Math.min(this.#floor, this.#options.preparedIndex(), ...held);
    this.#options.storage.compact(index);
    return index;
  }

  /** Like `dropUnneeded`, and moves the other entries up to `floor` out of memory. */
  compact(floor: LogIndex): Promise<LogIndex> {
    const compacted = this.#compacting.then(() => this.#compact(floor));
    this.#compacting = compacted.then(
      () => undefined,
      () => undefined,
    );
    return compacted;
  }

  /**
   * Limits the bytes of the entries up to `written`, which are in the store. A leader keeps more
   * than the tail while a follower needs it.
   */
  async trim(written: LogIndex, storeBytes: number): Promise<void> {
    const { storage, bytesMax = HELD_MEMORY_BYTES_MAX } = this.#options;
    const tail = storage.floorWithin(written, Math.min(bytesMax, Math.max(TAIL_BYTES_MIN, storeBytes * TAIL_STORE_SHARE)));
    if (tail === 0) return;
    const needed = Math.min(tail, ...this.#options.progress().map(({ match }) => match));
    await this.compact(needed === tail ? tail : Math.max(needed, storage.floorWithin(written, bytesMax)));
  }

  async close(): Promise<void> {
    this.#closed = true;
    await this.#compacting;
    this.#recheck?.cancel();
    if (this.#file !== undefined) this.#options.storage.compact(this.#floor);
    await this.#closeFile();
  }

  async #compact(floor: LogIndex): Promise<LogIndex> {
    const { storage, clock, logger, bytesMax = HELD_MEMORY_BYTES_MAX } = this.#options;
    this.#recheck?.cancel();
    const index = this.dropUnneeded(floor);
    if (storage.spilledBytes === undefined) await this.#closeFile();
    if (this.#closed || storage.firstIndex() > this.#floor) return index;
    try {
      await this.#spill();
    } catch (error) {
      logger.warn({ error: String(error) }, "could not move log entries for a lagging member to disk");
    }
    if (storage.payloadBytesUpTo(this.#floor) > bytesMax) {
      logger.warn(
        { members: [...this.#holds.keys()].map(hexId), "limit-bytes": bytesMax },
        "dropped log entries that a lagging member needs, so it will get another snapshot; free disk space on this member or reduce the write load",
      );
      this.#holds.clear();
      storage.compact(this.#floor);
      await this.#closeFile();
      return this.#floor;
    }
    this.#recheck = clock.timer(RECHECK_MS, () => {
      this.compact(0).catch((error: unknown) => logger.warn({ error: String(error) }, "failed to release held log entries"));
    });
    return index;
  }

  #updateHolds(): void {
    if (this.#holds.size === 0) return;
    const { clock, logger } = this.#options;
    const progress = this.#options.progress();
    const nowMs = clock.monotonicMs();
    for (const [member, hold] of this.#holds) {
      if (hold.movedMs === undefined) continue;
      const match = progress.find(({ id }) => id === member)?.match;
      if (match === undefined || (match >= hold.index && match >= this.#floor)) {
        this.#holds.delete(member);
      } else if (match > hold.index) {
        hold.index = match;
        hold.movedMs = nowMs;
      } else if (nowMs - hold.movedMs > STALL_MS) {
        logger.warn({ member: hexId(member), "match-index": match }, "stopped keeping log entries for a member that makes no progress");
        this.#holds.delete(member);
      }
    }
  }

  /** Stops early, without an error, if there is no suitable disk or too little space. */
  async #spill(): Promise<void> {
    const { storage, disk, directory } = this.#options;
    if (directory === undefined) return;
    const hasSpace = async (): Promise<boolean> =>
      ((await disk.freeBytes?.(directory)) ?? Number.POSITIVE_INFINITY) > (storage.spilledBytes ?? 0) + RESERVED_DISK_BYTES;
    if (!(await hasSpace())) return;
    if (this.#file === undefined) {
      const path = `${directory}/${FILE_NAME}`;
      this.#file = await disk.open(path, { create: true });
      // Without a name, the file's space is freed however this process ends.
      await disk.remove(path);
    }
    const file = this.#file;
    let isDone = false;
    while (!isDone && !this.#closed) isDone = !(await storage.spillBlock(file, this.#floor)) || !(await hasSpace());
  }

  async #closeFile(): Promise<void> {
    const file = this.#file;
    this.#file = undefined;
    await file?.close().catch((error: unknown) => this.#options.logger.warn({ error: String(error) }, "could not close a temporary file"));
  }
}
