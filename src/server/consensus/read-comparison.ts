/**
 * Compares the reads that a leader's applier waits for with the same reads on other members.
 *
 * Only the member that responds to a write reads the rows of its response. So the others apply that
 * write sooner even with equal disks, and their applied indexes prove nothing. The leader therefore
 * has them read the same rows, and compares the times.
 *
 * Invariant: a peer reads the rows of a load only once, because it would then have them cached.
 */
import { concatBytes } from "../../base/bytes/bytes.ts";
import type { MemberId } from "../../base/ids.ts";
import { ROW_KEY_BYTES, type RowLoad } from "../../mvcc/index.ts";
import type { Backend } from "../../storage/backend/index.ts";
import { SLOWER_BY } from "./disk-lag.ts";

/** As many as the applier loads at a time. */
const ROWS_MAX = 512;

export interface ReadComparisonOptions {
  /** The clock of `RowLoad`. */
  nowMs(): number;
  /** Has the peer pass `body` to its `ComparedReads`. False if it fails to. Never rejects. */
  readOn(peer: MemberId, body: Uint8Array): Promise<boolean>;
}

interface Trial {
  readonly load: RowLoad;
  /** Undefined until the peer has responded. Infinite if it has failed. */
  peerMs: number | undefined;
}

/** The leader's side. */
export class ReadComparison {
  readonly #options: ReadComparisonOptions;
  readonly #trials = new Map<MemberId, Trial>();

  constructor(options: ReadComparisonOptions) {
    this.#options = options;
  }

  /** Counts the peers that were much faster in their latest trial, and starts trials of `load`. */
  fasterPeers(load: RowLoad, peers: readonly MemberId[]): number {
    let count = 0;
    for (const peer of peers) {
      const trial = this.#trials.get(peer);
      if (trial !== undefined && trial.peerMs === undefined) continue;
      if (trial !== undefined && this.#wasFaster(trial)) count += 1;
      if (trial?.load !== load) void this.#start(peer, load);
    }
    return count;
  }

  /** Drops the results, which would be outdated at the next backlog. */
  clear(): void {
    for (const [peer, { peerMs }] of this.#trials) if (peerMs !== undefined) this.#trials.delete(peer);
  }

  #wasFaster({ load, peerMs = Number.POSITIVE_INFINITY }: Trial): boolean {
    return (load.endMs ?? this.#options.nowMs()) - load.startMs > SLOWER_BY * peerMs;
  }

  async #start(peer: MemberId, load: RowLoad): Promise<void> {
    const { nowMs, readOn } = this.#options;
    const trial: Trial = { load, peerMs: undefined };
    this.#trials.set(peer, trial);
    const startMs = nowMs();
    const hasRead = await readOn(peer, concatBytes(load.keys.slice(0, ROWS_MAX)));
    trial.peerMs = hasRead ? nowMs() - startMs : Number.POSITIVE_INFINITY;
  }
}

/** The other members' side. It serves one request at a time, so none pile up on a slow disk. */
export class ComparedReads {
  #isReading = false;

  /** Reads and drops the rows whose keys are in `body`. False while an earlier call still reads. */
  async read(backend: Pick<Backend, "getMany" | "readRows">, body: Uint8Array): Promise<boolean> {
    if (this.#isReading) return false;
    const length = Math.min(ROWS_MAX, Math.floor(body.length / ROW_KEY_BYTES));
    const keys = Array.from({ length }, (_, slot) => body.slice(slot * ROW_KEY_BYTES, (slot + 1) * ROW_KEY_BYTES));
    const wanted = { isUrgent: true, length, keyAt: (slot: number) => keys[slot] as Uint8Array, take: () => undefined };
    this.#isReading = true;
    try {
      await (backend.readRows?.(wanted) ?? backend.getMany(keys, true));
      return true;
    } finally {
      this.#isReading = false;
    }
  }
}
