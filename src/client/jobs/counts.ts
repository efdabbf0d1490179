/** Counts the jobs of a queue in each state. */
import { isRpcError } from "../../api/index.ts";
import type { RecordClient } from "../concurrency/records.ts";
import type { CallOptions } from "../deadline.ts";
import { op } from "../kv/txn.ts";
import type { QueueLayout } from "./layout.ts";
import { endOf, stateRanges } from "./states.ts";

export interface QueueCounts {
  /** Jobs that are due and wait for a worker, or for their key. */
  readonly waiting: number;
  /** Jobs that wait for their delay or backoff to pass. */
  readonly delayed: number;
  readonly active: number;
  readonly dead: number;
  /** The number of `WorkQueue` objects with a handler, usually one per process. */
  readonly workers: number;
}

type Range = readonly [state: keyof QueueCounts, from: string, end: string];

export async function countJobs(client: RecordClient, layout: QueueLayout, options: CallOptions | undefined): Promise<QueueCounts> {
  const { keyless, keyed, ordered } = stateRanges(layout, client.clock.wallMs());
  const basic: readonly Range[] = [...keyless, ["workers", layout.workers, endOf(layout.workers)]];
  const counts = { waiting: 0, delayed: 0, active: 0, dead: 0, workers: 0 };
  const add = async (some: readonly Range[], revision = 0): Promise<number> => {
    const txn = client.txn().do(...some.map(([, from, end]) => op.range(from, { end, countOnly: true, revision })));
    const response = await txn.commit(options);
    for (const [at, [state]] of some.entries()) counts[state] += response.results[at]?.count ?? 0;
    return response.revision;
  };
  await add([...basic, ...keyed, ...ordered]).catch(async (error: unknown) => {
    // A queue without keys works with a limit of five operations.
    if (!isRpcError(error, "too-many-ops")) throw error;
    const revision = await add(basic);
    await Promise.all([keyed, ordered].map((some) => add(some, revision)));
  });
  return counts;
}
