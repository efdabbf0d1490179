/**
 * Orders waiting work: first the client that has used least, and then its flow that has used least.
 *
 * Invariants:
 * 1. Nothing starves. At each of the three levels (client, flow, work), one of `ROTATION` choices
 *    goes to the entry that has waited longest.
 * 2. The work of one flow and client keeps its order, unless the caller requests the newest.
 */
import type { Flow, Usage } from "./flow.ts";
import type { UsageLedger } from "./usage-ledger.ts";

/** Under overload, the oldest work often expires after its start, which wastes this choice. */
export const ROTATION = 16;

/** In a longer line, an entry with up to twice the least usage is good enough. */
const SEARCHED_MAX = 64;

export interface Ticket {
  readonly flow: Flow;
  /** The flow's client when the work was queued. */
  readonly client: string;
}

interface Line<Entry> {
  usage: Usage;
  /** The longest wait comes first. */
  readonly entries: Entry[];
  choices: number;
  /** The least usage that the last search found, or that has been added since. */
  leastMs: number;
}

interface ClientLine<Work> extends Line<Line<Work>> {
  readonly flows: Map<Flow, Line<Work>>;
}

export class FairQueue<Work extends Ticket> {
  size = 0;
  readonly #ledger: UsageLedger;
  readonly #clients = new Map<string, ClientLine<Work>>();
  readonly #all: Line<ClientLine<Work>> = { usage: { usedMs: 0 }, entries: [], choices: 0, leastMs: 0 };

  constructor(ledger: UsageLedger) {
    this.#ledger = ledger;
  }

  hasClient(flow: Flow): boolean {
    return this.#clients.has(flow.client);
  }

  has(flow: Flow): boolean {
    return this.#clients.get(flow.client)?.flows.has(flow) === true;
  }

  add(work: Work): void {
    let client = this.#clients.get(work.client);
    if (client === undefined) {
      client = { usage: this.#ledger.of(work.client), entries: [], choices: 0, leastMs: 0, flows: new Map() };
      this.#clients.set(work.client, client);
      join(this.#all, client);
    }
    let flow = client.flows.get(work.flow);
    if (flow === undefined) {
      flow = { usage: work.flow, entries: [], choices: 0, leastMs: 0 };
      client.flows.set(work.flow, flow);
      join(client, flow);
    }
    flow.entries.push(work);
    this.size += 1;
  }

  /** With `isNewestFirst`, a flow's newest work goes first, and the newest of equal flows. */
  take(isNewestFirst = false): Work | undefined {
    if (this.size === 0) return undefined;
    const client = choose(this.#all, isNewestFirst);
    const flow = choose(client, isNewestFirst);
    const work = (isNewestFirst && !rotates(flow) ? flow.entries.pop() : flow.entries.shift()) as Work;
    // The ledger may have forgotten a client that has waited long.
    client.usage = this.#ledger.of(work.client);
    this.#removed(work, client, flow);
    return work;
  }

  /** False if it is not queued. */
  delete(work: Work): boolean {
    const client = this.#clients.get(work.client);
    const flow = client?.flows.get(work.flow);
    const at = flow?.entries.indexOf(work) ?? -1;
    if (client === undefined || flow === undefined || at < 0) return false;
    flow.entries.splice(at, 1);
    this.#removed(work, client, flow);
    return true;
  }

  #removed(work: Work, client: ClientLine<Work>, flow: Line<Work>): void {
    this.size -= 1;
    if (flow.entries.length > 0) return;
    client.flows.delete(work.flow);
    remove(client.entries, flow);
    if (client.entries.length > 0) return;
    this.#clients.delete(work.client);
    remove(this.#all.entries, client);
  }
}

function rotates(line: Line<unknown>): boolean {
  line.choices += 1;
  return line.choices % ROTATION === 0;
}

/** Moves the chosen entry to the end of the line. */
function choose<Entry extends Line<unknown>>(line: Line<Entry>, isNewestFirst: boolean): Entry {
  const { entries } = line;
  if (entries.length === 1) return entries[0] as Entry;
  const at = rotates(line) ? 0 : leastUsed(line, isNewestFirst);
  const chosen = (at === 0 ? entries.shift() : entries.splice(at, 1)[0]) as Entry;
  entries.push(chosen);
  return chosen;
}

/** A heap would not do, because usage changes while an entry waits. */
function leastUsed(line: Line<Line<unknown>>, isNewestFirst: boolean): number {
  const { entries } = line;
  const isExact = entries.length <= SEARCHED_MAX || isNewestFirst || line.choices % SEARCHED_MAX === 1;
  const enoughMs = isExact ? -1 : 2 * line.leastMs;
  let least = 0;
  let leastMs = Number.POSITIVE_INFINITY;
  for (let at = 0; at < entries.length; at += 1) {
    const { usedMs } = (entries[at] as Line<unknown>).usage;
    if (usedMs <= enoughMs) return at;
    if (usedMs > leastMs || (usedMs === leastMs && !isNewestFirst)) continue;
    least = at;
    leastMs = usedMs;
  }
  line.leastMs = leastMs;
  return least;
}

function join<Entry extends Line<unknown>>(line: Line<Entry>, entry: Entry): void {
  line.entries.push(entry);
  line.leastMs = Math.min(line.leastMs, entry.usage.usedMs);
}

function remove<Entry>(entries: Entry[], entry: Entry): void {
  if (entries.at(-1) === entry) entries.pop();
  else entries.splice(entries.indexOf(entry), 1);
}
