/**
 * What `restore-prefix` and the console bring back: data, but neither ownership nor finished work.
 * Keys have one character per byte, and may begin with a client's namespace. The keys of a job are
 * described in client/jobs/layout.ts.
 */
import { TextMap } from "../base/collections/text-map.ts";
import {
  asLine,
  FOLDERS,
  folderNamed,
  isReady,
  type JobFolder,
  placeAt,
  QUEUE_KEYS,
  REVISION_DIGITS,
  sortableTime,
} from "./job-folders.ts";

export const LEFT_OUT = {
  ownership: "a lock, an election or a worker",
  schedule: "the state of a schedule",
  finished: "a job that may have finished",
  index: "a collection's index, which follows its records; rebuild() repairs it",
  queued: "a job that is in its queue",
} as const;

export type LeftOut = keyof typeof LEFT_OUT;

const QUEUE = /^.*holdfast\/queues\/[^/]+\//s;

export interface JobKey {
  readonly queue: string;
  /** The payload, the hint, or the key that holds the job's state. */
  readonly role: "jobs" | "due" | "ready" | "active" | "dead";
  readonly folder?: JobFolder;
  readonly segments: Partial<Record<JobFolder["segments"][number], string>>;
  readonly id: string;
  readonly payload: string;
}

export function jobKeyOf(key: string): JobKey | undefined {
  const queue = QUEUE.exec(key)?.[0];
  if (queue === undefined) return undefined;
  const [name = "", ...values] = key.slice(queue.length).split("/");
  const id = values.pop();
  const folder = folderNamed(name);
  if (!id || values.length !== (folder?.segments.length ?? 0) || values.includes("")) return undefined;
  const job = { queue, id, payload: queue + QUEUE_KEYS.jobs + id, segments: {} };
  if (folder === undefined) return name === "jobs" || name === "due" ? { ...job, role: name } : undefined;
  const segments = Object.fromEntries(folder.segments.map((segment, at) => [segment, values[at]]));
  return { ...job, folder, segments, role: isReady(folder) ? "ready" : folder.state === "dead" ? "dead" : "active" };
}

/** The prefix whose keys {@link JobFates} must see: part of a queue is widened to all of it. */
export function scopeOf(prefix: string): string {
  return QUEUE.exec(prefix)?.[0] ?? prefix;
}

/** Why an undo must neither write nor delete this key. etcd's recipes name a key after its lease. */
export function ownedAs(key: string, lease: bigint): LeftOut | undefined {
  const name = key.slice(key.lastIndexOf("/") + 1);
  if (lease !== 0n && (name === lease.toString(16) || name === String(lease))) return "ownership";
  // A restored notice would let `onGiveUp` commit its writes a second time.
  if (QUEUE.test(key) && [QUEUE_KEYS.taken, QUEUE_KEYS.givenUp].some((name) => key.startsWith(scopeOf(key) + name))) return "ownership";
  return /holdfast\/schedules\/[^/]+\//.test(key) ? "schedule" : undefined;
}

/**
 * A job that was running or blocked its line returns to the front, because no worker has it. An
 * unsorted job gets the place of the revision that added it, because the restore gives it a new one.
 */
export function restoredKey(key: string, modRevision: number): string {
  const job = jobKeyOf(key);
  if (job?.folder === undefined) return key;
  const { queue, folder, segments, id } = job;
  const pathIn = ({ name }: JobFolder): string => `${queue}${name}/${segments.line}/`;
  if (folder === FOLDERS.unsorted) return `${pathIn(FOLDERS.waitingOrdered)}${placeAt(modRevision, `${segments.position}`)}/${id}`;
  if (folder.state !== "active" && folder !== FOLDERS.timedOrdered) return key;
  const front = `${sortableTime(0)}-0000/${id}`;
  if (folder.kind === "keyless") return `${queue}${FOLDERS.ready.name}/${front}`;
  return pathIn(folder.kind === "keyed" ? FOLDERS.waiting : FOLDERS.waitingOrdered) + front;
}

export interface RestoredRow {
  readonly key: string;
  readonly value: string;
}

/**
 * An ordered job's place begins with the revision that added it, so new jobs would overtake those from
 * a cluster with higher revisions. They get the revisions after `present`, in their order. The restore
 * passes those, because it writes each row in a revision of its own.
 */
export function withPlacesAfter(present: number, rows: readonly RestoredRow[]): RestoredRow[] {
  const places = rows.map(placeIn);
  const revisionOf = (place: string | undefined): number => Number(place?.slice(0, REVISION_DIGITS));
  const future = [...new Set(places.map(revisionOf))].filter((revision) => revision > present).sort((a, b) => a - b);
  const lowered = new Map(future.map((revision, rank) => [revision, present + rank + 1]));
  return rows.map((row, at) => {
    const place = places[at] ?? "";
    const revision = lowered.get(revisionOf(place));
    if (revision === undefined) return row;
    const next = placeAt(revision, place.slice(REVISION_DIGITS + 1));
    return { key: row.key.replace(`/${place}/`, `/${next}/`), value: row.value.replace(`"place":"${place}"`, `"place":"${next}"`) };
  });
}

/** From its first claim on, a job's record has the place to which a retry returns it. */
function placeIn({ key, value }: RestoredRow): string | undefined {
  const place = fieldIn(value, "place") ?? jobKeyOf(key)?.segments.place;
  return typeof place === "string" && place[REVISION_DIGITS] === "-" ? place : undefined;
}

/** The keys with which a restored job blocks its line. Write them in the job's own transaction. */
export interface LineBlock {
  /** Create it with the value `id`, unless it exists. */
  readonly taken: string;
  readonly id: string;
  /** Otherwise put these empty keys. Workers then pass the line on when its holder has ended. */
  readonly otherwise: readonly string[];
}

/** Defined for a dead ordered job, which blocks its line again when it is restored. */
export function blockOf(key: string, value: string): LineBlock | undefined {
  const job = jobKeyOf(key);
  const line = job?.folder === FOLDERS.deadOrdered ? asLine(fieldIn(value, "line")) : undefined;
  if (job === undefined || line === undefined) return undefined;
  const taken = job.queue + QUEUE_KEYS.taken + line;
  return { taken, id: job.id, otherwise: [`${taken}/`, `${taken}/${job.id}`] };
}

function fieldIn(record: string, name: "line" | "place"): unknown {
  try {
    return JSON.parse(record)[name];
  } catch {
    return undefined; // Another program wrote the value.
  }
}

/** Distinguishes the jobs that were deleted by mistake from those that have finished. */
export class JobFates {
  /** True once all deletions up to the present are known. A job without one has then not finished. */
  isComplete = false;
  readonly #deletedAt = new TextMap<string, number>();
  /** These three are by the key of the payload. */
  readonly #lastClaims = new TextMap<string, { readonly worker: string; readonly endedAt: number }>();
  readonly #withPayload = new TextMap<string, true>();
  readonly #withState = new TextMap<string, true>();

  onDeleted(key: string, revision: number): void {
    const job = jobKeyOf(key);
    if (job === undefined ? QUEUE.test(key) : job.role === "jobs") {
      this.#deletedAt.set(key, Math.max(revision, this.#deletedAt.get(key) ?? 0));
    } else if (job?.role === "active" && revision > (this.#lastClaims.get(job.payload)?.endedAt ?? 0)) {
      this.#lastClaims.set(job.payload, { worker: job.queue + QUEUE_KEYS.workers + job.segments.worker, endedAt: revision });
    }
  }

  onExisting(key: string): void {
    const job = jobKeyOf(key);
    if (job !== undefined && job.role !== "due") (job.role === "jobs" ? this.#withPayload : this.#withState).set(job.payload, true);
  }

  /** With `deletedAt`, the key is one of all that its job ever had, and only the last one counts. */
  leftOut(key: string, deletedAt?: number): LeftOut | undefined {
    const job = jobKeyOf(key);
    if (job === undefined) return undefined;
    const [hasPayload, hasState] = [this.#withPayload.has(job.payload), this.#withState.has(job.payload)];
    if (hasPayload || hasState) return (job.role === "jobs" ? hasPayload : hasState) ? "queued" : undefined;
    const endedAt = this.#deletedAt.get(job.payload);
    if (endedAt === undefined) return this.isComplete ? undefined : "finished";
    if (endedAt !== (deletedAt ?? endedAt)) return "finished";
    // A worker deletes the payload with its claim. A deletion of the queue takes the worker's key too.
    const claim = this.#lastClaims.get(job.payload);
    return claim?.endedAt === endedAt && this.#deletedAt.get(claim.worker) !== endedAt ? "finished" : undefined;
  }
}
