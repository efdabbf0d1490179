/** Collects the pairs of a leaf page. It copies them, because their place in the page depends on their number. */
import { allocateBytes, EMPTY_BYTES } from "../../../base/bytes/bytes.ts";
import { LEAF_ELEMENT_BYTES, PAGE_HEADER_BYTES, viewOf } from "./format.ts";

export class Leaf {
  firstKey: Uint8Array = EMPTY_BYTES;
  /** The length of each key, and of its value. */
  #lengths: number[] = [];
  #data: Uint8Array = EMPTY_BYTES;
  #dataBytes = 0;

  get count(): number {
    return this.#lengths.length / 2;
  }

  /** With the page's header. */
  get bytes(): number {
    return PAGE_HEADER_BYTES + this.count * LEAF_ELEMENT_BYTES + this.#dataBytes;
  }

  add(key: Uint8Array, value: Uint8Array): void {
    const at = this.#dataBytes;
    this.#dataBytes += key.length + value.length;
    if (this.#dataBytes > this.#data.length) {
      const grown = allocateBytes(2 * this.#dataBytes);
      grown.set(this.#data.subarray(0, at));
      this.#data = grown;
    }
    this.#data.set(key, at);
    this.#data.set(value, at + key.length);
    if (this.count === 0) this.firstKey = key;
    this.#lengths.push(key.length, value.length);
  }

  /** Fills all of `page` except for its header. */
  write(page: Uint8Array, flags: number): void {
    const view = viewOf(page);
    const lengths = this.#lengths;
    const start = PAGE_HEADER_BYTES + this.count * LEAF_ELEMENT_BYTES;
    for (let i = 0, element = PAGE_HEADER_BYTES, data = start; element < start; i += 2, element += LEAF_ELEMENT_BYTES) {
      view.setUint32(element, flags, true);
      view.setUint32(element + 4, data - element, true);
      view.setUint32(element + 8, lengths[i] as number, true);
      view.setUint32(element + 12, lengths[i + 1] as number, true);
      data += (lengths[i] as number) + (lengths[i + 1] as number);
    }
    page.set(this.#data.subarray(0, this.#dataBytes), start);
    page.fill(0, start + this.#dataBytes);
  }

  clear(): void {
    this.firstKey = EMPTY_BYTES;
    this.#lengths = [];
    this.#dataBytes = 0;
  }
}
