/** The space of each prefix, from a plain list of the store's changes. */
import { KeyValue } from "../../src/api/index.ts";

interface Row {
  readonly key: string;
  readonly revision: number;
  readonly bytes: number;
  readonly isDeletion: boolean;
}

export interface ModelUsage {
  readonly keys: number;
  readonly currentBytes: number;
  readonly historyBytes: number;
}

export class UsageModel {
  #rows: Row[] = [];

  /** A row has a key of 13 or 14 bytes, a checksum of 4, and an overhead of 16. */
  add(kv: KeyValue): void {
    const isDeletion = kv.version === 0;
    const bytes = isDeletion ? 34 + KeyValue.encode(KeyValue.create({ key: kv.key })).length : 33 + KeyValue.encode(kv).length;
    this.#rows.push({ key: Buffer.from(kv.key).toString("latin1"), revision: kv.modRevision, bytes, isDeletion });
  }

  compact(revision: number): void {
    const newest = new Map(this.#rows.filter((row) => row.revision <= revision).map((row) => [row.key, row]));
    this.#rows = this.#rows.filter((row) => row.revision > revision || (newest.get(row.key) === row && !row.isDeletion));
  }

  get keys(): string[] {
    return [...new Set(this.#rows.map(({ key }) => key))].sort();
  }

  of(selects: (key: string) => boolean): ModelUsage {
    const rows = this.#rows.filter(({ key }) => selects(key));
    const current = [...new Map(rows.map((row) => [row.key, row])).values()].filter(({ isDeletion }) => !isDeletion);
    const sum = (some: readonly Row[]): number => some.reduce((total, { bytes }) => total + bytes, 0);
    return { keys: current.length, currentBytes: sum(current), historyBytes: sum(rows) - sum(current) };
  }

  ofPrefix(prefix: string): ModelUsage {
    return this.of((key) => key.startsWith(prefix));
  }
}
