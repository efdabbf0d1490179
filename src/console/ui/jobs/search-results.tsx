/**
 * Finds a job by its exact ID, and the jobs of an exact key. If no job has that key, it also finds
 * dead jobs by text in their ID or error.
 */
import { useEffect, useState } from "preact/hooks";
import { type ByteText, toText } from "../bytes/byte-text.ts";
import type { JobRow, QueueName } from "../contract.ts";
import { type CallError, call, caller } from "../member/calls.ts";
import { ErrorMessage } from "../parts/error-message.tsx";
import { allowWriting, whenUnlocked } from "../parts/write-lock.tsx";
import type { Task } from "./actions.tsx";
import { JobList } from "./job-list.tsx";
import { texts } from "./texts.ts";
import { useJob } from "./use-job.ts";
import { useKeyJobs } from "./use-key-jobs.ts";

const STEP = 20;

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
  /** The jobs that the user has changed. A search is too expensive to repeat after each action. */
  readonly changed: readonly JobRow[];
}

export function SearchResults({ queue, text, choose, cancelKey, changed }: SearchResultsProps) {
  const exact = useJob(queue, text, changed);
  const [wanted, setWanted] = useState(STEP);
  const keyed = useKeyJobs(queue, text, wanted, changed);
  const isText = keyed.value?.jobs.length === 0;
  const { jobs: dead, left, error } = useDeadJobs(queue, toText(text) ?? text, isText ? wanted : 0);
  const isCurrent = (job: JobRow): boolean => !changed.some(({ key, modRevision }) => key === job.key && modRevision === job.modRevision);
  const found = isText ? dead.filter(isCurrent) : (keyed.value?.jobs ?? []);
  const [same] = exact.value?.jobs ?? [];
  const jobs = [...(same === undefined ? [] : [same]), ...found.filter(({ id }) => id !== same?.id)];
  const hasMore = isText ? left !== 0 && dead.length >= STEP : keyed.value?.next !== undefined;
  const isSearching = exact.value === undefined || keyed.value === undefined || (isText && left !== 0 && dead.length < wanted);
  const failure = exact.error ?? keyed.error ?? error;
  return (
    <>
      <ErrorMessage error={failure} />
      <div class="tools">
        {failure === undefined && (
          <span class={isSearching ? "muted waiting" : "muted"} role="status" aria-busy={isSearching}>
            {isSearching ? texts.searching(left) : `${texts.jobsFound(jobs.length)} ${left ? texts.notSearched(left) : ""}`}
          </span>
        )}
        {keyed.value?.jobs.some(({ state }) => state !== "active") && (
          <button type="button" disabled={!allowWriting.value} onClick={() => whenUnlocked(cancelKey)}>
            {texts.cancelKey.verb}
          </button>
        )}
        {hasMore && (
          <button type="button" class="at-end" aria-disabled={isSearching} onClick={() => isSearching || setWanted(wanted + STEP)}>
            {texts.searchOn}
          </button>
        )}
      </div>
      <JobList label={texts.searchResults} jobs={jobs} choose={choose} showsState />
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
