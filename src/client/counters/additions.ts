/**
 * Adds to the integer in a key. One connection's concurrent additions share a commit.
 *
 * Invariant: each addition gets the sum up to and including itself, as if it had committed alone.
 * An addition whose call has ended is left out of every later request.
 */
import { rpcError } from "../../api/index.ts";
import { addAbortListener } from "../../base/async/abort-listeners.ts";
import { keyStringOf, utf8Bytes, utf8Text } from "../../base/bytes/bytes.ts";
import { CONFLICT, untilNoConflict, WAITING_MAX } from "../concurrency/contention.ts";
import { FairSwap, type Stored } from "../concurrency/fair-swap.ts";
import type { RecordClient } from "../concurrency/records.ts";
import { type CallOptions, Deadline } from "../deadline.ts";
import { BadAnswerError, InvalidUseError } from "../errors.ts";
import { type Op, op } from "../kv/txn.ts";

interface Addition {
  readonly change: number;
}

interface Committed {
  /** It lacks the additions that would have exceeded the safe integer range. */
  readonly sums: ReadonlyMap<Addition, number>;
  readonly stored: Stored | undefined;
}

interface Batch {
  readonly additions: Set<Addition>;
  /** Aborted when no call waits for the batch any more. */
  readonly stop: AbortController;
  readonly committed: Promise<Committed>;
}

/** The batches that have not been sent yet. */
const openByConnection = new WeakMap<object, Map<string, Batch>>();

export function integerIn(stored: Pick<Stored, "value"> | undefined, key: string): number {
  const number = stored === undefined ? 0 : Number(utf8Text(stored.value));
  if (!Number.isSafeInteger(number)) throw new BadAnswerError(`the value of ${key} is not a whole number`);
  return number;
}

/** @param guess saves a request if it is the key's current state */
export async function addTo(
  client: RecordClient,
  key: string,
  change: number,
  options: CallOptions | undefined,
  guess?: Stored,
): Promise<{ readonly sum: number; readonly stored: Stored | undefined }> {
  const { signal, timeoutMs, ...others } = options ?? {};
  const shared = { ...others, timeoutMs };
  const name = `${timeoutMs} ${shared.retry} ${shared.requireLeader} ${keyStringOf(client.encodeKey(key))}`;
  const open = openByConnection.get(client.caller) ?? new Map<string, Batch>();
  openByConnection.set(client.caller, open);
  const close = (additions: Set<Addition>): void => {
    if (open.get(name)?.additions === additions) open.delete(name);
  };
  let batch = open.get(name);
  if (batch === undefined) {
    const [additions, stop] = [new Set<Addition>(), new AbortController()];
    const committed = commit(client, key, additions, { ...shared, signal: stop.signal }, guess, () => close(additions));
    // Its calls may all have ended before it fails.
    committed.catch(() => close(additions));
    batch = { additions, stop, committed };
    open.set(name, batch);
  }
  if (batch.additions.size >= WAITING_MAX) throw rpcError("too-many-requests");
  const addition = { change };
  const deadline = new Deadline(client.clock, timeoutMs ?? 0, signal);
  try {
    deadline.throwIfOver();
    batch.additions.add(addition);
    addAbortListener(deadline.signal, () => batch.additions.delete(addition));
    const { sums, stored } = await deadline.race(batch.committed);
    const sum = sums.get(addition);
    if (sum === undefined) throw new InvalidUseError(`${key} would exceed the safe integer range`);
    return { sum, stored };
  } finally {
    deadline.done();
    if (batch.additions.size === 0) {
      close(batch.additions);
      // A timeout, unlike a cancellation, makes the client prefer another member.
      batch.stop.abort(deadline.error);
    }
  }
}

async function commit(
  client: RecordClient,
  key: string,
  additions: ReadonlySet<Addition>,
  options: CallOptions,
  guess: Stored | undefined,
  onStart: () => void,
): Promise<Committed> {
  // Calls in the same synchronous run join first.
  await undefined;
  const swap = new FairSwap(client, key, options);
  let isFirst = true;
  // Each call enforces its own timeout. It ends before that of a request, which starts later.
  const waiting = { ...options, timeoutMs: options.timeoutMs === undefined ? undefined : 0 };
  return untilNoConflict<Committed, Stored | undefined>(client, key, waiting, async ({ shared }) => {
    if (isFirst) swap.known = shared.seen ?? guess ?? swap.recent;
    isFirst = false;
    onStart();
    const before = integerIn(swap.known, key);
    const sums = new Map<Addition, number>();
    let sum = before;
    for (const addition of additions) {
      if (!Number.isSafeInteger(sum + addition.change)) continue;
      sum += addition.change;
      sums.set(addition, sum);
    }
    // Other clients would take a write of the same value for a request to pause.
    const isUnchanged = sum === before && swap.known !== undefined;
    const value = utf8Bytes(String(sum));
    const modRevision = await swap.commit((isUnchanged ? op.get(key) : op.put(key, value)) as Op<never, never>);
    if (modRevision === undefined) return CONFLICT;
    shared.seen = isUnchanged ? swap.known : { value, modRevision };
    swap.remember(shared.seen);
    return { sums, stored: shared.seen };
  });
}
