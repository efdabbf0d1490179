/** How the console's calls look into the store: a little at a time, and not for long. */
import { abortError } from "../../api/rpc-errors.ts";
import { type Ending, endingOf } from "../../base/abort-listeners.ts";
import { base64Text } from "../../base/bytes.ts";
import type { Clock } from "../../base/clock.ts";
import type { Revision } from "../../base/ids.ts";
import type { KeyRow } from "../../console/contract.ts";
import type { KnownChange, Look } from "../../mvcc/index.ts";
import type { ServiceCore } from "../services/core.ts";
import type { ConsoleContext } from "./console.contract.ts";
import type { ConsoleCore } from "./console-core.ts";
import { encoded } from "./request.ts";
import type { Turns } from "./turns.ts";

/** Without giving way. Everybody else's requests wait for as long. */
const TURN_MS = 0.1;
/** Work for one call, without what it waits: then it answers with what it has, if it can go on from there. */
const WORK_MS = 100;
/** The same with what it waits: somebody looks at the page meanwhile. */
const LASTS_MS = 1000;
/** Looked at between two looks at the clock. */
const ITEMS = 128;
/** Of values in one answer: writing it is one piece of work. */
const VALUE_BYTES_MAX = 1024 * 1024;

/** What one call may take of the member's time, and of its memory. */
export class Pace {
  valueBytesLeft = VALUE_BYTES_MAX;
  readonly #clock: Clock;
  readonly #turns: Turns;
  readonly #signal: Ending | undefined;
  readonly #beganMs: number;
  #sinceMs: number;
  #workedMs = 0;

  constructor({ member, turns }: Pick<ConsoleCore, "turns"> & { readonly member: Pick<ServiceCore, "clock"> }, signal: Ending | undefined) {
    this.#clock = member.clock;
    this.#turns = turns;
    this.#signal = signal;
    this.#beganMs = this.#clock.monotonicMs();
    this.#sinceMs = this.#beganMs;
  }

  /** True when the call has worked for long enough. */
  readonly enough = (): boolean => this.#workedMs >= WORK_MS || this.#sinceMs - this.#beganMs >= LASTS_MS;

  /** Undefined while it may go on: most steps need no promise. @throws the signal's reason */
  readonly turn = (): Promise<void> | undefined => {
    if (this.#signal?.aborted === true) throw abortError(this.#signal);
    const workedMs = this.#clock.monotonicMs() - this.#sinceMs;
    if (workedMs < TURN_MS) return undefined;
    this.#workedMs += workedMs;
    return this.#turns.next().then(this.#resumed);
  };

  readonly #resumed = (): void => {
    this.#sinceMs = this.#clock.monotonicMs();
  };

  /** Gives way while it goes through many things of which each is little work. */
  async each<Item>(items: Iterable<Item>, visit: (item: Item) => void): Promise<void> {
    let seen = 0;
    for (const item of items) {
      visit(item);
      seen += 1;
      if (seen % ITEMS === 0) await this.turn();
    }
  }
}

/** `revision` undefined: the newest. @throws compacted, future-revision */
export async function looking<Result>(
  core: ConsoleCore,
  context: ConsoleContext,
  revision: Revision | undefined,
  work: (look: Look, pace: Pace) => Promise<Result>,
): Promise<Result> {
  // A page asks several things at once.
  await core.turns.next();
  return core.member.reading(endingOf(context), async ({ store }) => {
    const pace = new Pace(core, endingOf(context));
    const look = store.look(revision ?? 0, pace.turn);
    try {
      return await work(look, pace);
    } finally {
      look.close();
    }
  });
}

/** The rows of keys as those changes left them, with so many bytes of each value, as long as there is room for them. */
export async function rowsOf(look: Look, pace: Pace, changes: readonly KnownChange[], valueBytes: number): Promise<KeyRow[]> {
  const rows: KeyRow[] = [];
  await look.pairs(changes, (pair, at) => {
    const { key, main, create, version } = changes[at] as KnownChange;
    const value = pair?.valueBytes;
    const shown = valueBytes === 0 || pace.valueBytesLeft <= 0 ? undefined : value?.subarray(0, valueBytes);
    pace.valueBytesLeft -= shown?.length ?? 0;
    rows.push({
      key: encoded(key),
      createRevision: String(create),
      modRevision: String(main),
      version: String(version),
      ...(pair === undefined || pair.lease === 0n ? {} : { lease: String(pair.lease) }),
      size: value?.length ?? 0,
      ...(shown === undefined ? {} : { value: base64Text(shown) }),
    });
  });
  return rows;
}
