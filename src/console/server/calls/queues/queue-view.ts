/** Reads the jobs of one work queue at one revision. The client's `QueueLayout` names their keys. */
import { type KeyString, utf8Text } from "../../../../base/bytes/bytes.ts";
import { endOfPrefix } from "../../../../base/bytes/range-end.ts";
import { type DeadRecord, jobRecord, QueueLayout, sortableTime } from "../../../../client/concurrency/jobs/layout.ts";
import type { KnownChange, StoreBrowser } from "../../../../mvcc/index.ts";
import type { JobRow, JobState } from "../../../ui/contract.ts";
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

/** Any client can write a job's keys, so nothing is assumed of their values. */
export function recordIn(value: Uint8Array | undefined): Pick<JobRow, "attempts" | "error" | "failedAt"> {
  if (value === undefined || value.length > RECORD_BYTES_MAX) return {};
  const { attempt, error, failedAt } = jobRecord<DeadRecord>(value);
  return { attempts: numberIn(attempt), error: typeof error === "string" ? error : undefined, failedAt: numberIn(failedAt) };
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

  rangeOf(state: JobState): KeyRange {
    if (state === "active" || state === "dead") return rangeOf(this.layout[state]);
    const [from, to] = rangeOf(this.layout.ready);
    const firstDelayed = (from + sortableTime(this.nowMs + 1)) as KeyString;
    return state === "waiting" ? [from, firstDelayed] : [firstDelayed, to];
  }

  stateOf(key: string): JobState {
    if (key.startsWith(this.layout.dead)) return "dead";
    if (key.startsWith(this.layout.active)) return "active";
    return key < this.rangeOf("delayed")[0] ? "waiting" : "delayed";
  }

  /**
   * The ID as it appears in keys. It has a slash if another program wrote a key that is not a
   * job's. `QueueLayout.idOf` would return the ID of some other job for that key.
   */
  idOf(key: string): string {
    const rest = key.slice(key.indexOf("/", this.layout.prefix.length) + 1);
    return key.startsWith(this.layout.dead) ? rest : rest.slice(rest.indexOf("/") + 1);
  }

  find(key: string | undefined): KnownChange | undefined {
    return key === undefined ? undefined : this.browser.find(key as KeyString);
  }

  /** Seeks each key, which skips the tombstones of finished jobs. A scan would visit them all. */
  async keys([from, to]: KeyRange, rank: number, limit: number): Promise<KnownChange[]> {
    const found: KnownChange[] = [];
    for (let next = from; found.length < limit; ) {
      const change = this.find(await this.browser.keyAt(next, to, found.length === 0 ? rank : 0));
      if (change === undefined) break;
      found.push(change);
      next = `${change.key}\0` as KeyString;
    }
    return found;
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
    return position && `${this.layout.ready}${utf8Text(position.subarray(0, RECORD_BYTES_MAX))}/${id}`;
  }

  /** Describes the jobs of these `ready`, `active` or `dead` keys. */
  async rows(changes: readonly KnownChange[]): Promise<JobRow[]> {
    const rows: JobRow[] = [];
    for (const change of changes) {
      const { key, main } = change;
      const [id, state] = [this.idOf(key), this.stateOf(key)];
      const payload = this.find(this.layout.jobs + id);
      rows.push({
        id: encoded(plainId(id)),
        state,
        key: encoded(key),
        modRevision: String(main),
        ...recordIn(await this.valueOf(change)),
        dueAt: key.startsWith(this.layout.ready) ? numberIn(this.layout.dueAtOf(key)) : undefined,
        payload: payload && (await rowsOf(this.browser, this.budget, [payload], PAYLOAD_BYTES))[0],
      });
    }
    return rows;
  }
}
