/** What the tests of work queues share. */
import type { Job, JobStatus, ListOptions, WorkQueue } from "../../../src/client/concurrency/index.ts";
import { type FaultRun, faultRun } from "../../../src/testing/index.ts";

export const quiet = { onError: () => undefined, onGiveUp: () => undefined };

/** Runs `body` in virtual time, on one member without faults. */
export async function simulated(body: (run: FaultRun) => Promise<void>): Promise<void> {
  await faultRun({ seed: 1, members: 1, faults: [], body });
}

export const hang = (): Promise<never> => new Promise(() => undefined);

export const obey = ({ signal }: Pick<Job, "signal">): Promise<never> =>
  new Promise((_, reject) => signal.addEventListener("abort", () => reject(signal.reason)));

export async function listed(queue: WorkQueue, options?: ListOptions): Promise<JobStatus[]> {
  const jobs: JobStatus[] = [];
  for await (const job of queue.list(options)) jobs.push(job);
  return jobs;
}
