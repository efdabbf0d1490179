import { highWord, joinUnsigned, lowWord, splitNumber } from "../../api/wire/int64.ts";
import type { RequestId } from "../../base/ids.ts";
import type { Random } from "../../base/random.ts";

const LOW_BITS = 48;
const LOW_MAX = 2 ** LOW_BITS;

/**
 * Generates unique IDs for requests and leases: the low 16 bits of the member ID, followed by a
 * 48-bit counter that starts at a random value.
 *
 * Entries proposed before a restart are applied while new requests are pending, and must never be
 * mistaken for them. The start time would be a poor seed: some machines boot with the same time
 * every time, and clocks can be set back.
 */
export class RequestIdGenerator {
  readonly #prefix: number;
  #low: number;

  constructor(memberId: bigint, random: Random) {
    this.#prefix = Number(memberId & 0xffffn) << (LOW_BITS - 32);
    this.#low = Number(random.bits64() & (BigInt(LOW_MAX) - 1n));
  }

  next(): RequestId {
    this.#low = this.#low + 1 === LOW_MAX ? 0 : this.#low + 1;
    splitNumber(this.#low);
    return joinUnsigned(lowWord(), this.#prefix | highWord()) as RequestId;
  }

  /** A positive 63-bit id, for leases whose id the server picks. */
  nextPositive(): bigint {
    return this.next() & 0x7fffffffffffffffn;
  }
}
