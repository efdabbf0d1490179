/** Finds a job by its exact ID in any state, and dead jobs by text in their ID or error. */
import { useEffect, useState } from "preact/hooks";
import { type ByteText, toText } from "../bytes/byte-text.ts";
import type { JobRow, QueueName } from "../contract.ts";
import { type CallError, call, caller } from "../member/calls.ts";
import { ErrorMessage } from "../parts/error-message.tsx";
import type { Task } from "./actions.tsx";
import { JobList } from "./job-list.tsx";
import { texts } from "./texts.ts";
import { useJob } from "./use-job.ts";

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
  /** The jobs that the user has changed. A search is too expensive to repeat after each action. */
  readonly changed: readonly JobRow[];
}

export function SearchResults({ queue, text, choose, changed }: SearchResultsProps) {
  const exact = useJob(queue, text, changed);
  const [wanted, setWanted] = useState(STEP);
  const { jobs: dead, left, error } = useDeadJobs(queue, toText(text) ?? text, wanted);
  const [same] = exact.value?.jobs ?? [];
  const isCurrent = (job: JobRow): boolean => !changed.some(({ key, modRevision }) => key === job.key && modRevision === job.modRevision);
  const jobs = [...(same === undefined ? [] : [same]), ...dead.filter(({ id }) => id !== same?.id)].filter(isCurrent);
  const isSearching = exact.value === undefined || (left !== 0 && dead.length < wanted);
  const failure = exact.error ?? error;
  return (
    <>
      <ErrorMessage error={failure} />
      <div class="tools">
        {failure === undefined && (
          <span class={isSearching ? "muted waiting" : "muted"} role="status" aria-busy={isSearching}>
            {isSearching ? texts.searching(left) : `${texts.jobsFound(jobs.length)} ${left ? texts.notSearched(left) : ""}`}
          </span>
        )}
        {left !== 0 && dead.length >= STEP && (
          <button type="button" class="at-end" aria-disabled={isSearching} onClick={() => setWanted(dead.length + STEP)}>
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
