/**
 * The object `owner`, in which 0.10.0 names the store of a backup URL. Most of its archives have no
 * cluster record, and its members maintain and obey this object also beside a later release.
 */
import { Deadline, unlessAborted } from "../../../base/async/waiting.ts";
import type { Clock } from "../../../base/clock.ts";
import type { ConditionalBucket } from "../../continuous-backup/bucket/bucket.ts";
import { BucketError, messageOf } from "../../continuous-backup/errors.ts";
import { historyIn } from "../protocol/generation.ts";
import type { ClusterRecord } from "../protocol/record.ts";

export interface EarlierOwner {
  /** The two parts of the store's name. */
  readonly cluster: string;
  readonly history: string;
  /** The histories that have lost the URL. */
  readonly former: readonly string[];
}

export interface OwnerSite {
  /** Of the backup, which may not hold the record. */
  readonly bucket: ConditionalBucket;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

const PATH = "owner";
const TIMEOUT_MS = 10_000;

/** Undefined if it is missing or damaged. @throws BucketError */
export async function readEarlierOwner(site: OwnerSite): Promise<EarlierOwner | undefined> {
  return parse((await request(site, "read", (signal) => site.bucket.read(PATH, signal)))?.text);
}

/**
 * Makes an existing object follow a record that has changed hands, so that the replaced store stops
 * if it runs 0.10.0. Returns the reason of a failure, which does not undo the change.
 */
export async function updateEarlierOwner(
  site: OwnerSite,
  { generation, former = [], revision }: ClusterRecord,
): Promise<string | undefined> {
  const [cluster, history] = generation.cluster.split("-");
  try {
    const stored = await request(site, "read", (signal) => site.bucket.read(PATH, signal));
    const owner = parse(stored?.text);
    if (owner === undefined || owner.history === history) return undefined;
    const losers = new Set([...owner.former, owner.history, ...former.flatMap((one) => historyIn(one) ?? [])]);
    const text = JSON.stringify({ history, cluster, revision, former: [...losers].filter((one) => one !== history), format: 1 });
    const result = await request(site, "write", (signal) => site.bucket.swap(PATH, `${text}\n`, stored?.version, signal));
    return typeof result === "string" ? `cannot write the object "${PATH}": ${result}` : undefined;
  } catch (error) {
    return messageOf(error);
  }
}

function parse(text = "{}"): EarlierOwner | undefined {
  try {
    const { cluster, history, former } = JSON.parse(text);
    return [cluster, history, ...former].every((one) => typeof one === "string") ? { cluster, history, former } : undefined;
  } catch {
    return undefined;
  }
}

async function request<T>({ clock, signal }: OwnerSite, action: string, send: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const expired = (): Error => new Error(`no response within ${TIMEOUT_MS / 1000} s`);
  const deadline = new Deadline<Error>(clock, TIMEOUT_MS, signal, { expired, aborted: () => signal.reason });
  try {
    return await unlessAborted(send(deadline.signal), deadline.signal);
  } catch (error) {
    throw new BucketError(`cannot ${action} the object "${PATH}": ${messageOf(error)}`, { cause: error });
  } finally {
    deadline.done();
  }
}
