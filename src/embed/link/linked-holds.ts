/**
 * Keeps a response's bytes reserved in the member's memory pool while a client thread sends it. The
 * member numbers each reservation, and the thread reports its client's progress and the release.
 */
import type { Carried } from "../../base/async/byte-pool.ts";
import { RequestKind, ResponseKind } from "./frames.ts";
import type { Link } from "./link.ts";

/** The `ms` field of a `hold` frame. */
const RELEASED = 0;
const SENDING = 1;
const PROGRESSED = 2;

export interface Lent {
  readonly hold: Carried;
  /** Called for every report of the thread. */
  readonly onEncoded?: (() => void) | undefined;
  /** For a response with a rest: sends its next piece as the response to `call`. */
  readonly sendPiece?: ((call: number) => void) | undefined;
}

/** The member's side. */
export class LentHolds {
  readonly #link: Link;
  readonly #holds = new Map<number, Lent>();
  #last = 0;
  #isClosed = false;

  constructor(link: Link) {
    this.#link = link;
  }

  /** Call this before the call's response. Returns the hold's number. */
  lend(call: number, lent: Lent): number {
    this.#last = (this.#last + 1) | 0;
    const id = this.#last;
    this.#holds.set(id, lent);
    if (this.#isClosed) this.onFrame(id, RELEASED);
    else this.#link.send(ResponseKind.lent, call, 0, undefined, undefined, id);
    return id;
  }

  get(id: number): Lent | undefined {
    return this.#holds.get(id);
  }

  onFrame(id: number, event: number): void {
    const { hold, onEncoded } = this.#holds.get(id) ?? {};
    onEncoded?.();
    if (event === PROGRESSED) hold?.progressed();
    else if (event === SENDING) hold?.awaitClient(() => this.#link.send(ResponseKind.evicted, 0, 0, undefined, undefined, id));
    else if (this.#holds.delete(id)) hold?.release();
  }

  close(): void {
    this.#isClosed = true;
    for (const id of this.#holds.keys()) this.onFrame(id, RELEASED);
  }
}

/** The caller's side. */
export class BorrowedHolds {
  readonly #link: Link;
  readonly #evict = new Map<number, () => void>();

  constructor(link: Link) {
    this.#link = link;
  }

  borrow(id: number): Carried {
    const report = (event: number): void => this.#link.send(RequestKind.hold, 0, id, undefined, undefined, event);
    return {
      awaitClient: (evict) => {
        if (evict === undefined) return;
        this.#evict.set(id, evict);
        report(SENDING);
      },
      progressed: () => report(PROGRESSED),
      release: () => {
        this.#evict.delete(id);
        report(RELEASED);
      },
    };
  }

  onEvicted(id: number): void {
    this.#evict.get(id)?.();
  }
}
