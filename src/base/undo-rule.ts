/**
 * What `restore-prefix` and the console bring back: data, but neither ownership nor finished work.
 * Keys have one character per byte, and may begin with a client's namespace. The keys of a job are
 * described in client/concurrency/jobs/layout.ts.
 */

export const LEFT_OUT = {
  ownership: "a lock, an election or a worker",
  schedule: "the state of a schedule",
  finished: "a job that may have finished",
  queued: "a job that is in its queue",
} as const;

export type LeftOut = keyof typeof LEFT_OUT;

const QUEUE = /^.*holdfast\/queues\/[^/]+\//s;
const JOB_KEY = /^(.*holdfast\/queues\/[^/]+\/)(jobs|ready|active|dead|due)\/(?:([^/]+)\/)?([^/]+)$/s;
const KEYED_JOB_KEY =
  /^(.*holdfast\/queues\/[^/]+\/)(?:((?:timed|waiting|active)-ordered|unsorted|timed|waiting|active-keyed)\/([^/]+)\/([^/]+)|dead-keyed|dead-ordered)\/([^/]+)$/s;
const TAKEN_LINE = /holdfast\/queues\/[^/]+\/taken\/[^/]+$/;

interface JobKey {
  readonly queue: string;
  /** For a job in a line, the folder that a job without one has in the same state. */
  readonly folder: string;
  /** Set for a job that holds its line, which a restore does not bring back: the line's folder. */
  readonly line?: string;
  readonly worker: string;
  readonly id: string;
  readonly payload: string;
}

export function jobKeyOf(key: string): JobKey | undefined {
  const [, queue, folder = "", worker = "", id = ""] = JOB_KEY.exec(key) ?? [];
  return queue === undefined ? keyedJobKeyOf(key) : { queue, folder, worker, id, payload: `${queue}jobs/${id}` };
}

function keyedJobKeyOf(key: string): JobKey | undefined {
  const [, queue, folder, worker = "", line = "", id = ""] = KEYED_JOB_KEY.exec(key) ?? [];
  if (queue === undefined) return undefined;
  const job = { queue, worker, id, payload: `${queue}jobs/${id}` };
  if (folder === "active-keyed") return { ...job, folder: "active", line: `waiting/${line}` };
  if (folder === "active-ordered") return { ...job, folder: "active", line: `waiting-ordered/${line}` };
  if (folder === "timed-ordered") return { ...job, folder: "ready", line: `waiting-ordered/${line}` };
  return { ...job, folder: folder === undefined ? "dead" : "ready" };
}

/** The prefix whose keys {@link JobFates} must see: part of a queue is widened to all of it. */
export function scopeOf(prefix: string): string {
  return QUEUE.exec(prefix)?.[0] ?? prefix;
}

/** Why an undo must neither write nor delete this key. etcd's recipes name a key after its lease. */
export function ownedAs(key: string, lease: bigint): LeftOut | undefined {
  const name = key.slice(key.lastIndexOf("/") + 1);
  if (lease !== 0n && (name === lease.toString(16) || name === String(lease))) return "ownership";
  if (TAKEN_LINE.test(key)) return "ownership";
  return /holdfast\/schedules\/[^/]+\//.test(key) ? "schedule" : undefined;
}

/**
 * A job that was running or blocked its line returns to the front, because no worker has it. An
 * unsorted job gets the place of the revision that added it, because the restore gives it a new one.
 */
export function restoredKey(key: string, modRevision: number): string {
  const [, queue, folder, position, line, id] = KEYED_JOB_KEY.exec(key) ?? [];
  if (folder === "unsorted") return `${queue}waiting-ordered/${line}/${String(modRevision).padStart(16, "0")}-${position}/${id}`;
  const job = jobKeyOf(key);
  if (job === undefined || (job.folder !== "active" && job.line === undefined)) return key;
  return `${job.queue}${job.line ?? "ready"}/${"0".repeat(15)}-0000/${job.id}`;
}

/** Distinguishes the jobs that were deleted by mistake from those that have finished. */
export class JobFates {
  /** True once all deletions up to the present are known. A job without one has then not finished. */
  isComplete = false;
  readonly #deletedAt = new Map<string, number>();
  /** These three are by the key of the payload. */
  readonly #lastClaims = new Map<string, { readonly worker: string; readonly endedAt: number }>();
  readonly #withPayload = new Set<string>();
  readonly #withState = new Set<string>();

  onDeleted(key: string, revision: number): void {
    const job = jobKeyOf(key);
    if (job === undefined ? QUEUE.test(key) : job.folder === "jobs") {
      this.#deletedAt.set(key, Math.max(revision, this.#deletedAt.get(key) ?? 0));
    } else if (job?.folder === "active" && revision > (this.#lastClaims.get(job.payload)?.endedAt ?? 0)) {
      this.#lastClaims.set(job.payload, { worker: `${job.queue}workers/${job.worker}`, endedAt: revision });
    }
  }

  onExisting(key: string): void {
    const job = jobKeyOf(key);
    if (job !== undefined && job.folder !== "due") (job.folder === "jobs" ? this.#withPayload : this.#withState).add(job.payload);
  }

  /** With `deletedAt`, the key is one of all that its job ever had, and only the last one counts. */
  leftOut(key: string, deletedAt?: number): LeftOut | undefined {
    const job = jobKeyOf(key);
    if (job === undefined) return undefined;
    const [hasPayload, hasState] = [this.#withPayload.has(job.payload), this.#withState.has(job.payload)];
    if (hasPayload || hasState) return (job.folder === "jobs" ? hasPayload : hasState) ? "queued" : undefined;
    const endedAt = this.#deletedAt.get(job.payload);
    if (endedAt === undefined) return this.isComplete ? undefined : "finished";
    if (endedAt !== (deletedAt ?? endedAt)) return "finished";
    // A worker deletes the payload with its claim. A deletion of the queue takes the worker's key too.
    const claim = this.#lastClaims.get(job.payload);
    return claim?.endedAt === endedAt && this.#deletedAt.get(claim.worker) !== endedAt ? "finished" : undefined;
  }
}
