/**
 * The cluster record in a bucket that cannot swap an object: it lacks conditional writes, or a
 * retention policy forbids overwriting. Each version is a new object, and the greatest number counts.
 * Once the first one exists, the object `cluster-record` is ignored.
 *
 * A retention policy rejects the second of two concurrent writers. Elsewhere both can succeed, and
 * the one whose object was overwritten finds that out at its next read.
 */
import { concatBytes, utf8Bytes, utf8Text } from "../../../base/bytes/bytes.ts";
import { EtcdError } from "../../../base/errors.ts";
import type { Bucket } from "../../continuous-backup/bucket/bucket.ts";

const FOLDER = "cluster-records/";
const DIGITS = 9;
const NAME = new RegExp(`^\\d{${DIGITS}}$`);

export interface NumberedText {
  readonly text: string;
  /** The text itself, which has a nonce. */
  readonly version: string;
  readonly number: number;
}

/** Most buckets have none, and a GET costs a twelfth of a listing. */
export async function readNumbered(bucket: Bucket, signal: AbortSignal): Promise<NumberedText | undefined> {
  const first = await readText(bucket, pathOf(1), signal);
  if (first === undefined) return undefined;
  const number = Math.max(1, ...(await bucket.list(FOLDER, signal)).filter((name) => NAME.test(name)).map(Number));
  const text = number === 1 ? first : ((await readText(bucket, pathOf(number), signal)) ?? "");
  return { text, version: text, number };
}

export function writeNumbered(bucket: Bucket, number: number, text: string, signal: AbortSignal): Promise<void> {
  return putText(bucket, pathOf(number), text, signal);
}

export function putText(bucket: Bucket, path: string, text: string, signal: AbortSignal): Promise<void> {
  async function* chunks(): AsyncGenerator<Uint8Array, void, undefined> {
    yield utf8Bytes(text);
  }
  return bucket.put(path, chunks(), signal);
}

function pathOf(number: number): string {
  return FOLDER + String(number).padStart(DIGITS, "0");
}

async function readText(bucket: Bucket, path: string, signal: AbortSignal): Promise<string | undefined> {
  try {
    return utf8Text(concatBytes(await Array.fromAsync(bucket.get(path, signal))));
  } catch (error) {
    if (EtcdError.is(error) && error.reason === "backup-damaged") return undefined;
    throw error;
  }
}
