/** A Range response with pre-encoded key-values, so that a million of them need no object each. */
import { assert } from "../base/assert.ts";
import { copyBytes } from "../base/bytes/bytes.ts";
import type { KeyValue } from "./gen/kv.ts";
import { RangeResponse, type ResponseHeader } from "./gen/rpc.ts";

/** The key-values of a response that is sent while it is read. */
export interface RangeRest {
  /** The length of all pieces. */
  readonly bytes: number;
  /**
   * The next complete `kvs` fields, or undefined after the last. Call it only when the previous
   * piece is no longer needed, because its memory is reused. After a rejection, the receiver must
   * fail the call.
   */
  next(): Promise<Uint8Array | undefined>;
}

export class EncodedRange implements RangeResponse {
  header: ResponseHeader | undefined;
  more: boolean;
  count: number;
  /** The number of key-values. */
  readonly length: number;
  /** If defined, `pieces` has no key-values. They belong between its two buffers. */
  readonly rest: RangeRest | undefined;
  /** Each buffer holds complete `kvs` fields. Undefined after they have been released. */
  #pairs: readonly Uint8Array[] | undefined;
  #giveBack: (() => void) | undefined;
  #kvs: KeyValue[] | undefined;

  /**
   * With `giveBack`, the buffers are borrowed. It is called once, and they may be reused after
   * that.
   */
  constructor(
    header: ResponseHeader | undefined,
    pairs: readonly Uint8Array[],
    length: number,
    more: boolean,
    count: number,
    giveBack?: (() => void) | undefined,
    rest?: RangeRest | undefined,
  ) {
    this.rest = rest;
    this.header = header;
    this.length = length;
    this.more = more;
    this.count = count;
    this.#pairs = pairs;
    this.#giveBack = giveBack;
  }

  /** Decodes all key-values on first use. Meant for small responses. */
  get kvs(): KeyValue[] {
    assert(this.rest === undefined, "a streamed range was used as objects");
    this.#kvs ??= this.#kept().flatMap((bytes) => RangeResponse.decode(bytes).kvs);
    return this.#kvs;
  }

  /** The size of the encoded key-values. */
  get pairBytes(): number {
    let bytes = this.rest?.bytes ?? 0;
    for (const piece of this.#present()) bytes += piece.length;
    return bytes;
  }

  /** The encoded response as consecutive buffers, which the caller may keep indefinitely. */
  get pieces(): Uint8Array[] {
    return this.#around(this.#kept());
  }

  /** Like `pieces`, without copying borrowed buffers. Valid until {@link release}. */
  get lentPieces(): Uint8Array[] {
    return this.#around(this.#present());
  }

  /**
   * Returns the borrowed buffers. Without this call the response stays valid, but the lender cannot
   * reuse them.
   */
  release(): void {
    const giveBack = this.#giveBack;
    if (giveBack === undefined) return;
    this.#giveBack = undefined;
    this.#pairs = undefined;
    giveBack();
  }

  #present(): readonly Uint8Array[] {
    assert(this.#pairs !== undefined, "a range response was used after its memory was released");
    return this.#pairs;
  }

  #kept(): readonly Uint8Array[] {
    const pairs = this.#present();
    if (this.#giveBack === undefined) return pairs;
    const copies = pairs.map(copyBytes);
    this.release();
    this.#pairs = copies;
    return copies;
  }

  #around(pairs: readonly Uint8Array[]): Uint8Array[] {
    const { header, more, count } = this;
    return [
      RangeResponse.encode({ header, kvs: [], more: false, count: 0 }),
      ...pairs,
      RangeResponse.encode({ header: undefined, kvs: [], more, count }),
    ];
  }
}

/** The encoded range in a response of Range or RangeStream. */
export function encodedRangeIn(response: object): EncodedRange | undefined {
  const range = "rangeResponse" in response ? response.rangeResponse : response;
  return range instanceof EncodedRange ? range : undefined;
}
