/** One job in full. It follows the job through its states. */
import type { ComponentChild } from "preact";
import { useLayoutEffect, useMemo, useRef } from "preact/hooks";
import { type ByteText, fromBase64 } from "../bytes/byte-text.ts";
import type { JobRow, KeyRow, QueueName } from "../contract.ts";
import { ValueView } from "../keys/value-view.tsx";
import { memberNow } from "../member/about.ts";
import { useFresh } from "../member/polling.ts";
import { go } from "../member/route.ts";
import { readKey } from "../member/writes.ts";
import { inWords } from "../parts/commands.ts";
import { ErrorMessage, Loading } from "../parts/error-message.tsx";
import { KeyName } from "../parts/key-name.tsx";
import { ListState } from "../parts/list-state.tsx";
import { JobButtons, type Task } from "./actions.tsx";
import { fromNow, KeyLink } from "./job-list.tsx";
import { msgpackAsJson } from "./msgpack.ts";
import { StackTrace } from "./stack-trace.tsx";
import { texts } from "./texts.ts";
import { useJob } from "./use-job.ts";
import { zonedMoment } from "./zoned-time.ts";

interface JobViewProps {
  readonly queue: QueueName;
  readonly id: ByteText;
  readonly choose: (task: Task) => void;
  /** A new value reloads the job. */
  readonly changed: unknown;
}

export function JobView({ queue, id, choose, changed }: JobViewProps) {
  const found = useJob(queue, id, changed);
  const heading = useRef<HTMLHeadingElement>(null);
  // On a narrow screen, the job replaces the list that had the focus.
  useLayoutEffect(() => {
    const before = document.activeElement;
    heading.current?.focus();
    // The list is visible again only after this render.
    return () => queueMicrotask(() => document.activeElement === document.body && before instanceof HTMLElement && before.focus());
  }, []);
  const job = found.value?.jobs[0];
  return (
    <section class="panel detail" aria-label={texts.jobNamed(inWords(id))}>
      <header>
        <h2 class="job-title name" ref={heading} tabIndex={-1}>
          <KeyName bytes={id} />
        </h2>
        <button type="button" class="quiet" aria-label={texts.close} onClick={() => go({ job: undefined })}>
          ✕
        </button>
      </header>
      <ListState of={found} count={job === undefined ? 0 : 1} empty={texts.jobGone} />
      {job !== undefined && (
        <>
          <Facts job={job} />
          {job.isInterrupted && <p class="muted">{texts.whyInterrupted(job.isAborting === true)}</p>}
          <JobButtons queue={queue} job={job} choose={choose} />
          {job.error !== undefined && (
            <>
              <h3>{texts.lastError}</h3>
              <p class="trouble job-error">{job.error}</p>
            </>
          )}
          {job.stack !== undefined && (
            <>
              <h3>{texts.stackTrace}</h3>
              <StackTrace text={job.stack} />
            </>
          )}
          {job.metadata !== undefined && (
            <>
              <h3>{texts.metadata}</h3>
              <FactList facts={job.metadata} />
            </>
          )}
          <h3>{texts.payload}</h3>
          {job.payload === undefined ? <p class="muted">{texts.noPayload}</p> : <Payload row={job.payload} />}
        </>
      )}
    </section>
  );
}

function Facts({ job }: { readonly job: JobRow }) {
  const { state, line, isOrdered, isAborting, blockedJobs, attempts, createdAt, dueAt, failedAt } = job;
  const when = (time: number | undefined): string | undefined =>
    time === undefined ? undefined : `${zonedMoment(time, memberNow.value)} (${fromNow(time)})`;
  const facts = [
    [
      texts.jobState,
      [
        job.isInterrupted ? texts.interrupted : texts.jobCounts[state],
        isAborting && texts.aborting,
        blockedJobs !== undefined && texts.blocks(blockedJobs),
      ]
        .filter(Boolean)
        .join(", "),
    ],
    [isOrdered ? texts.orderedKey : texts.jobKey, line && <KeyLink line={line} />],
    [texts.attempts, attempts],
    [texts.createdAt, when(createdAt)],
    [texts.dueAt, when(dueAt)],
    [texts.failedAt, when(failedAt)],
  ] as const;
  return <FactList facts={facts.filter(([, fact]) => fact !== undefined)} />;
}

function FactList({ facts }: { readonly facts: readonly (readonly [name: string, fact: ComponentChild])[] }) {
  return (
    <dl class="facts">
      {facts.map(([name, fact]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{fact}</dd>
        </div>
      ))}
    </dl>
  );
}

/** A payload never changes while its job exists, so it is read once. */
function Payload({ row }: { readonly row: KeyRow }) {
  const {
    value: found,
    error,
    at,
  } = useFresh(`${row.key} ${row.modRevision}`, (signal) => readKey(fromBase64(row.key), undefined, signal));
  const msgpack = useMemo(() => found && msgpackAsJson(found.value), [found]);
  if (found !== undefined) return <ValueView found={found} msgpack={msgpack} />;
  return error === undefined && at === 0 ? <Loading /> : <ErrorMessage error={error} />;
}
