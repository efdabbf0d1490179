/** Reads the jobs of one work queue at one revision. The client's `QueueLayout` names their keys. */
import { EMPTY_BYTES, type KeyString, utf8Text } from "../../../../base/bytes/bytes.ts";
import { endOfPrefix } from "../../../../base/bytes/range-end.ts";
import { type DeadRecord, jobRecord } from "../../../../client/jobs/job-record.ts";
import { QueueLayout } from "../../../../client/jobs/layout.ts";
import { stateOf, stateRanges } from "../../../../client/jobs/states.ts";
import type { KnownChange, StoreBrowser } from "../../../../mvcc/index.ts";
import type { JobListName, JobRow, JobState, QueueStatus } from "../../../ui/contract.ts";
import type { ConsoleContext } from "../../console.contract.ts";
import { type CallBudget, rowsOf, withReadView } from "../call-budget.ts";
import { type ConsoleCore, Reader } from "../console-core.ts";
import { encoded, type Fields, wrongRequest } from "../request.ts";
import { plainId } from "./job-id.ts";

/** The client's records are far smaller. A longer value is not parsed, because that cannot yield. */
const RECORD_BYTES_MAX = 16 * 1024;
const PAYLOAD_BYTES = 1024;
/** The largest value that a Date can hold. */
const NUMBER_MAX = 8.64e15;
const SCANNED_KEYS = 1024;

export type KeyRange = readonly [from: KeyString, to: KeyString];

/** Reads the fields of `QueueName`. The layout's keys have one character per byte. */
export function layoutIn(fields: Fields): QueueLayout {
  const [namespace = "", name = ""] = [fields.bytes("prefix"), fields.bytes("name")];
  if (name === "" || name.includes("/")) throw wrongRequest('"name" must be the name of a queue, which is not empty and has no "/"');
  return new QueueLayout(`${namespace}holdfast/queues/${name}/`);
}

/**
 * Runs `work` for a caller who may read all keys of the queue.
 * @throws permission-denied, whether or not the queue exists
 */
export async function withQueue<Result extends object>(
  core: ConsoleCore,
  context: ConsoleContext,
  layout: QueueLayout,
  work: (view: QueueView) => Promise<Result>,
): Promise<Result & { readonly revision: string }> {
  const reader = await Reader.of(core, context);
  reader.require(...rangeOf(layout.prefix));
  return withReadView(core, context, undefined, async (browser, budget) => {
    const result = await work(new QueueView(browser, budget, layout, core.member.clock.wallMs()));
    reader.confirm();
    return { revision: String(browser.revision), ...result };
  });
}

export function rangeOf(folder: string): KeyRange {
  return [folder as KeyString, endOfPrefix(folder as KeyString)];
}

function countIn(browser: StoreBrowser, folders: readonly string[]): number {
  return folders.reduce((sum, folder) => sum + browser.countNow(...rangeOf(folder)), 0);
}

export function statusOf(browser: StoreBrowser, { paused, deadOrdered, timedOrdered }: QueueLayout): QueueStatus {
  return { isPaused: browser.find(paused as KeyString) !== undefined, blockedKeys: countIn(browser, [deadOrdered, timedOrdered]) };
}

type RecordFields = Pick<JobRow, "attempts" | "error" | "stack" | "failedAt" | "createdAt" | "metadata">;

/** Any client can write a job's keys, so nothing is assumed of their values. */
export function recordIn(value: Uint8Array | undefined): RecordFields {
  if (value === undefined || value.length > RECORD_BYTES_MAX) return {};
  const { attempt, error, stack, failedAt, createdAt, metadata } = jobRecord<DeadRecord>(value);
  const times = { failedAt: numberIn(failedAt), createdAt: numberIn(createdAt) };
  return { attempts: numberIn(attempt), error: textIn(error), stack: textIn(stack), ...times, metadata: textsIn(metadata) };
}

function textsIn(value: unknown): JobRow["metadata"] {
  const texts = typeof value === "object" ? Object.entries(value ?? {}).filter(([, text]) => typeof text === "string") : [];
  return texts.length === 0 ? undefined : (texts as [string, string][]);
}

function textIn(value: unknown): string | undefined {
  return typeof value === "string" ? value : undefined;
}

function numberIn(value: unknown): number | undefined {
  return typeof value === "number" && Math.abs(value) <= NUMBER_MAX ? value : undefined;
}

export class QueueView {
  readonly browser: StoreBrowser;
  readonly budget: CallBudget;
  readonly layout: QueueLayout;
  readonly nowMs: number;

  constructor(browser: StoreBrowser, budget: CallBudget, layout: QueueLayout, nowMs: number) {
    this.browser = browser;
    this.budget = budget;
    this.layout = layout;
    this.nowMs = nowMs;
  }

  /** The folders of dead jobs, which are adjacent. */
  get dead(): KeyRange {
    return [this.layout.deadKeyed as KeyString, rangeOf(this.layout.dead)[1]];
  }

  rangesOf(list: JobListName): readonly KeyRange[] {
    if (list === "dead") return [this.dead];
    if (list === "blocking") return [this.layout.deadOrdered, this.layout.timedOrdered].map(rangeOf);
    const ranges = Object.values(stateRanges(this.layout, this.nowMs)).flat();
    return ranges.filter(([state]) => state === list).map(([, from, to]) => [from as KeyString, to as KeyString]);
  }

  stateOf(key: string): JobState {
    return stateOf(this.layout, key, this.nowMs);
  }

  /** A worker would take a key with more or fewer slashes for another job's. */
  isJob(key: string): boolean {
    const [, ...rest] = key.slice(this.layout.prefix.length).split("/");
    return key.startsWith(this.layout.prefix) && this.layout.folderOf(key)?.segments.length === rest.length - 1 && !rest.includes("");
  }

  /**
   * The ID as it appears in keys. It has a slash if another program wrote a key that is not a
   * job's. `QueueLayout.idOf` would return the ID of some other job for that key.
   */
  idOf(key: string): string {
    const [, ...rest] = key.slice(this.layout.prefix.length).split("/");
    return rest.slice(Math.min(this.layout.folderOf(key)?.segments.length ?? 0, rest.length - 1)).join("/");
  }

  find(key: string | undefined): KnownChange | undefined {
    return key === undefined ? undefined : this.browser.find(key as KeyString);
  }

  /** Seeks each key, which skips the tombstones of finished jobs. A scan would visit them all. */
  async keys([from, to]: KeyRange, rank: number, limit: number): Promise<KnownChange[]> {
    const found: KnownChange[] = [];
    for (let next = from; found.length < limit;) {
      const change = this.find(await this.browser.keyAt(next, to, found.length === 0 ? rank : 0));
      if (change === undefined) break;
      found.push(change);
      next = `${change.key}\0` as KeyString;
    }
    return found;
  }

  /** One page of the jobs in a state. Those with a key follow those without. */
  async page(state: JobListName, rank: number, limit: number): Promise<KnownChange[]> {
    const found: KnownChange[] = [];
    let skipped = 0;
    for (const range of this.rangesOf(state)) {
      found.push(...(await this.keys(range, Math.max(0, rank - skipped), limit - found.length)));
      skipped += this.browser.countNow(...range);
    }
    return found;
  }

  lineOf(key: string, value: Uint8Array | undefined): string | undefined {
    return this.layout.lineOf(key, value?.subarray(0, RECORD_BYTES_MAX));
  }

  placeOf(key: string, value: Uint8Array | undefined): string {
    return this.layout.placeOf(key, jobRecord<DeadRecord>(value?.subarray(0, RECORD_BYTES_MAX) ?? EMPTY_BYTES));
  }

  /** The value, cut to a length that is safe to parse. */
  async recordAt(change: KnownChange): Promise<Uint8Array> {
    return (await this.valueOf(change))?.subarray(0, RECORD_BYTES_MAX) ?? EMPTY_BYTES;
  }

  async *deadBatches(): AsyncGenerator<readonly KnownChange[]> {
    for (let [from, to] = this.dead; ;) {
      const jobs = await this.browser.keys(from, to, SCANNED_KEYS);
      yield jobs;
      if (jobs.length < SCANNED_KEYS) return;
      from = `${jobs.at(-1)?.key}\0` as KeyString;
    }
  }

  async valueOf(change: KnownChange): Promise<Uint8Array | undefined> {
    let value: Uint8Array | undefined;
    await this.browser.pairs([change], (pair) => {
      value = pair?.valueBytes;
    });
    return value;
  }

  /** The `ready` key that the job's hint names. It may no longer exist. */
  async hintedKey(id: string): Promise<string | undefined> {
    const hint = this.find(this.layout.due + id);
    const position = hint && (await this.valueOf(hint));
    return position && this.layout.hintedKey(id, utf8Text(position.subarray(0, RECORD_BYTES_MAX)));
  }

  /** Describes the jobs of these `ready`, `active` or `dead` keys. */
  async rows(changes: readonly KnownChange[]): Promise<JobRow[]> {
    const rows: JobRow[] = [];
    for (const change of changes) {
      const { key, main } = change;
      const [id, state] = [this.idOf(key), this.stateOf(key)];
      const payload = this.find(this.layout.jobs + id);
      const value = await this.valueOf(change);
      const line = this.lineOf(key, value);
      const due = state === "dead" ? undefined : this.find(this.layout.due + id);
      rows.push({
        id: encoded(plainId(id)),
        state,
        key: encoded(key),
        modRevision: String(main),
        ...recordIn(value),
        line: line && encoded(plainId(line)),
        isOrdered: this.layout.isOrdered(key),
        ...(due !== undefined && value !== undefined && this.layout.hasAbort(key, value, await this.valueOf(due)) && { isAborting: true }),
        ...(state === "active" && !this.#hasWorker(key) && { isInterrupted: true }),
        blockedJobs: line !== undefined && this.layout.blocksLine(key) ? this.#waitingIn(line) : undefined,
        dueAt: state === "waiting" || state === "delayed" ? numberIn(this.layout.dueAtOf(key)) : undefined,
        payload: payload && (await rowsOf(this.browser, this.budget, [payload], PAYLOAD_BYTES))[0],
      });
    }
    return rows;
  }

  /** In every folder of active jobs, the worker is the first segment. */
  #hasWorker(key: string): boolean {
    const [, worker] = key.slice(this.layout.prefix.length).split("/");
    return this.find(this.layout.workers + worker) !== undefined;
  }

  #waitingIn(line: string): number {
    const { waiting, waitingOrdered } = this.layout;
    return countIn(this.browser, [`${waiting}${line}/`, `${waitingOrdered}${line}/`]);
  }
}
