/** Store reads for console calls, split into short time slices and limited by a budget per call. */
import { abortError } from "../../../api/rpc-errors.ts";
import { type AnySignal, signalOf } from "../../../base/async/abort-listeners.ts";
import { base64Text } from "../../../base/bytes/bytes.ts";
import type { Clock } from "../../../base/clock.ts";
import type { Revision } from "../../../base/ids.ts";
import type { KnownChange, StoreBrowser } from "../../../mvcc/index.ts";
import type { ServiceCore } from "../../../server/services/core.ts";
import type { KeyRow } from "../../ui/contract.ts";
import type { ConsoleContext } from "../console.contract.ts";
import type { ConsoleCore } from "./console-core.ts";
import { encoded } from "./request.ts";
import type { LowPriorityScheduler } from "./scheduler.ts";

/** How long a call may run before it yields. Other requests wait for this long. */
const SLICE_MS = 0.1;
/** The CPU time per call. After that, a paginated call returns what it has so far. */
const WORK_MS = 100;
/** The elapsed time per call, including waits, which keeps the page responsive. */
const LASTS_MS = 1000;
/** The number of items processed between two clock checks. */
const ITEMS = 128;
/** The total size of values per response. Serializing a response cannot be interrupted. */
const VALUE_BYTES_MAX = 1024 * 1024;

/** The time and memory budget of one call. */
export class CallBudget {
  valueBytesLeft = VALUE_BYTES_MAX;
  readonly #clock: Clock;
  readonly #scheduler: LowPriorityScheduler;
  readonly #signal: AnySignal | undefined;
  readonly #beganMs: number;
  #sinceMs: number;
  #workedMs = 0;

  constructor(
    { member, scheduler }: Pick<ConsoleCore, "scheduler"> & { readonly member: Pick<ServiceCore, "clock"> },
    signal: AnySignal | undefined,
  ) {
    this.#clock = member.clock;
    this.#scheduler = scheduler;
    this.#signal = signal;
    this.#beganMs = this.#clock.monotonicMs();
    this.#sinceMs = this.#beganMs;
  }

  /** True once the call has used up its time. */
  readonly isExhausted = (): boolean => this.#workedMs >= WORK_MS || this.#sinceMs - this.#beganMs >= LASTS_MS;

  /**
   * Yields if the time slice is over. Otherwise returns undefined, so most steps need no promise.
   * @throws the signal's reason
   */
  readonly maybeYield = (): Promise<void> | undefined => {
    if (this.#signal?.aborted === true) throw abortError(this.#signal);
    const workedMs = this.#clock.monotonicMs() - this.#sinceMs;
    if (workedMs < SLICE_MS) return undefined;
    this.#workedMs += workedMs;
    return this.#scheduler.next().then(this.#resumed);
  };

  readonly #resumed = (): void => {
    this.#sinceMs = this.#clock.monotonicMs();
  };

  /** Visits many cheap items, yielding periodically. */
  async each<Item>(items: Iterable<Item>, visit: (item: Item) => void): Promise<void> {
    let seen = 0;
    for (const item of items) {
      visit(item);
      seen += 1;
      if (seen % ITEMS === 0) await this.maybeYield();
    }
  }
}

/**
 * Runs `work` on a read view of the store at `revision`, or at the current one if undefined.
 * @throws compacted, future-revision
 */
export async function withReadView<Result>(
  core: ConsoleCore,
  context: ConsoleContext,
  revision: Revision | undefined,
  work: (browser: StoreBrowser, budget: CallBudget) => Promise<Result>,
): Promise<Result> {
  // A page makes several calls concurrently, so even the first slice is scheduled.
  await core.scheduler.next();
  return core.member.reading(signalOf(context), async ({ store }) => {
    const budget = new CallBudget(core, signalOf(context));
    const browser = store.browse(revision ?? 0, budget.maybeYield);
    try {
      return await work(browser, budget);
    } finally {
      browser.close();
    }
  });
}

/**
 * Returns each key's state after its change, with up to `valueBytes` of the value while the budget
 * lasts.
 */
export async function rowsOf(
  browser: StoreBrowser,
  budget: CallBudget,
  changes: readonly KnownChange[],
  valueBytes: number,
): Promise<KeyRow[]> {
  const rows: KeyRow[] = [];
  await browser.pairs(changes, (pair, at) => {
    const { key, main, create, version } = changes[at] as KnownChange;
    const value = pair?.valueBytes;
    const shown = valueBytes === 0 || budget.valueBytesLeft <= 0 ? undefined : value?.subarray(0, valueBytes);
    budget.valueBytesLeft -= shown?.length ?? 0;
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
