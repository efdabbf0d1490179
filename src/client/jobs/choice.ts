/** Decides which of the jobs that a worker knows it tries to claim. */
import type { KeyValue } from "../values/coding.ts";
import { isNewRecord, type JobRecord, jobRecord } from "./job-record.ts";
import type { QueueLayout } from "./layout.ts";

/** Bounds the time that each worker gets to claim a job before the next one in line may. */
const STEAL_STEP_MS = { min: 10, max: 100 } as const;
const STEAL_STEPS_MAX = 5;
const NEGLECTED_MS = STEAL_STEPS_MAX * STEAL_STEP_MS.max;
/** The front of the queue has this many jobs for each that the workers can run concurrently. */
const LOOK_AHEAD = 2;

export interface ReadyJob {
  readonly key: string;
  readonly id: string;
  readonly line: string | undefined;
  readonly revision: number;
  readonly record: Uint8Array;
  readonly dueAt: number;
  readonly hash: number;
  /** Positive for a suspect, which must run in isolation. */
  readonly probationMs: number;
  /** When this worker first found the job due and near the front, in monotonic time. */
  seenMs: number | undefined;
  /** It is deleted, or this worker has tried to claim it and the watch will delete it. */
  tried: boolean;
}

export interface Demand {
  /** The number of jobs wanted now, and the most that this worker runs concurrently. */
  readonly count: number;
  readonly capacity: number;
  /** This worker's position among all workers, and their number. */
  readonly rank: number;
  readonly workers: number;
  /** The IDs of jobs that this worker is claiming or running. */
  readonly held: ReadonlySet<string>;
  /** How long this worker's last write took. */
  readonly writeMs: number;
  readonly wallMs: number;
  readonly monotonicMs: number;
}

export interface Choice {
  readonly jobs: readonly ReadyJob[];
  readonly suspect: ReadyJob | undefined;
  readonly waitMs: number;
}

export function readyJob(
  layout: QueueLayout,
  kv: KeyValue<Uint8Array>,
  probationOf: (record: JobRecord) => number,
  line?: string,
): ReadyJob {
  const { key, value, modRevision } = kv;
  const id = layout.idOf(key);
  const dueAt = layout.dueAtOf(key) || 0;
  const probationMs = isNewRecord(value) ? 0 : probationOf(jobRecord(value));
  return { key, id, line, revision: modRevision, record: value, dueAt, hash: hashOf(id), probationMs, seenMs: undefined, tried: false };
}

/**
 * Chooses jobs to claim, and says in how many milliseconds more of them may become available.
 *
 * If all workers tried the first job, all but one would waste a write. The hash of its ID
 * therefore assigns each job to one worker. A worker takes its own jobs near the front first. If
 * there are too few, it takes those of other workers: first the ones that have waited long, whose
 * worker is busy or dead, and then the newest, because their workers are claiming the oldest. This
 * only affects efficiency and order: the claim's transaction decides who runs a job. The first
 * suspect is returned separately.
 */
export function chooseAmong(jobs: Iterable<ReadyJob>, demand: Demand): Choice {
  const { count, rank, workers, held, wallMs, monotonicMs } = demand;
  const own: ReadyJob[] = [];
  const neglected: ReadyJob[] = [];
  const others: ReadyJob[] = [];
  let suspect: ReadyJob | undefined;
  let waitMs = Number.POSITIVE_INFINITY;
  let lookAhead = LOOK_AHEAD * demand.capacity * workers;
  // A claim may wait for the worker's current write before it is sent.
  const stepMs = Math.min(Math.max(2 * demand.writeMs, STEAL_STEP_MS.min), STEAL_STEP_MS.max);
  for (const job of jobs) {
    if (job.tried) continue;
    if (job.dueAt > wallMs) waitMs = Math.min(waitMs, job.dueAt - wallMs);
    if (job.dueAt > wallMs || own.length === count || lookAhead === 0) break;
    if (held.has(job.id)) continue;
    if (job.probationMs > 0) {
      suspect ??= job;
      continue;
    }
    job.seenMs ??= monotonicMs;
    lookAhead -= 1;
    const distance = (job.hash + rank) % workers;
    const waitedMs = monotonicMs - job.seenMs;
    const leftMs = Math.min(distance, STEAL_STEPS_MAX) * stepMs - waitedMs;
    if (distance === 0) own.push(job);
    else if (waitedMs >= NEGLECTED_MS) neglected.push(job);
    else if (leftMs <= 0) others.push(job);
    else waitMs = Math.min(waitMs, leftMs);
  }
  return { jobs: own.concat(neglected, others.reverse()).slice(0, count), suspect, waitMs };
}

/** Takes jobs from both choices alternately, so that neither backlog starves the other. */
export function interleave(first: Choice, second: Choice): Choice {
  const pairs = first.jobs.flatMap((job, at) => [job, ...second.jobs.slice(at, at + 1)]);
  const jobs = pairs.concat(second.jobs.slice(first.jobs.length));
  return { jobs, suspect: first.suspect ?? second.suspect, waitMs: Math.min(first.waitMs, second.waitMs) };
}

/** FNV-1a without its low bits, which mix poorly. */
export function hashOf(id: string): number {
  let hash = 0x811c9dc5;
  for (let index = 0; index < id.length; index += 1) hash = Math.imul(hash ^ id.charCodeAt(index), 0x01000193);
  return hash >>> 4;
}
