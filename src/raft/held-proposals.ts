/** Proposals on their way to a leader. */
import type { Entry } from "./entry.ts";

export type Payload = Pick<Entry, "type" | "data">;

export class HeldProposals {
  readonly #bytesMax: number;
  #payloads: Payload[] = [];
  #bytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get isEmpty(): boolean {
    return this.#payloads.length === 0;
  }

  /** The first proposal is accepted however large it is. */
  hasRoomFor(bytes: number): boolean {
    return this.isEmpty || this.#bytes + bytes <= this.#bytesMax;
  }

  add(payload: Payload): void {
    this.#payloads.push(payload);
    this.#bytes += payload.data.length;
  }

  take(): readonly Payload[] {
    const payloads = this.#payloads;
    this.#payloads = [];
    this.#bytes = 0;
    return payloads;
  }
}

/**
 * The end of the message that begins at `start`. It holds at most `bytesMax`, or a single proposal.
 */
export function endOfMessage(payloads: readonly Payload[], start: number, bytesMax: number): number {
  let end = start;
  let bytes = 0;
  while (end < payloads.length) {
    bytes += (payloads[end] as Payload).data.length;
    if (bytes > bytesMax && end > start) break;
    end += 1;
  }
  return end;
}
