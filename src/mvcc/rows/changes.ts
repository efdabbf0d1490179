/**
 * The changes of one revision whose request runs over many event-loop iterations. A request may
 * delete a million keys, and an object per key would cost more than the deletion. A range deletion
 * therefore keeps only a list of the previous positions, and builds events and rows on demand.
 */

import { ByteArena } from "../../base/bytes/byte-arena.ts";
import type { KeyString } from "../../base/bytes/bytes.ts";
import type { BackendBatch, BackendOperation, BackendOperations } from "../../storage/backend/backend.ts";
import type { TreeIndex } from "../key-index/tree-index.ts";
import type { ManyEvents } from "../types.ts";
import { ChangeEvent } from "./change-event.ts";
import type { DeletionList } from "./deletion-list.ts";
import { TOMBSTONE_KEY_BYTES, tombstoneKeyIn } from "./revision.ts";
import { encodeTombstone, tombstoneBytes } from "./row.ts";

/** What one revision changed, by sub revision. Arrays are such lists. */
export interface ChangeList extends Iterable<ChangeEvent> {
  readonly length: number;
  at(sub: number): ChangeEvent | undefined;
}

/** Keys that one operation deleted, ascending, with consecutive sub revisions. */
export class DeletedKeys {
  readonly #index: TreeIndex;
  readonly #main: number;
  readonly #firstSub: number;
  /** The previous position of each key. Grows while the operation runs. */
  readonly #before: DeletionList;

  constructor(index: TreeIndex, main: number, firstSub: number, before: DeletionList) {
    this.#index = index;
    this.#main = main;
    this.#firstSub = firstSub;
    this.#before = before;
  }

  get length(): number {
    return this.#before.length;
  }

  keyAt(i: number): KeyString {
    return this.#before.keyAt(i);
  }

  eventAt(i: number): ChangeEvent {
    const before = this.#before;
    const key = before.keyAt(i);
    const position = before.positionAt(i);
    if (position.main !== this.#main) return new ChangeEvent(key, this.#main, undefined, position);
    // Put by an earlier operation of the same request.
    const index = this.#index;
    const previous = index.findAt(key, this.#main - 1) ? { main: index.main, sub: index.sub } : undefined;
    return new ChangeEvent(key, this.#main, undefined, previous);
  }

  rowAt(i: number, arena: ByteArena): BackendOperation {
    const sub = this.#firstSub + i;
    return { type: "put", key: tombstoneKeyIn(arena, this.#main, sub), value: encodeTombstone(arena, this.keyAt(i), this.#main, sub) };
  }
}

interface Part {
  /** The sub revision of its first change. */
  readonly sub: number;
  readonly changes: ChangeEvent[] | DeletedKeys;
}

/** The changes of a revision with many of them. */
export class ManyChanges implements ChangeList, ManyEvents {
  readonly #parts: Part[] = [];

  get length(): number {
    const last = this.#parts.at(-1);
    return last === undefined ? 0 : last.sub + last.changes.length;
  }

  add(event: ChangeEvent): void {
    const last = this.#parts.at(-1)?.changes;
    if (Array.isArray(last)) last.push(event);
    else this.#parts.push({ sub: this.length, changes: [event] });
  }

  /** The list may grow as long as nothing else is added. */
  addDeleted(keys: DeletedKeys): void {
    this.#parts.push({ sub: this.length, changes: keys });
  }

  at(sub: number): ChangeEvent | undefined {
    const parts = this.#parts;
    let low = 0;
    let high = parts.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((parts[middle] as Part).sub <= sub) low = middle + 1;
      else high = middle;
    }
    const part = parts[low - 1];
    if (part === undefined) return undefined;
    const { changes } = part;
    const i = sub - part.sub;
    if (Array.isArray(changes)) return changes[i];
    return i < changes.length ? changes.eventAt(i) : undefined;
  }

  *[Symbol.iterator](): Generator<ChangeEvent, void, undefined> {
    for (const { changes } of this.#parts) {
      if (Array.isArray(changes)) yield* changes;
      else for (let i = 0; i < changes.length; i += 1) yield changes.eventAt(i);
    }
  }

  get single(): Iterable<ChangeEvent> {
    return this.#parts.flatMap(({ changes }) => (Array.isArray(changes) ? changes : []));
  }

  get deletedKeys(): Iterable<KeyString> {
    return keysIn(this.#parts);
  }
}

function* keysIn(parts: readonly Part[]): Generator<KeyString, void, undefined> {
  for (const { changes } of parts) if (changes instanceof DeletedKeys) for (let i = 0; i < changes.length; i += 1) yield changes.keyAt(i);
}

/** The rows of such a revision. */
export class ManyRows implements BackendBatch {
  readonly #parts: (BackendOperation[] | DeletedKeys)[] = [];
  #bytes = 0;

  put(key: Uint8Array, value: Uint8Array): void {
    this.#add({ type: "put", key, value });
    this.#bytes += key.length + value.length;
  }

  delete(key: Uint8Array): void {
    this.#add({ type: "del", key });
    this.#bytes += key.length;
  }

  /** The list may grow until something else is added. Report each key with {@link deleted}. */
  addDeleted(keys: DeletedKeys): void {
    this.#parts.push(keys);
  }

  /** Accounts for a key added to the last list. Returns the size of its row's value. */
  deleted(key: KeyString): number {
    const bytes = tombstoneBytes(key);
    this.#bytes += TOMBSTONE_KEY_BYTES + bytes;
    return bytes;
  }

  get bytes(): number {
    return this.#bytes;
  }

  get operations(): BackendOperations {
    const parts = this.#parts;
    return {
      get length() {
        return parts.reduce((sum, part) => sum + part.length, 0);
      },
      [Symbol.iterator]: () => rowsOf(parts),
    };
  }

  get listedOperations(): Iterable<BackendOperation> {
    return this.#parts.flatMap((part) => (Array.isArray(part) ? part : []));
  }

  #add(operation: BackendOperation): void {
    const last = this.#parts.at(-1);
    if (Array.isArray(last)) last.push(operation);
    else this.#parts.push([operation]);
  }
}

function* rowsOf(parts: readonly (readonly BackendOperation[] | DeletedKeys)[]): Generator<BackendOperation, void, undefined> {
  const arena = new ByteArena();
  for (const part of parts) {
    if (part instanceof DeletedKeys) for (let i = 0; i < part.length; i += 1) yield part.rowAt(i, arena);
    else yield* part;
  }
}
