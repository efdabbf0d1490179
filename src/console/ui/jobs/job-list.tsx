/** A list of jobs, each with its last error, the start of its payload, and its actions. */
import { ago, duration, size } from "../bytes/amounts.ts";
import { fromBase64, toText } from "../bytes/byte-text.ts";
import { isSecret, recognise } from "../bytes/values.ts";
import type { Bytes, JobRow, KeyRow, QueueName } from "../contract.ts";
import { memberNow } from "../member/about.ts";
import { addressOf } from "../member/address.ts";
import { route } from "../member/route.ts";
import { inWords } from "../parts/commands.ts";
import { KeyName } from "../parts/key-name.tsx";
import { JobButtons, type Task } from "./actions.tsx";
import { msgpackAsJson } from "./msgpack.ts";
import { texts } from "./texts.ts";

interface JobListProps {
  readonly queue: QueueName;
  readonly label: string;
  readonly jobs: readonly JobRow[];
  readonly choose: (task: Task) => void;
  /** For a list that mixes states. */
  readonly showsState?: boolean;
}

export function JobList({ queue, label, jobs, choose, showsState = false }: JobListProps) {
  if (jobs.length === 0) return null;
  return (
    <ul class="jobs" aria-label={label}>
      {jobs.map((job) => {
        const id = fromBase64(job.id);
        return (
          <li key={job.key} class="job">
            <a class="job-id name" href={addressOf({ ...route.value, job: id })} aria-current={id === route.value.job ? "true" : undefined}>
              <KeyName bytes={id} />
            </a>
            <span class="muted">
              {showsState && !job.isInterrupted && `${texts.jobCounts[job.state]} · `}
              <Summary job={job} />
            </span>
            <JobButtons queue={queue} job={job} choose={choose} />
            {job.isInterrupted && <p class="job-note muted">{texts.whyInterrupted(job.isAborting === true)}</p>}
            {job.error !== undefined && <p class="job-line bad">{job.error}</p>}
            {job.payload !== undefined && <p class="job-line name muted">{previewOf(job.payload)}</p>}
          </li>
        );
      })}
    </ul>
  );
}

/** A component of its own, so that the clock does not render the whole list every second. */
function Summary({ job: { line, isInterrupted, isAborting, blockedJobs, attempts = 0, failedAt, dueAt } }: { readonly job: JobRow }) {
  const parts = [
    isInterrupted && <strong class="warning">{texts.interrupted}</strong>,
    line !== undefined && (
      <>
        {texts.jobKey.toLowerCase()} <KeyLink line={line} />
      </>
    ),
    isAborting && <strong class="warning">{texts.aborting}</strong>,
    blockedJobs !== undefined && <strong class="warning">{texts.blocks(blockedJobs)}</strong>,
    attempts > 0 && texts.attemptCount(attempts),
    failedAt !== undefined && `${texts.failedAt.toLowerCase()} ${fromNow(failedAt)}`,
    dueAt !== undefined && `${texts.dueAt.toLowerCase()} ${fromNow(dueAt)}`,
  ];
  return <>{parts.filter(Boolean).flatMap((part, at) => (at === 0 ? [part] : [" · ", part]))}</>;
}

/** Leads to all jobs of the key. */
export function KeyLink({ line }: { readonly line: Bytes }) {
  const find = fromBase64(line);
  return (
    <a href={addressOf({ ...route.value, find, job: undefined })}>
      <u>{inWords(find)}</u>
    </a>
  );
}

export function fromNow(time: number): string {
  const now = memberNow.value;
  return time - now > 1000 ? texts.nextRunIn(duration((time - now) / 1000)) : ago(time, now);
}

function previewOf({ key, value, size: bytes }: KeyRow): string {
  if (isSecret(fromBase64(key))) return texts.opaquePayload("hidden", size(bytes));
  const start = fromBase64(value ?? "");
  const packed = toText(start) === undefined ? msgpackAsJson(start) : undefined;
  // Drop a final character that the truncation split.
  const readable = start.length < bytes ? start.replace(/[\xc0-\xff][\x80-\xbf]{0,3}$/, "") : (packed ?? start);
  return (recognise(readable).form === "hex" ? undefined : toText(readable)) ?? texts.opaquePayload("binary", size(bytes));
}
