/**
 * Reads a bbolt database that another process is writing to, without a lock.
 *
 * The writer never changes a page of the newest committed transaction. So everything that was read
 * is valid if that transaction is still the newest afterwards. This class reads a little at a time,
 * discards what fails that check, and continues after the last key in the newer transaction. Large
 * buckets are therefore a mix of several transactions: good for checks and estimates, not for a
 * copy.
 */
import { BoltCorruptError } from "./format.ts";
import type { BoltSource } from "./page-source.ts";
import { type BoltBuckets, BoltFile, type BoltLeaf } from "./reader.ts";

type Pairs = Awaited<ReturnType<BoltFile["pairs"]>>;

/** The most that is read between two checks. It shrinks while the writer is too fast for it. */
const SLICE_LEAVES_MAX = 256;
/** Attempts in a row that may be overtaken by a commit. */
const ATTEMPTS_MAX = 1000;

/** The writer commits faster than a single page can be read. */
export class BoltBusyError extends Error {
  constructor() {
    super(`the database changed during ${ATTEMPTS_MAX} attempts in a row to read it`);
    this.name = "BoltBusyError";
  }
}

export class LiveBoltFile implements BoltBuckets {
  #file: BoltFile;
  #together: ReadonlyMap<string, Pairs> = new Map();

  private constructor(file: BoltFile) {
    this.#file = file;
  }

  /**
   * The small buckets `together` are read immediately, all from one transaction.
   * @throws BoltCorruptError, BoltBusyError, the source's error
   */
  static async open(source: BoltSource, together: readonly string[], bytesMax: number): Promise<LiveBoltFile> {
    // The file can grow.
    const live = new LiveBoltFile(await BoltFile.open({ ...source, sizeBytes: Number.POSITIVE_INFINITY }));
    live.#together = await live.#stable(async (file) => {
      const buckets = new Map<string, Pairs>();
      for (const name of together) buckets.set(name, await file.pairs(name, bytesMax));
      return buckets;
    });
    return live;
  }

  get sizeBytes(): number {
    return this.#file.sizeBytes;
  }

  get bucketNames(): readonly string[] {
    return this.#file.bucketNames;
  }

  async pairs(name: string, bytesMax: number): Promise<Pairs> {
    return this.#together.get(name) ?? this.#stable((file) => file.pairs(name, bytesMax));
  }

  async *leaves(name: string): AsyncGenerator<BoltLeaf, void, undefined> {
    let after: Uint8Array | undefined;
    let leavesMax = SLICE_LEAVES_MAX;
    for (;;) {
      const slice = await this.#stable(async (file, attempt) => {
        leavesMax = attempt === 0 ? Math.min(SLICE_LEAVES_MAX, 2 * leavesMax) : Math.ceil(leavesMax / 4);
        const leaves: BoltLeaf[] = [];
        for await (const leaf of file.leaves(name, after)) if (leaf.keys.length > 0 && leaves.push(leaf) >= leavesMax) break;
        return leaves;
      });
      yield* slice;
      if (slice.length < leavesMax) return;
      after = slice.at(-1)?.keys.at(-1);
    }
  }

  /** Repeats `read` until no commit has overtaken it. Only then does an error mean damage. */
  async #stable<T>(read: (file: BoltFile, attempt: number) => Promise<T>): Promise<T> {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt += 1) {
      let failure: BoltCorruptError | undefined;
      try {
        this.#file = await this.#file.newest();
        const result = await read(this.#file, attempt);
        if (await this.#file.isNewest()) return result;
      } catch (error) {
        if (!(error instanceof BoltCorruptError)) throw error;
        failure = error;
      }
      if (failure !== undefined && (await this.#file.isNewest())) throw failure;
    }
    throw new BoltBusyError();
  }
}
