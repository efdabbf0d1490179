/** The values of a queue's keys. Any client can write them, so readers check what they rely on. */
import { utf8Bytes } from "../../base/bytes/bytes.ts";
import { decodeRecord } from "../concurrency/records.ts";

/** The fields that stay the same in every state. A stored job may lack them. */
export interface Origin {
  readonly createdAt?: number | undefined;
  readonly metadata?: Readonly<Record<string, string>> | undefined;
  /** The job's first position in its queue, set by its first claim. Retries sort by it. */
  readonly place?: string | undefined;
}

/** The value of a job's `ready`, `active` or `dead` key. */
export interface JobRecord extends Origin {
  /** The number of attempts that have started. */
  readonly attempt: number;
  /** How many of them failed. The others were interrupted. */
  readonly failures: number;
  /** How many of the interruptions its worker survived. */
  readonly returns?: number | undefined;
  /** The last error. */
  readonly error?: string | undefined;
  /** Its stack trace and causes. A claim drops it, so that claims need little space. */
  readonly stack?: string | undefined;
}

export interface ReadyRecord extends JobRecord {
  /** The job has a `due` key, which its claim deletes. */
  readonly hinted?: boolean;
}

export interface ActiveRecord extends JobRecord {
  readonly dueAt: number;
  /** The mod revision of the `ready` key. A retried claim recognizes its own success by it. */
  readonly from: number;
}

export interface DeadRecord extends JobRecord {
  readonly failedAt: number;
  readonly line?: string | undefined;
}

/** 0.10.0 warns of a worker with a lower level, which would ignore a pause and an abort. */
export const WORKER_LEVEL = 2;

export interface WorkerRecord {
  readonly startedAt: number;
  readonly level: number;
  /** A schedule's definition. */
  readonly definition?: string | undefined;
}

/** Names the claim that a worker must abort. */
export interface AbortRecord {
  readonly id: string;
  readonly revision: number;
}

export const NEW: JobRecord = { attempt: 0, failures: 0 };
const NEW_PREFIX = utf8Bytes('{"attempt":0,');

export function jobRecord<T extends JobRecord>(value: Uint8Array): JobRecord & Partial<T> {
  return { attempt: 0, failures: 0, ...decodeRecord<T>(value) };
}

/** Much faster than {@link jobRecord}, which matters because every worker sees every job. */
export function isNewRecord(value: Uint8Array): boolean {
  return NEW_PREFIX.every((byte, at) => byte === value[at]);
}

export function originOf({ createdAt, metadata, place }: Origin): Origin {
  return { createdAt, metadata, place };
}
