/** Lists the jobs of a queue by state and by line, at one revision. */
import type { State } from "../../layouts/job-folders.ts";
import type { RecordClient } from "../concurrency/records.ts";
import type { CallOptions } from "../deadline.ts";
import { op } from "../kv/txn.ts";
import type { KeyValue } from "../values/coding.ts";
import { type DeadRecord, jobRecord } from "./job-record.ts";
import type { QueueLayout } from "./layout.ts";
import { type LineFinder, type LineMap, PAGE_SIZE } from "./line-map.ts";
import type { FoundJob } from "./lookup.ts";
import { endOf, STATES, type StateRange, stateRanges } from "./states.ts";

export interface JobFilter {
  readonly state: State | "blocking" | undefined;
  readonly line: string | undefined;
}

export interface JobReader {
  readonly client: RecordClient;
  readonly layout: QueueLayout;
  readonly lines: LineMap;
}

type Entry = KeyValue<Uint8Array>;

export async function* listJobs(
  reader: JobReader,
  filter: JobFilter,
  nowMs: number,
  options: CallOptions,
): AsyncGenerator<Omit<FoundJob, "folder">> {
  const { client, layout } = reader;
  const finder = await reader.lines.now(options);
  const { revision } = finder;

  async function* keysIn(range: StateRange): AsyncGenerator<string> {
    const [state, from] = range;
    const placed: [place: string, key: string][] = [];
    for await (const { key, value, modRevision } of entriesIn(reader, range, filter.line, finder, options)) {
      // These folders are not in the order of their jobs.
      if (state === "dead") placed.push([layout.placeOf(key, jobRecord<DeadRecord>(value)), key]);
      else if (from === layout.unsorted) placed.push([layout.waitingKey(key, modRevision), key]);
      else yield key;
    }
    for (const [, key] of placed.sort(([a], [b]) => Number(a > b) - Number(a < b))) yield key;
  }

  for (const range of rangesFor(layout, filter, nowMs)) {
    for await (const key of keysIn(range)) {
      const id = layout.idOf(key);
      const txn = client.txn().do(...[key, layout.jobs + id, layout.due + id].map((one) => op.get(one, { revision })));
      const [entry, payload, due] = (await txn.commit(options)).results;
      if (entry !== undefined && payload !== undefined)
        yield { entry, payload: payload.value, isAborted: layout.hasAbort(key, entry.value, due?.value) };
    }
  }
}

export async function* entriesIn(
  { client, layout }: JobReader,
  [, ...range]: StateRange,
  line: string | undefined,
  { revision, narrow }: LineFinder,
  options: CallOptions,
): AsyncGenerator<Entry> {
  for (const [first, end] of line === undefined ? [range] : await narrow(range, line)) {
    for (let from = first, more = true; more;) {
      const page = await client.range(from, { ...options, revision, end, limit: PAGE_SIZE });
      yield* page.kvs.filter(({ key, value }) => line === undefined || layout.lineOf(key, value) === line);
      [from, more] = [`${page.kvs.at(-1)?.key}\0`, page.more];
    }
  }
}

export function rangesFor(layout: QueueLayout, { state, line }: JobFilter, nowMs: number): StateRange[] {
  const { keyless, keyed, ordered } = stateRanges(layout, nowMs);
  const ranges = [...(line === undefined ? keyless : []), ...keyed, ...ordered]
    .filter(([its, from]) => (state === "blocking" ? layout.blocksLine(from) : its === (state ?? its)))
    .sort(([a], [b]) => STATES.indexOf(a) - STATES.indexOf(b));
  return ranges.map(([its, from, end]) => {
    const isByLine = line !== undefined && (from === layout.waiting || from === layout.waitingOrdered);
    return isByLine ? [its, `${from}${line}/`, endOf(`${from}${line}/`)] : [its, from, end];
  });
}
