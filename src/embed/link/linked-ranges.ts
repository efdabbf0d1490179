/**
 * Carries an `EncodedRange` to another thread without decoding it. Its buffers cross as `part`
 * frames, and a `range` frame ends it. If it has a rest, the caller then requests piece after piece
 * under the number of the response's hold (`linked-holds.ts`), whose release ends the read.
 */
import * as api from "../../api/index.ts";

/** The `extra` of the `range` frame of a response with a rest. */
type RestFacts = readonly [hold: number, bytes: number];

export function restFacts({ rest }: api.EncodedRange, hold: number): string | undefined {
  return rest && JSON.stringify([hold, rest.bytes] satisfies RestFacts);
}

/** `parts` has the header and then the key-values. `piece` requests the next piece of a hold. */
export function receivedRange(
  parts: readonly Uint8Array[],
  end: Uint8Array,
  length: number,
  facts: string | undefined,
  piece: (hold: number) => Promise<Uint8Array | undefined>,
): api.EncodedRange {
  const [begin, ...keyValues] = parts;
  const { header } = api.RangeResponse.decode(begin as Uint8Array);
  const { more, count } = api.RangeResponse.decode(end);
  if (facts === undefined) return new api.EncodedRange(header, keyValues, length, more, count);
  const [hold, bytes] = JSON.parse(facts) as RestFacts;
  return new api.EncodedRange(header, keyValues, length, more, count, undefined, { bytes, next: () => piece(hold) });
}
