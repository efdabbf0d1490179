/**
 * LevelDB in memory with the bug of its version 1.20 at its worst: whenever two versions of a row have to be kept beside each other, because a snapshot is open that is
 * older than the newer one, the newer one is forgotten, and what was deleted or replaced is back (src/backend/views.ts). Reads take some turns of the event loop, and
 * take a snapshot for as long, as those of `level` do.
 */
import type { LevelStore } from "../../src/backend/level.ts";
import { bytesOfKey, type KeyString, keyStringOf } from "../../src/base/bytes/bytes.ts";
import type { Random } from "../../src/base/random.ts";

interface Version {
  readonly sequence: number;
  readonly value: Uint8Array | undefined;
}

interface Range {
  readonly gte?: Uint8Array;
  readonly lt?: Uint8Array;
  readonly reverse?: boolean;
  readonly values?: boolean;
}

export class ForgetfulLevel {
  /** Rows that came back, or went, because their newest version was forgotten. */
  forgotten = 0;
  readonly #random: Random;
  /** Newest first. */
  readonly #rows = new Map<KeyString, Version[]>();
  readonly #snapshots = new Set<{ readonly sequence: number }>();
  #sequence = 0;

  constructor(random: Random) {
    this.#random = random;
  }

  /** For `new LevelBackend`. */
  get store(): LevelStore {
    return this as unknown as LevelStore;
  }

  get(key: Uint8Array): Promise<Uint8Array | undefined> {
    return this.#viewed(() => this.getSync(key));
  }

  getSync(key: Uint8Array): Uint8Array | undefined {
    return this.#rows.get(keyStringOf(key))?.[0]?.value;
  }

  getMany(keys: readonly Uint8Array[]): Promise<(Uint8Array | undefined)[]> {
    return this.#viewed(() => keys.map((key) => this.getSync(key)));
  }

  iterator({ gte = new Uint8Array(0), lt, reverse = false, values = true }: Range) {
    const snapshot = this.#open();
    const from = keyStringOf(gte);
    const to = lt === undefined ? undefined : keyStringOf(lt);
    let last: string | undefined;
    return {
      seek: (): void => undefined,
      _nextv: (): Promise<void> => this.#turns(),
      nextv: async (limit: number): Promise<[Uint8Array, Uint8Array | undefined][]> => {
        await this.#turns();
        const keys = [...this.#rows.keys()].filter(
          (key) => key >= from && (to === undefined || key < to) && this.#rows.get(key)?.[0]?.value,
        );
        keys.sort();
        if (reverse) keys.reverse();
        const next = keys.filter((key) => last === undefined || (reverse ? key < last : key > last)).slice(0, limit);
        last = next.at(-1) ?? last;
        return next.map((key) => [bytesOfKey(key), values ? this.#rows.get(key)?.[0]?.value : undefined]);
      },
      close: async (): Promise<void> => {
        this.#snapshots.delete(snapshot);
      },
    };
  }

  batch() {
    const changes: [Uint8Array, Uint8Array | undefined][] = [];
    return {
      _put: (key: Uint8Array, value: Uint8Array) => changes.push([key, Uint8Array.from(value)]),
      _clear: () => changes.splice(0),
      _del: (key: Uint8Array) => changes.push([key, undefined]),
      _write: async (): Promise<void> => {
        await this.#turns();
        for (const [key, value] of changes) this.#change(keyStringOf(key), value);
        this.#compact();
        await this.#turns();
        this.#compact();
      },
    };
  }

  async del(key: Uint8Array): Promise<void> {
    this.#change(keyStringOf(key), undefined);
  }

  async compactRange(): Promise<void> {
    await this.#turns();
    this.#compact();
  }

  async approximateSize(): Promise<number> {
    return 0;
  }

  async close(): Promise<void> {}

  async #viewed<T>(read: () => T): Promise<T> {
    const snapshot = this.#open();
    await this.#turns();
    const result = read();
    this.#snapshots.delete(snapshot);
    return result;
  }

  #open(): { readonly sequence: number } {
    const snapshot = { sequence: this.#sequence };
    this.#snapshots.add(snapshot);
    return snapshot;
  }

  #change(key: KeyString, value: Uint8Array | undefined): void {
    this.#sequence += 1;
    const versions = this.#rows.get(key) ?? [];
    versions.unshift({ sequence: this.#sequence, value });
    this.#rows.set(key, versions);
  }

  #compact(): void {
    let oldest = this.#sequence;
    for (const { sequence } of this.#snapshots) oldest = Math.min(oldest, sequence);
    for (const [key, versions] of this.#rows) {
      // What is behind the first version that every snapshot sees is dropped; before it, all is kept.
      const kept = versions.slice(0, versions.findIndex(({ sequence }) => sequence <= oldest) + 1 || undefined);
      if (kept.length > 1) {
        kept.shift();
        this.forgotten += 1;
      }
      if (kept.length === 1 && kept[0]?.value === undefined) this.#rows.delete(key);
      else this.#rows.set(key, kept);
    }
  }

  async #turns(): Promise<void> {
    for (let left = this.#random.below(4); left > 0; left--) await new Promise((resolve) => setImmediate(resolve));
  }
}
