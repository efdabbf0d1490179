/**
 * Finds a job by its exact ID, and the jobs of an exact key. If no job has that key, or on request,
 * it finds dead jobs by text in their ID or error.
 */
import { useEffect, useState } from "preact/hooks";
import { type ByteText, toText } from "../bytes/byte-text.ts";
import type { JobRow, QueueName } from "../contract.ts";
import { type CallError, call, caller } from "../member/calls.ts";
import { useFresh } from "../member/polling.ts";
import { ErrorMessage } from "../parts/error-message.tsx";
import { whenUnlocked } from "../parts/write-lock.tsx";
import { isReadOnly, type Task } from "./actions.tsx";
import { JobList } from "./job-list.tsx";
import { texts } from "./texts.ts";
import { useJob } from "./use-job.ts";
import { useKeyJobs } from "./use-key-jobs.ts";

const STEP = 20;
const EVERY_MS = 2000;
const KEYS_PER_CALL = 100;

interface Progress {
  readonly jobs: readonly JobRow[];
  /** The number of dead jobs that have not been searched. Absent before the first response. */
  readonly left?: number;
  readonly next?: string | undefined;
  readonly error?: CallError | undefined;
}

interface SearchResultsProps {
  readonly queue: QueueName;
  readonly text: ByteText;
  readonly choose: (task: Task) => void;
  readonly cancelKey: () => void;
  /** A new value reloads the jobs. */
  readonly changed: unknown;
}

export function SearchResults({ queue, text, choose, cancelKey, changed }: SearchResultsProps) {
  const exact = useJob(queue, text, changed);
  const [wanted, setWanted] = useState(STEP);
  const keyed = useKeyJobs(queue, text, wanted, changed);
  const [wantsText, setWantsText] = useState(false);
  const isText = wantsText || keyed.value?.jobs.length === 0;
  const { jobs: dead, left, error } = useDeadJobs(queue, toText(text) ?? text, isText ? wanted : 0);
  const gone = useGone(queue, dead, changed);
  const found = isText ? dead.filter((job) => !gone.jobs.has(job)) : (keyed.value?.jobs ?? []);
  const [same] = exact.value?.jobs ?? [];
  const jobs = [...(same === undefined ? [] : [same]), ...found.filter(({ id }) => id !== same?.id)];
  const hasMore = isText ? left !== 0 && dead.length >= STEP : keyed.value?.next !== undefined;
  const isSearching = exact.value === undefined || keyed.value === undefined || (isText && left !== 0 && dead.length < wanted);
  const failure = exact.error ?? keyed.error ?? error ?? gone.error;
  const isPartial = isText ? left !== 0 : hasMore;
  const summary = isPartial
    ? `${texts.foundSoFar(jobs.length)} ${isText ? texts.notSearched(left ?? 0) : ""}`
    : texts.jobsFound(jobs.length);
  return (
    <>
      <ErrorMessage error={failure} />
      <div class="tools">
        {failure === undefined && (
          <span class={isSearching ? "muted waiting" : "muted"} role="status" aria-busy={isSearching}>
            {isSearching ? texts.searching(left) : summary}
          </span>
        )}
        {!isText && keyed.value?.jobs.some(({ state }) => state !== "active") && (
          <button type="button" disabled={isReadOnly(queue)} onClick={() => whenUnlocked(cancelKey)}>
            {texts.cancelKey.verb}
          </button>
        )}
        {hasMore && (
          <button type="button" class="at-end" aria-disabled={isSearching} onClick={() => isSearching || setWanted(wanted + STEP)}>
            {texts.searchOn}
          </button>
        )}
      </div>
      {!isText && found.length > 0 && (
        <p class="muted">
          {texts.foundByKey}{" "}
          <button type="button" class="link" onClick={() => setWantsText(true)}>
            {texts.searchErrors}
          </button>
        </p>
      )}
      <JobList queue={queue} label={texts.searchResults} jobs={jobs} choose={choose} showsState />
    </>
  );
}

/** Each response triggers the next request, until there are `wanted` jobs or none is left. */
function useDeadJobs(queue: QueueName, text: string, wanted: number): Progress {
  const [progress, setProgress] = useState<Progress>({ jobs: [] });
  const { jobs, left, next } = progress;
  const isDone = left === 0 || jobs.length >= wanted;
  useEffect(() => {
    if (isDone) return undefined;
    const ending = new AbortController();
    const update = (change: Progress): void => void (ending.signal.aborted || setProgress(change));
    call("deadJobs", { ...queue, text, limit: Math.min(STEP, wanted - jobs.length), from: next }, ending.signal).then(
      (response) => update({ jobs: [...jobs, ...response.jobs], left: response.left, next: response.next }),
      (error: CallError) => update({ ...progress, error }),
    );
    return () => ending.abort();
  }, [isDone, next, caller.value]);
  return progress;
}

/** Polls which of the found jobs are no longer dead. The search is too expensive to repeat. */
function useGone(
  queue: QueueName,
  found: readonly JobRow[],
  changed: unknown,
): { jobs: ReadonlySet<JobRow>; error: CallError | undefined } {
  const check = async (signal: AbortSignal): Promise<ReadonlySet<JobRow>> => {
    const gone = new Set<JobRow>();
    for (let first = 0; first < found.length; first += KEYS_PER_CALL) {
      const some = found.slice(first, first + KEYS_PER_CALL);
      const { modRevisions } = await call("jobRevisions", { ...queue, keys: some.map(({ key }) => key) }, signal);
      for (const [at, job] of some.entries()) if (job.modRevision !== modRevisions[at]) gone.add(job);
    }
    return gone;
  };
  const { value = new Set<JobRow>(), error, reload } = useFresh("gone", check, { every: EVERY_MS });
  useEffect(reload, [changed]);
  return { jobs: value, error };
}
