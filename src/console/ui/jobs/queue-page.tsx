/** One work queue: its jobs by state, a search, and the open job. The URL holds the view. */
import { useEffect, useRef, useState } from "preact/hooks";
import { count } from "../bytes/amounts.ts";
import { type ByteText, shown, toBase64, typed } from "../bytes/byte-text.ts";
import { JOB_LISTS, type JobListName, type QueueName } from "../contract.ts";
import { addressOf } from "../member/address.ts";
import { useResponse } from "../member/polling.ts";
import { go, route } from "../member/route.ts";
import { KeyName } from "../parts/key-name.tsx";
import { ListState } from "../parts/list-state.tsx";
import { whenUnlocked } from "../parts/write-lock.tsx";
import {
  AllDeadDialog,
  CancelKeyDialog,
  type DeadJobs,
  isReadOnly,
  PauseDialog,
  type Pausing,
  type Reported,
  type Task,
  TaskDialog,
} from "./actions.tsx";
import { JobList } from "./job-list.tsx";
import { JobView } from "./job-view.tsx";
import { Pager, PER_PAGE } from "./pager.tsx";
import { SearchResults } from "./search-results.tsx";
import { texts } from "./texts.ts";

const EVERY_MS = 2000;
const ALL_DEAD = ["retryAllTxn", "discardAllTxn"] as const;

export function QueuePage({ prefix, name }: { readonly prefix: ByteText; readonly name: ByteText }) {
  const { tab, job, find } = route.value;
  const state = JOB_LISTS.find((one) => one === tab) ?? "dead";
  const queue: QueueName = { prefix: toBase64(prefix), name: toBase64(name) };
  const [position, setPosition] = useState({ state, rank: 0 });
  const rank = position.state === state ? position.rank : 0;
  const request = { ...queue, state, order: "newest" as const, rank, limit: find === undefined ? PER_PAGE : 0 };
  const list = useResponse("queue", request, { every: EVERY_MS });
  const { value, error, reload } = list;
  // The tabs and the pager stay while another page loads, so that they keep the focus.
  const latest = useRef(value);
  latest.current = value ?? latest.current;
  const counts = latest.current && { ...latest.current.counts, blocking: latest.current.blockedKeys };
  const isPaused = latest.current?.isPaused === true;
  const toggle = isPaused ? "resume" : "pause";

  const [task, setTask] = useState<Task>();
  const [dead, setDead] = useState<DeadJobs>();
  const [cancelled, setCancelled] = useState<ByteText>();
  const [pausing, setPausing] = useState<Pausing>();
  const [changed, setChanged] = useState(0);
  const [searches, setSearches] = useState(0);
  const [outcome, setOutcome] = useState<Reported>();
  const report = (text: string, paused?: Reported["paused"]): void => {
    setOutcome({ text, paused });
    setChanged(changed + 1);
    reload();
  };
  useEffect(() => {
    const paused = outcome?.paused;
    if (paused !== undefined && value !== undefined && Number(value.revision) >= paused.revision && value.isPaused !== paused.isPaused)
      setOutcome(undefined);
  }, [value]);
  const exists = latest.current?.exists;
  const label = isInterrupted(state, counts) ? texts.interruptedJobs : texts.jobLists[state];
  return (
    <div class="page queue-page">
      <header class="tools">
        <h1>
          <a class="back-link" href={addressOf({ page: "jobs", prefix })}>
            {texts.pages.jobs}
          </a>{" "}
          <span class="muted">/</span> <KeyName bytes={name} />
        </h1>
        {prefix !== "" && <span class="name muted">{shown(prefix)}</span>}
        {counts !== undefined && <span class={counts.workers === 0 ? "warning" : "muted"}>{texts.workerCount(counts.workers)}</span>}
        {isPaused && <strong class="warning">{texts.paused}</strong>}
        <a href={addressOf({ page: "keys", prefix: `${prefix}holdfast/queues/${name}/` })}>{texts.showKeys}</a>
        {exists === false && <strong class="warning">{texts.noSuchQueue}</strong>}
        {exists && (
          <button type="button" disabled={isReadOnly(queue)} onClick={() => whenUnlocked(() => setPausing(toggle))}>
            {texts.pausing[toggle].verb}
          </button>
        )}
        {outcome !== undefined && <Outcome outcome={outcome} />}
      </header>
      <div class={job === undefined ? "two-panels" : "two-panels opened"}>
        <section class="panel job-panel" aria-label={find === undefined ? label : texts.searchResults}>
          <div class="tabs">
            <Tabs counts={counts} current={find === undefined ? state : undefined} />
            <SearchField onSearch={() => setSearches(searches + 1)} />
          </div>
          {find !== undefined && (
            <SearchResults
              key={`${searches} ${find}`}
              queue={queue}
              text={find}
              choose={setTask}
              cancelKey={() => setCancelled(find)}
              changed={changed}
            />
          )}
          {find === undefined && counts !== undefined && (error === undefined || counts[state] > 0) && (
            <Pager state={state} rank={rank} total={counts[state]} move={(to) => setPosition({ state, rank: to })}>
              {state === "dead" && (
                <span class="buttons">
                  {ALL_DEAD.map((action) => (
                    <button
                      key={action}
                      type="button"
                      disabled={isReadOnly(queue)}
                      onClick={() => whenUnlocked(() => setDead({ action, count: counts.dead, revision: latest.current?.revision ?? "0" }))}
                    >
                      {texts.allDead[action].verb}
                    </button>
                  ))}
                </span>
              )}
            </Pager>
          )}
          <ListState of={list} count={value?.jobs.length ?? 0} />
          {state !== "dead" && value?.jobs.some(({ line }) => line !== undefined) && (
            <p class="muted">{state === "blocking" ? texts.blockedBy : texts.keyedLast}</p>
          )}
          {value !== undefined && (
            <JobList queue={queue} label={label} jobs={value.jobs} choose={setTask} showsState={state === "blocking"} />
          )}
        </section>
        {job !== undefined && <JobView key={job} queue={queue} id={job} choose={setTask} changed={changed} />}
      </div>
      {task !== undefined && <TaskDialog queue={queue} task={task} report={report} close={() => setTask(undefined)} />}
      {dead !== undefined && <AllDeadDialog queue={queue} dead={dead} report={report} close={() => setDead(undefined)} />}
      {cancelled !== undefined && <CancelKeyDialog queue={queue} line={cancelled} report={report} close={() => setCancelled(undefined)} />}
      {pausing !== undefined && <PauseDialog queue={queue} action={pausing} report={report} close={() => setPausing(undefined)} />}
    </div>
  );
}

interface TabsProps {
  readonly counts: Readonly<Record<JobListName | "workers", number>> | undefined;
  readonly current: JobListName | undefined;
}

/** A worker takes over the jobs of a dead one, so they stay active only if there is none. */
function isInterrupted(list: JobListName, counts: TabsProps["counts"]): boolean {
  return list === "active" && counts?.workers === 0 && counts.active > 0;
}

function Tabs({ counts, current }: TabsProps) {
  const { page, prefix, view } = route.value;
  return (
    <nav aria-label={texts.jobStates}>
      {JOB_LISTS.map((tab) => (
        <a key={tab} href={addressOf({ page, prefix, view, tab })} aria-current={tab === current ? "page" : undefined}>
          {isInterrupted(tab, counts) ? texts.interrupted : texts.jobCounts[tab]}{" "}
          <span class={(tab === "dead" || tab === "blocking") && counts?.[tab] ? "number bad" : "number"}>
            {counts && count(counts[tab])}
          </span>
        </a>
      ))}
    </nav>
  );
}

/** `onSearch` also reports a repeated search, which does not change the URL. */
function SearchField({ onSearch }: { readonly onSearch: () => void }) {
  const { find = "" } = route.value;
  const [text, setText] = useState(shown(find));
  useEffect(() => setText(shown(find)), [find]);
  const submit = (event: Event): void => {
    event.preventDefault();
    go({ find: typed(text.trim()) || undefined, job: undefined });
    onSearch();
  };
  return (
    <form onSubmit={submit}>
      <input
        type="search"
        value={text}
        aria-label={texts.findJob}
        placeholder={texts.findJob}
        spellcheck={false}
        onInput={(event) => setText(event.currentTarget.value)}
      />
      <button type="submit">{texts.find}</button>
    </form>
  );
}

/** Takes the focus, because the button that had it disappears with its job. */
function Outcome({ outcome }: { readonly outcome: { readonly text: string } }) {
  const element = useRef<HTMLSpanElement>(null);
  useEffect(() => element.current?.focus(), [outcome]);
  return (
    <span class="good at-end" role="status" ref={element} tabIndex={-1}>
      <span aria-hidden="true">✓</span> {outcome.text}
    </span>
  );
}
