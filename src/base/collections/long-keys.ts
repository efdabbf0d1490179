/**
 * V8 hashes a string of more than 16,383 characters by its length alone. In a Map, such keys of
 * one length all collide, so filling it takes quadratic time. This class gives each long key a
 * handle, which a Map stores in its place. A tree of the key's pieces finds the handle, and V8
 * hashes each piece in full.
 *
 * Invariant: equal keys have the same handle until it is released, and different keys never do.
 */
const HASHED_LENGTH_MAX = 16_383;

/** A node of the tree. */
export class Handle<Key> {
  readonly parent: Handle<Key> | undefined;
  readonly piece: string;
  children: Map<string, Handle<Key>> | undefined = undefined;
  /** Undefined if no key ends here. */
  key: Key | undefined = undefined;

  constructor(parent: Handle<Key> | undefined, piece: string) {
    this.parent = parent;
    this.piece = piece;
  }
}

export function isLong<Key>(key: Key): key is Key & string {
  return typeof key === "string" && key.length > HASHED_LENGTH_MAX;
}

export function keyOf<Key>(stored: Key | Handle<Key>): Key {
  return stored instanceof Handle ? (stored.key as Key) : stored;
}

export class LongKeys<Key> {
  readonly #root = new Handle<Key>(undefined, "");

  get isEmpty(): boolean {
    return (this.#root.children?.size ?? 0) === 0;
  }

  find(key: Key & string): Handle<Key> | undefined {
    let node: Handle<Key> | undefined = this.#root;
    for (let at = 0; at < key.length && node !== undefined; at += HASHED_LENGTH_MAX) {
      node = node.children?.get(key.slice(at, at + HASHED_LENGTH_MAX));
    }
    return node?.key === undefined ? undefined : node;
  }

  findOrAdd(key: Key & string): Handle<Key> {
    let node = this.#root;
    for (let at = 0; at < key.length; at += HASHED_LENGTH_MAX) {
      const piece = key.slice(at, at + HASHED_LENGTH_MAX);
      node.children ??= new Map();
      let child = node.children.get(piece);
      if (child === undefined) {
        child = new Handle(node, piece);
        node.children.set(piece, child);
      }
      node = child;
    }
    node.key ??= key;
    return node;
  }

  release(handle: Handle<Key>): void {
    handle.key = undefined;
    for (let node = handle; node.parent !== undefined && node.key === undefined && (node.children?.size ?? 0) === 0; node = node.parent) {
      node.parent.children?.delete(node.piece);
    }
  }
}
