/**
 * Counts the work queues and schedules in the store, for the metrics and the console's header.
 * `src/client/jobs/layout.ts` describes their keys.
 */
import { settlesWithin } from "../../base/async/waiting.ts";
import { bytesOfKey, type KeyString, utf8Text } from "../../base/bytes/bytes.ts";
import { endOfPrefix, OPEN_END } from "../../base/bytes/range-end.ts";
import { blocksLine, dueAtIn, isReady, JOB_FOLDERS, QUEUE_KEYS, sortableTime } from "../../layouts/job-folders.ts";
import type { StoreBrowser } from "../../mvcc/index.ts";
import type { ServiceCore } from "../../server/services/core.ts";

const KINDS = ["queues", "schedules"] as const;
const FOLDERS_MAX = 200;
const RECORD_BYTES_MAX = 16 * 1024;
const SAMPLED_LINES = 1000;
const SLICE_MS = 2;
/** A queue can be in any namespace, so finding all scans every key. That takes 1/200 of the time. */
const SEARCHES_APART = 200;
const SEARCH_PAUSE_MS_MAX = 300_000;

interface Folder {
  readonly kind: (typeof KINDS)[number];
  readonly prefix: KeyString;
  /** Preceded by its namespace. */
  readonly name: string;
}

export interface JobCounts {
  readonly waiting: number;
  readonly delayed: number;
  readonly active: number;
  readonly dead: number;
  readonly workers: number;
}

export interface JobFolder extends Folder, JobCounts {
  /** How long the oldest waiting job has been due. */
  readonly oldestMs: number;
  /** Failed attempts. */
  readonly failures: number;
  readonly completions: number;
  /** The total time that the handlers of the completed jobs took. */
  readonly runMs: number;
  /** Keys that wait for an ordered job that is delayed or dead. */
  readonly blockedKeys: number;
  /** The calls of `onGiveUp` that have not ended. */
  readonly notices: number;
  readonly isPaused: boolean;
  readonly missedRuns: number;
  readonly overdueMs: number;
  /** The schedule's last finished run has used up its attempts. */
  readonly isFailing: boolean;
}

type Core = Pick<ServiceCore, "clock" | "logger" | "reading" | "yieldNow">;

export class JobCensus {
  readonly #core: Core;
  #folders: readonly Folder[] = [];
  #searchAtMs = Number.NEGATIVE_INFINITY;
  #latest: readonly JobFolder[] = [];
  #counting: Promise<void> | undefined;

  constructor(core: Core) {
    this.#core = core;
  }

  /** Returns the previous result if counting fails or takes longer than `withinMs`. */
  async read(withinMs: number): Promise<readonly JobFolder[]> {
    this.#counting ??= this.#count()
      .catch((error: unknown) => this.#core.logger.debug({ error: String(error) }, "failed to count the jobs"))
      .finally(() => {
        this.#counting = undefined;
      });
    await settlesWithin(this.#core.clock, withinMs, this.#counting);
    return this.#latest;
  }

  async #count(): Promise<void> {
    const { clock } = this.#core;
    const startedMs = clock.monotonicMs();
    let yieldedMs = startedMs;
    const maybeYield = async (): Promise<void> => {
      if (clock.monotonicMs() - yieldedMs < SLICE_MS) return;
      await this.#core.yieldNow();
      yieldedMs = clock.monotonicMs();
    };
    await this.#core.reading(undefined, async ({ store }) => {
      const browser = store.browse(0, maybeYield);
      try {
        if (startedMs >= this.#searchAtMs) {
          this.#folders = (await Promise.all(KINDS.map((kind) => foldersOf(browser, kind)))).flat();
          this.#searchAtMs = startedMs + Math.min(SEARCH_PAUSE_MS_MAX, SEARCHES_APART * (yieldedMs - startedMs));
        }
        const counted: JobFolder[] = [];
        for (const folder of this.#folders) counted.push(await describe(browser, folder, clock.wallMs()));
        this.#latest = counted;
      } finally {
        browser.close();
      }
    });
  }
}

async function foldersOf(browser: StoreBrowser, kind: Folder["kind"]): Promise<Folder[]> {
  const marker = `holdfast/${kind}/`;
  const part = {
    find: (text: string, begin: number) => text.indexOf(marker, begin),
    length: marker.length,
  };
  const folders: Folder[] = [];
  for (let from = "" as KeyString; folders.length < FOLDERS_MAX;) {
    const [key] = (await browser.search(from, OPEN_END, part, 1, () => false)).keys;
    if (key === undefined) break;
    const prefix = key.slice(0, key.indexOf("/", key.indexOf(marker) + marker.length) + 1) as KeyString;
    if (prefix !== "") folders.push({ kind, prefix, name: utf8Text(bytesOfKey(prefix.replace(marker, "").slice(0, -1) as KeyString)) });
    from = prefix === "" ? (`${key}\0` as KeyString) : endOfPrefix(prefix);
  }
  return folders;
}

export function countsOf(browser: StoreBrowser, folder: KeyString, nowMs: number): JobCounts {
  const countIn = (path: string, from = ""): number =>
    browser.countNow((folder + path + from) as KeyString, endOfPrefix((folder + path) as KeyString));
  const counts = { waiting: 0, delayed: 0, active: 0, dead: 0, workers: countIn(QUEUE_KEYS.workers) };
  for (const { name, state } of JOB_FOLDERS) {
    const delayed = state === "by-time" ? countIn(`${name}/`, sortableTime(nowMs + 1)) : 0;
    counts.delayed += delayed;
    counts[state === "by-time" ? "waiting" : state] += countIn(`${name}/`) - delayed;
  }
  return counts;
}

/** The earliest due time, at most `nowMs`. Lines are not sorted by time, so many are sampled. */
async function oldestDueAt(browser: StoreBrowser, folder: KeyString, nowMs: number): Promise<number> {
  const keyIn = (prefix: string, from = prefix, rank = 0): Promise<KeyString | undefined> =>
    browser.keyAt(from as KeyString, endOfPrefix(prefix as KeyString), rank);
  let oldest = nowMs;
  for (const ready of JOB_FOLDERS.filter(isReady)) {
    const path = `${folder}${ready.name}/` as KeyString;
    const segmentsOf = (key: string | undefined): string[] => key?.slice(path.length).split("/") ?? [];
    const lookAt = async (prefix: string): Promise<void> => {
      oldest = Math.min(oldest, dueAtIn(ready, segmentsOf(await keyIn(prefix))) || nowMs);
    };
    if (ready.segments[0] !== "line") {
      await lookAt(path);
      continue;
    }
    const stride = Math.floor(browser.countNow(path, endOfPrefix(path)) / SAMPLED_LINES);
    let key = await keyIn(path);
    for (let lines = 0; key !== undefined && lines < SAMPLED_LINES; lines += 1) {
      const line = `${path}${segmentsOf(key)[0]}/` as KeyString;
      await lookAt(line);
      key = await keyIn(path, endOfPrefix(line), stride);
    }
  }
  return oldest;
}

async function describe(browser: StoreBrowser, folder: Folder, nowMs: number): Promise<JobFolder> {
  const key = (name: string): KeyString => (folder.prefix + name) as KeyString;
  const revisionOf = (name: string): number => browser.find(key(name))?.main ?? 0;
  const { dropped, next } = Object(await jsonAt(browser, key("state"))) as Record<string, unknown>;
  const { count, ms } = Object(await jsonAt(browser, key(QUEUE_KEYS.totals))) as Record<string, unknown>;
  const countIn = (name: string): number => browser.countNow(key(name), endOfPrefix(key(name)));
  return {
    ...folder,
    ...countsOf(browser, folder.prefix, nowMs),
    oldestMs: nowMs - (await oldestDueAt(browser, folder.prefix, nowMs)),
    failures: numberOr(0, await jsonAt(browser, key(QUEUE_KEYS.failures))),
    completions: numberOr(0, count),
    runMs: numberOr(0, ms),
    blockedKeys: JOB_FOLDERS.filter(blocksLine).reduce((sum, { name }) => sum + countIn(`${name}/`), 0),
    notices: countIn(QUEUE_KEYS.givenUp),
    isPaused: revisionOf(QUEUE_KEYS.paused) > 0,
    missedRuns: numberOr(0, dropped),
    overdueMs: Math.max(0, nowMs - numberOr(nowMs, next)),
    isFailing: revisionOf("last-failure") > revisionOf("last-success"),
  };
}

/** Any client can write these keys, so nothing is assumed of their values. */
async function jsonAt(browser: StoreBrowser, key: KeyString): Promise<unknown> {
  const change = browser.find(key);
  if (change === undefined) return undefined;
  let text = "";
  await browser.pairs([change], (pair) => {
    if (pair !== undefined) text = utf8Text(pair.valueBytes.subarray(0, RECORD_BYTES_MAX));
  });
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

function numberOr(otherwise: number, value: unknown): number {
  return typeof value === "number" ? value : otherwise;
}
