/**
 * Names kept sorted by their UTF-8 bytes. Sorting 100,000 names for each request would block the
 * event loop.
 */
export class NameList {
  readonly #names: string[] = [];

  /** The name must not be in the list yet. */
  add(name: string): void {
    this.#names.splice(this.#placeOf(name), 0, name);
  }

  delete(name: string): void {
    const at = this.#placeOf(name);
    if (this.#names[at] === name) this.#names.splice(at, 1);
  }

  all(): string[] {
    return this.#names.slice();
  }

  #placeOf(name: string): number {
    const names = this.#names;
    let low = 0;
    let high = names.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (byBytes(names[middle] as string, name) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/** Compares as the UTF-8 bytes would, which is the order of code points. */
export function byBytes(a: string, b: string): number {
  const length = Math.min(a.length, b.length);
  for (let at = 0; at < length; at += 1) {
    const difference = a.charCodeAt(at) - b.charCodeAt(at);
    if (difference !== 0) return rank(a.charCodeAt(at)) - rank(b.charCodeAt(at));
  }
  return a.length - b.length;
}

/** Surrogates stand for code points above all others. */
function rank(unit: number): number {
  if (unit < 0xd800) return unit;
  return unit < 0xe000 ? unit + 0x2000 : unit - 0x800;
}
