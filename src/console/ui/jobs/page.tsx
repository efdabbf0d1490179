/** The Jobs page: the schedules and work queues of the client's recipes. */
import type { ComponentChildren } from "preact";
import { count } from "../bytes/amounts.ts";
import { type ByteText, fromBase64, shown, toBase64, typed } from "../bytes/byte-text.ts";
import { JOB_LISTS, JOB_STATES, type JobListName, type JobsResponse, type JobsRow } from "../contract.ts";
import { addressOf } from "../member/address.ts";
import { useFullPage } from "../member/full-pages.ts";
import type { Fresh } from "../member/polling.ts";
import { go, route } from "../member/route.ts";
import { Copyable } from "../parts/copy.tsx";
import { type Cursors, Paging, useCursors } from "../parts/cursor-paging.tsx";
import { KeyName } from "../parts/key-name.tsx";
import { ListState } from "../parts/list-state.tsx";
import { Table } from "../parts/table.tsx";
import { QueuePage } from "./queue-page.tsx";
import { SCHEDULE_COLUMNS, ScheduleCells } from "./schedule-cells.tsx";
import { texts } from "./texts.ts";

const EVERY_MS = 2000;
const SHOWN = 200;
const { waiting, delayed, active, dead, blocking, workers } = texts.jobCounts;
const QUEUE_COUNTS = [waiting, delayed, active, dead, blocking, workers];

export function JobsPage() {
  const { prefix, view } = route.value;
  return view === undefined ? <Overview prefix={prefix} /> : <QueuePage key={`${prefix} ${view}`} prefix={prefix} name={view} />;
}

function Overview({ prefix }: { readonly prefix: ByteText }) {
  const request = { prefix: toBase64(prefix), limit: SHOWN };
  const cursors = { schedules: useCursors(prefix), queues: useCursors(prefix) };
  const schedules = useFullPage("jobs", { kind: "schedules", ...request, ...cursors.schedules.page }, { every: EVERY_MS });
  const queues = useFullPage("jobs", { kind: "queues", ...request, ...cursors.queues.page }, { every: EVERY_MS });
  const found = new Set([...(schedules.value?.namespaces ?? []), ...(queues.value?.namespaces ?? [])].map(fromBase64));
  return (
    <div class="page">
      <Namespace prefix={prefix} others={[...found].filter((other) => other !== prefix)} />
      <Section
        title={texts.schedules}
        list={schedules}
        cursors={cursors.schedules}
        empty={texts.noSchedules}
        example={'schedule(client, "nightly", "0 3 * * *", report);'}
      >
        <Table label={texts.schedules} columns={[texts.lockName, ...SCHEDULE_COLUMNS, waiting, active, workers]} numbers={QUEUE_COUNTS}>
          {schedules.value?.rows.map((row) => (
            <Row
              key={row.name}
              row={row}
              href={addressOf({ page: "keys", prefix: `${prefix}holdfast/schedules/${fromBase64(row.name)}/` })}
            >
              <ScheduleCells row={row} />
              <td class="number">{count(row.waiting + row.delayed)}</td>
              <td class="number">{activeIn(row)}</td>
            </Row>
          ))}
        </Table>
      </Section>
      <Section
        title={texts.queues}
        list={queues}
        cursors={cursors.queues}
        empty={texts.noQueues}
        example={'new WorkQueue(client, "mails").work(sendMail);'}
      >
        <Table label={texts.queues} columns={[texts.lockName, ...QUEUE_COUNTS]} numbers={QUEUE_COUNTS}>
          {queues.value?.rows.map((row) => (
            <Row key={row.name} row={row} href={queueAddress(prefix, row, JOB_STATES.find((state) => row[state] > 0) ?? "waiting")}>
              <QueueCells row={row} prefix={prefix} />
            </Row>
          ))}
        </Table>
      </Section>
    </div>
  );
}

function Namespace({ prefix, others }: { readonly prefix: ByteText; readonly others: readonly ByteText[] }) {
  const submit = (event: Event & { readonly currentTarget: HTMLFormElement }): void => {
    event.preventDefault();
    go({ prefix: typed(String(new FormData(event.currentTarget).get("namespace"))) });
  };
  return (
    <form class="tools prefix-field" onSubmit={submit}>
      <label>
        {texts.namespace}
        <input key={prefix} name="namespace" defaultValue={shown(prefix)} placeholder={texts.noNamespace} autocomplete="off" />
      </label>
      {others.length > 0 && <span class="muted">{texts.otherNamespaces}</span>}
      {others.map((other) => (
        <a key={other} class="name" href={addressOf({ page: "jobs", prefix: other })}>
          {other === "" ? texts.noNamespace : <KeyName bytes={other} />}
        </a>
      ))}
    </form>
  );
}

interface SectionProps {
  readonly title: string;
  readonly list: Fresh<JobsResponse>;
  readonly cursors: Cursors;
  /** Shown with `example` if the list is empty. */
  readonly empty: string;
  readonly example: string;
  readonly children: ComponentChildren;
}

function Section({ title, list, cursors, empty, example, children }: SectionProps) {
  const { rows = [], next, restricted = false } = list.value ?? {};
  const isPaged = next !== undefined || cursors.page.from !== undefined;
  const none = (
    <>
      <p>{empty}</p>
      <Copyable text={example} />
    </>
  );
  return (
    <section class="panel padded" aria-label={title}>
      <h2>{title}</h2>
      <ListState of={list} count={rows.length} partial={isPaged && texts.onePage(rows.length)} restricted={restricted} empty={none} />
      {rows.length > 0 && children}
      <Paging cursors={cursors} next={next} />
    </section>
  );
}

/** A worker takes over the jobs of a dead one, so they stay active only if there is none. */
function activeIn({ active: jobs, workers: alive }: JobsRow): string {
  return jobs > 0 && alive === 0 ? texts.interruptedCount(jobs) : count(jobs);
}

function Row({ row, href, children }: { readonly row: JobsRow; readonly href: string; readonly children: ComponentChildren }) {
  const name = fromBase64(row.name);
  return (
    <tr>
      <th scope="row">
        <a class="name" href={href}>
          <KeyName bytes={name} />
        </a>{" "}
        {row.isPaused && <strong class="warning">{texts.paused}</strong>}
      </th>
      {children}
      <td class={row.workers === 0 ? "number warning" : "number"}>{row.workers === 0 ? texts.noWorkers : count(row.workers)}</td>
    </tr>
  );
}

function queueAddress(prefix: ByteText, row: JobsRow, tab: JobListName): string {
  return addressOf({ page: "jobs", prefix, view: fromBase64(row.name), tab });
}

function QueueCells({ row, prefix }: { readonly row: JobsRow; readonly prefix: ByteText }) {
  const counts = { ...row, blocking: row.blockedKeys };
  return (
    <>
      {JOB_LISTS.map((state) => (
        <td key={state} class="number">
          {counts[state] === 0 ? (
            0
          ) : (
            <a
              class={state === "dead" || state === "blocking" ? "bad" : undefined}
              href={queueAddress(prefix, row, state)}
              aria-label={`${texts.jobLists[state]} of ${shown(fromBase64(row.name))}: ${state === "active" ? activeIn(row) : count(counts[state])}`}
            >
              <u>{state === "active" ? activeIn(row) : count(counts[state])}</u>
            </a>
          )}
        </td>
      ))}
    </>
  );
}
