/** Checks the options of a job, and converts its ID and key to and from their form in the store. */
import { utf8Bytes } from "../../base/bytes/bytes.ts";
import { flag } from "../concurrency/recipe-input.ts";
import { InvalidUseError } from "../errors.ts";
import { OptionNames } from "../option-names.ts";
import type { DueOptions } from "./due-time.ts";
import type { Origin } from "./job-record.ts";
import type { JobOptions } from "./job-types.ts";

export const JOB_NAMES = { delayMs: true, runAt: true, id: true, key: true, ordered: true, metadata: true } as const;
export const JOB_OPTIONS = new OptionNames<JobOptions>(JOB_NAMES);
const KEY_LENGTH_MAX = 256;
/** Every move of the job stores its metadata again, and sends it to every worker. */
const METADATA_BYTES_MAX = 1024;

/** `id` and `line` are percent-encoded. */
export interface JobInput extends DueOptions, Pick<Origin, "metadata"> {
  readonly id: string | undefined;
  readonly line: string | undefined;
  readonly ordered: boolean;
}

/** @throws InvalidUseError */
export function jobInput({ id, key, ordered = false, metadata, delayMs, runAt }: JobOptions): JobInput {
  if (flag("ordered", ordered) && key === undefined) throw new InvalidUseError("an ordered job needs the option key");
  if (ordered && (runAt !== undefined || (delayMs ?? 0) !== 0))
    throw new InvalidUseError("an ordered job cannot have delayMs or runAt; let its handler postpone it with a RetryAfterError");
  if (metadata !== undefined) checkMetadata(metadata);
  const line = key === undefined ? undefined : encodeLine(key);
  return { id: id === undefined ? undefined : encodeId(id), line, ordered, metadata, delayMs, runAt };
}

function checkMetadata(metadata: object): void {
  // A Map or Headers object would be stored as an empty object.
  const isPlain = Object.prototype.toString.call(metadata) === "[object Object]";
  if (!isPlain || Object.values(metadata).some((value) => typeof value !== "string" && value !== undefined))
    throw new InvalidUseError("a job's metadata must be a plain object whose values are strings");
  const bytes = utf8Bytes(JSON.stringify(metadata)).length;
  if (bytes > METADATA_BYTES_MAX)
    throw new InvalidUseError(
      `a job's metadata has ${bytes} bytes as JSON, but the limit is ${METADATA_BYTES_MAX}; move data into the value`,
    );
}

export function encodeLine(key: unknown): string {
  if (typeof key === "string" && key !== "" && key.length <= KEY_LENGTH_MAX && !/\p{Surrogate}/u.test(key)) return encodeURIComponent(key);
  const given = typeof key === "string" ? JSON.stringify(key.slice(0, KEY_LENGTH_MAX + 1)) : `a value of type ${typeof key}`;
  throw new InvalidUseError(`a job's key must be a well-formed string of 1 to ${KEY_LENGTH_MAX} characters, not ${given}`);
}

/** Encoded IDs are ASCII without slashes, so keys sort alike as strings and as bytes. */
export function encodeId(job: string | { readonly id: string }): string {
  const id: unknown = typeof job === "object" ? job?.id : job;
  if (typeof id !== "string" || id === "" || /\p{Surrogate}/u.test(id))
    throw new InvalidUseError(`a job ID must be a non-empty, well-formed string, not ${typeof id === "string" ? JSON.stringify(id) : id}`);
  return encodeURIComponent(id);
}

export function decodeId(id: string): string {
  try {
    return id.includes("%") ? decodeURIComponent(id) : id;
  } catch {
    return id; // Another program wrote the key.
  }
}
