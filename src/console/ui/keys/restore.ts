/** Finds and restores the deleted keys under a prefix. */
import { type ByteText, fromBase64, shown, toBase64 } from "../bytes/byte-text.ts";
import { commonEdges } from "../bytes/draft.ts";
import type { DeletedKey } from "../contract.ts";
import { about } from "../member/about.ts";
import { CallError, call } from "../member/calls.ts";
import {
  broughtBack,
  catchUp,
  confirmWithoutLease,
  FOR_INDEXES,
  isInDoubt,
  putAllIfAbsent,
  putIfAbsent,
  readVersions,
  registerIndexes,
  revisionBefore,
  type StoredKey,
  type Undone,
  undoRule,
} from "../member/writes.ts";
import { texts } from "../texts.ts";

export interface Restored {
  readonly restored: number;
  /** The number of keys skipped because they were written since, possibly by an earlier restore. */
  readonly rewritten: number;
  /** The number of keys that the undo rule has left out. */
  readonly leftOut: number;
  /** The number of keys of collections' indexes. They follow the records, so none is missing. */
  readonly ofIndexes: number;
  /** The number of keys whose lease has ended, and that the user did not want without one. */
  readonly expired: number;
  /** For each record that was skipped to keep the indexes exact, the reason. */
  readonly rejected: readonly string[];
  /** For each key that another client wrote during its restore, what became of it. */
  readonly races: readonly string[];
  /** Set if a failure has interrupted the restore. The failed request may have restored more keys. */
  readonly error?: unknown;
}

const RACES_SHOWN = 10;

export function describeRestored({ restored, rewritten, leftOut, ofIndexes, expired, rejected, races, error }: Restored): string {
  const raced = [...races.slice(0, RACES_SHOWN), ...(races.length > RACES_SHOWN ? [texts.moreRaces(races.length - RACES_SHOWN)] : [])];
  if (error !== undefined) return [texts.restoreInterrupted(restored), ...raced].join(" ");
  const skipped = [
    rejected.length > 0 && `${texts.skippedForIndexes(rejected.length)} ${rejected[0]}`,
    leftOut > 0 && texts.leftOut(leftOut),
    ofIndexes > 0 && texts.leftOutIndexes(ofIndexes),
    expired > 0 && texts.skippedExpired(expired),
    rewritten > 0 && texts.skippedRewritten(rewritten),
  ];
  return [texts.restored(restored), ...raced, ...skipped].filter(Boolean).join(" ");
}

/**
 * Lists all keys before any is restored, because restoring removes keys from the list and would
 * shift its pages. With `revision`, lists only the keys that it deleted.
 */
export async function allDeleted(prefix: ByteText, revision?: string): Promise<DeletedKey[]> {
  const keys: DeletedKey[] = [];
  let from: string | undefined;
  do {
    const page = await call("deleted", { prefix: toBase64(prefix), limit: 1000, ...(from === undefined ? {} : { from }) });
    keys.push(...page.keys.filter((key) => revision === undefined || key.revision === revision));
    from = page.next;
  } while (from !== undefined);
  return keys;
}

const commonPrefix = (keys: readonly DeletedKey[]): ByteText =>
  keys.map(({ last }) => fromBase64(last.key)).reduce((a, b) => a.slice(0, commonEdges(a, b, 0)[0]));

/** Each call of the result adds the newest puts under `prefix`: their revisions, by key in base64. */
function trackPuts(prefix: ByteText): () => Promise<ReadonlyMap<string, readonly bigint[]>> {
  const puts = new Map<string, bigint[]>();
  let after = about.peek()?.revision ?? "0";
  return async () => {
    const request = { prefix: toBase64(prefix), after, limit: 1000, previousSizes: false };
    let from: string | undefined;
    do {
      const page = await call("changes", { ...request, ...(from === undefined ? {} : { from }) });
      if (from === undefined) after = page.revision;
      for (const { type, key, modRevision } of page.groups.flatMap(({ changes }) => changes))
        if (type === "put") puts.set(key, [...(puts.get(key) ?? []), BigInt(modRevision)]);
      from = page.next;
    } while (from !== undefined);
    return puts;
  };
}

/**
 * Replaces each key by its latest deletion. A transaction cannot detect that a key was written and
 * deleted again, because it is absent either way.
 */
export async function latestDeletions(keys: readonly DeletedKey[]): Promise<DeletedKey[]> {
  if (keys.length === 0) return [];
  const latest = new Map((await allDeleted(commonPrefix(keys))).map((key) => [key.last.key, key]));
  return keys.map((key) => latest.get(key.last.key) ?? key);
}

/** The default of `--max-txn-ops`. The leader may have it, although this member allows more. */
const OPS_MAX = 128;

/** Splits keys into batches that fit in one transaction, leaving a margin for encoding overhead. */
function* batches(keys: readonly DeletedKey[]): Generator<readonly DeletedKey[]> {
  const limits = about.value?.limits ?? { txnOps: OPS_MAX, requestBytes: 1_500_000 };
  const bytesMax = limits.requestBytes * 0.6;
  let batch: DeletedKey[] = [];
  let bytes = 0;
  for (const key of keys) {
    const own = key.last.size + key.last.key.length * 2 + 64;
    if (batch.length > 0 && (batch.length >= Math.min(limits.txnOps, OPS_MAX) || bytes + own > bytesMax)) {
      yield batch;
      batch = [];
      bytes = 0;
    }
    batch.push(key);
    bytes += own;
  }
  if (batch.length > 0) yield batch;
}

const lastVersions = (keys: readonly DeletedKey[]): Promise<StoredKey[]> =>
  readVersions(keys.map(({ last, revision }) => ({ key: last.key, revision: revisionBefore(revision) })));

/** The message of a put that a collection's indexes reject. Throws other errors. */
function asRejection(error: unknown): string {
  if (error instanceof CallError && error.reason === FOR_INDEXES) return error.message;
  throw error;
}

/**
 * Restores the chosen keys with their last values and leases, except those that the undo rule
 * leaves out. The user decides about keys whose lease has ended. Reports the number restored so far.
 */
export async function restoreData(
  chosen: readonly DeletedKey[],
  onProgress: (restored: number) => void,
  all?: readonly DeletedKey[],
): Promise<Restored> {
  const { planUndo, targetOf, blockingOf, isIndexKey, deletedDefinitions } = await undoRule();
  let [restored, rewritten, ofIndexes] = [0, 0, 0];
  const [rejected, races]: [string[], string[]] = [[], []];
  /** Returns the keys whose lease has ended. */
  const write = async (keys: readonly DeletedKey[], keepsLeases: boolean): Promise<DeletedKey[]> => {
    if (keys.length === 0) return [];
    const expired: DeletedKey[] = [];
    const readPuts = trackPuts(commonPrefix(keys));
    // A dialog may have been open since the keys were listed.
    const latest = await latestDeletions(keys);
    const unchanged = keys.filter(({ revision }, at) => revision === latest[at]?.revision);
    rewritten += keys.length - unchanged.length;
    for (const batch of batches(unchanged)) {
      const versions = await lastVersions(batch);
      const data = versions.filter(({ key, value }) => !isIndexKey(key, value));
      ofIndexes += versions.length - data.length;
      const puts = data.map((version) => {
        const [key, { value }] = [targetOf(toBase64(version.key), version.modRevision), version];
        const lease = keepsLeases ? version.lease : "0";
        return { version, key, value, lease, blocks: blockingOf(key, value) };
      });
      const together = puts.some(({ blocks }) => blocks.length > 0) ? undefined : await putAllIfAbsent(puts);
      const written = new Map<string, { version: StoredKey; target: ByteText; writtenAt: string | undefined }>();
      for (const one of puts) {
        // Otherwise write key by key, so that one key does not block the others.
        const outcome =
          together === undefined
            ? await putIfAbsent(one, ...one.blocks).catch(asRejection)
            : ({ written: true, revision: together } as const);
        if (typeof outcome === "string") rejected.push(`${shown(one.key)}: ${outcome}`);
        else if (outcome === undefined) expired.push(...batch.filter(({ last }) => last.key === toBase64(one.version.key)));
        else if (outcome.written) {
          restored += 1;
          onProgress(restored);
          written.set(toBase64(one.version.key), { version: one.version, target: one.key, writtenAt: outcome.revision });
        } else rewritten += 1;
      }
      // One call for the batch finds the few keys whose history is worth reading.
      const allPuts = await readPuts();
      for (const { last, revision: deletedAt } of batch) {
        const one = written.get(last.key);
        if (one === undefined) continue;
        const { version, writtenAt } = one;
        const isSuspect = writtenAt === undefined || allPuts.get(last.key)?.some((at) => at > BigInt(deletedAt) && at < BigInt(writtenAt));
        const race = isSuspect ? await catchUp({ ...one, key: version.key, deletedAt }) : undefined;
        if (race === undefined) broughtBack(version, writtenAt);
        else races.push(race);
      }
    }
    return expired;
  };
  const planned = planUndo(chosen, all);
  const alive = planned.filter(({ leaseGone }) => !leaseGone);
  const result = (expired: number): Restored => ({
    restored,
    rewritten,
    leftOut: chosen.length - planned.length,
    ofIndexes,
    expired,
    rejected,
    races,
  });
  try {
    for (const [root, definitions] of deletedDefinitions(planned)) await registerIndexes(root, await lastVersions(definitions));
    const expired = [...planned.filter(({ leaseGone }) => leaseGone), ...(await write(alive, true))];
    const isWanted = expired.length > 0 && (await confirmWithoutLease(expired.length));
    if (isWanted) await write(expired, false);
    return result(isWanted ? 0 : expired.length);
  } catch (error) {
    if (restored === 0) throw error;
    return { ...result(0), error };
  }
}

/** Returns the undo of a revision that deleted `count` keys. Its result includes earlier attempts. */
export function undoOfDeletion(prefix: ByteText, revision: string, count: number): () => Promise<Undone> {
  let restored = 0;
  /** Whether an attempt may have restored keys that it could not count. */
  let isUncertain = false;
  const extent = (missing: number): Undone["extent"] =>
    missing <= 0 && restored > 0 ? "all" : isUncertain ? "unknown" : restored === 0 ? "none" : "part";
  return async () => {
    try {
      // If the deletion is compacted, this fails. The list of deleted keys would only be empty.
      await call("keys", { prefix: toBase64(prefix), revision: revisionBefore(revision), limit: 1 });
    } catch (error) {
      if (!(error instanceof CallError && error.reason === "compacted")) throw error;
      return { extent: extent(count), details: texts.undoCompacted };
    }
    const result = await restoreData(await allDeleted(prefix, revision), () => undefined).catch((error: unknown) => {
      isUncertain ||= isInDoubt(error);
      throw error;
    });
    isUncertain ||= isInDoubt(result.error);
    restored += result.restored;
    const missing = count - restored - result.ofIndexes;
    const rewritten = missing - result.leftOut - result.expired - result.rejected.length;
    // This attempt has seen the fate of every key.
    if (rewritten <= 0) isUncertain = false;
    const details = describeRestored({ ...result, restored, rewritten });
    const doubt = isUncertain && result.error === undefined ? ` ${texts.undoInDoubt}` : "";
    return { extent: extent(missing), details: details + doubt, error: result.error };
  };
}
