/**
 * The console's key writes. Each is a transaction guarded by the version that the user saw, so
 * nothing is written if another client changed the key first. A key that is written again returns to its lease.
 *
 * No guard can see that a deleted key was written and deleted again: etcd compares an absent key as
 * revision 0. A restore therefore checks the key's history before its write, and again afterward:
 * see `catchUp`.
 *
 * A write carries no mark of its author. If its response is lost, the page reports that the key has
 * the wanted state, but never undoes that change: another client may have made it.
 */

import { signal } from "@preact/signals";
import type { Keys, KeyWrite, Plan, ReadKeys } from "../../../layouts/collection-plan.ts";
import { type ByteText, fromBase64, rangeEndOf, toBase64 } from "../bytes/byte-text.ts";
import { texts } from "../texts.ts";
import { CallError, call, callV3, NOT_WRITTEN, UNREACHABLE, writeV3 } from "./calls.ts";
import { confirmed } from "./confirmation.ts";
import { allBelow, type KeyRange, may, oneKey } from "./permissions.ts";

/** A key-value in `/v3/` form. Zero and empty fields may be absent. */
interface RawKey {
  readonly key: string;
  readonly value?: string;
  readonly create_revision: string;
  readonly mod_revision: string;
  readonly version: string;
  readonly lease?: string;
}

export interface StoredKey {
  readonly key: ByteText;
  readonly value: ByteText;
  readonly createRevision: string;
  readonly modRevision: string;
  readonly version: string;
  /** "0" if the key has no lease. */
  readonly lease: string;
}

interface RangeResponse {
  readonly header: { readonly revision: string };
  readonly kvs?: readonly RawKey[];
}

interface TxnResponse {
  readonly header: { readonly revision: string };
  readonly succeeded?: boolean;
  readonly responses?: readonly {
    readonly response_range?: RangeResponse;
    readonly response_delete_range?: { readonly deleted?: string };
  }[];
}

function stored(raw: RawKey): StoredKey {
  return {
    key: fromBase64(raw.key),
    value: fromBase64(raw.value ?? ""),
    createRevision: raw.create_revision,
    modRevision: raw.mod_revision,
    version: raw.version,
    lease: raw.lease ?? "0",
  };
}

/** Undefined if the key does not exist. */
export async function readKey(key: ByteText, revision?: string, signal?: AbortSignal): Promise<StoredKey | undefined> {
  const request = { key: toBase64(key), serializable: true, ...(revision === undefined ? {} : { revision }) };
  const raw = (await callV3<RangeResponse>("kv/range", request, signal)).kvs?.[0];
  return raw === undefined ? undefined : stored(raw);
}

/** The revision of the key's last change, or its last before `revision`. Undefined if compacted. */
async function lastChange(key: ByteText, revision?: string): Promise<string | undefined> {
  const { changes } = await call("history", { key: toBase64(key) });
  return changes.find(({ modRevision }) => revision === undefined || BigInt(modRevision) < BigInt(revision))?.modRevision;
}

export type Outcome =
  /** Without `revision`, the key has the wanted state, but the response was lost. */
  | { readonly written: true; readonly revision?: string }
  /** Another client changed the key first. `current` is its state now. */
  | { readonly written: false; readonly current: StoredKey | undefined };

const txn = (request: object, range?: KeyRange): Promise<TxnResponse> => writeV3("kv/txn", request, range);

const PERMISSION_DENIED = 7;
/** The reason of a write that was rejected to keep a collection's indexes exact. */
export const FOR_INDEXES = "indexes";
/** Whether the member may have applied the write: no response, a timeout, no leader. */
export const isInDoubt = (error: unknown): boolean => error instanceof CallError && [UNREACHABLE, 4, 14].includes(error.code);
/** A backfill can change the keys that a record owns between their read and the write. */
const PLAN_ATTEMPTS = 3;

/** The empty key is invalid, so the range of all keys starts at the smallest valid key. */
function rangeOf({ key, isPrefix }: Keys): object {
  return isPrefix ? { key: toBase64(key === "" ? "\0" : key), range_end: toBase64(rangeEndOf(key)) } : { key: toBase64(key) };
}

const operationOf = (write: KeyWrite): object =>
  write.value === undefined
    ? { request_delete_range: rangeOf(write) }
    : {
        request_put: {
          key: toBase64(write.key),
          value: toBase64(write.value),
          ...(write.keepsLease ? { ignore_lease: true } : { lease: write.lease ?? "0" }),
        },
      };

const compareOf = (guard: Plan["guards"][number]): object => ({
  ...rangeOf(guard),
  target: "MOD",
  result: guard.result,
  mod_revision: String(guard.revision),
});

/** Resolves to undefined if the user's roles do not permit the request. */
async function ifPermitted<Result>(request: Promise<Result>): Promise<Result | undefined> {
  try {
    return await request;
  } catch (error) {
    if (error instanceof CallError && error.code === PERMISSION_DENIED) return undefined;
    throw error;
  }
}

const readKeys: ReadKeys = async (keys) => {
  const found = await ifPermitted(callV3<RangeResponse>("kv/range", { ...rangeOf(keys), limit: keys.limit }));
  return found && { revision: BigInt(found.header.revision), kvs: (found.kvs ?? []).map(stored) };
};

const mayBeRecord = async (key: ByteText): Promise<boolean> =>
  (await ifPermitted(call("collection", { key: toBase64(key) })))?.isRecord !== false;

/** Only such keys need the code for collections, which is loaded on demand. */
const mayBeInCollection = ({ key, isPrefix }: Keys): boolean => isPrefix === true || /\/(records|owned|index|indexes)\//.test(key);

/** Whether a collection maintains this key for its indexes. */
export async function belongsToIndex({ key, value }: StoredKey): Promise<boolean> {
  if (/\/unique\/[\w-]+\/(completed|guard)$/.test(key)) return /^\d*$/.test(value);
  return mayBeInCollection({ key }) && (await undoRule()).isIndexKey(key, value);
}

export const revisionBefore = (revision: string): string => String(BigInt(revision) - 1n);

/** @throws CallError if the write cannot keep the indexes of a collection exact */
async function planFor(write: KeyWrite): Promise<Plan> {
  if (!mayBeInCollection(write)) return { guards: [], writes: [] };
  const mayBePacked = write.value !== undefined && !write.value.startsWith("{");
  const unpack = mayBePacked ? (await import("../jobs/msgpack.ts")).unpack : undefined;
  const plan = await (await undoRule()).planOf(write, readKeys, unpack, mayBeRecord);
  if (!("reason" in plan)) return plan;
  const message = plan.reason === "index-key" ? texts.indexKey : `${plan.message.charAt(0).toUpperCase()}${plan.message.slice(1)}.`;
  throw new CallError({ code: NOT_WRITTEN, message, reason: FOR_INDEXES });
}

/** Commits `write`, and keeps the indexes exact if it reaches a collection. */
async function commit(write: KeyWrite, compare: readonly object[], more: readonly object[] = []): Promise<TxnResponse> {
  const { key, isPrefix } = write;
  const failure = isPrefix ? [] : [{ request_range: rangeOf(write) }];
  for (let attempt = 1; ; attempt += 1) {
    const { guards, writes } = await planFor(write);
    const success = [...[write, ...writes].map(operationOf), ...more];
    const request = { compare: [...compare, ...guards.map(compareOf)], success, failure };
    const response = await txn(request, isPrefix ? allBelow(key) : oneKey(key));
    if (response.succeeded === true || guards.length === 0 || attempt === PLAN_ATTEMPTS) return response;
  }
}

/**
 * Registers the indexes of a deleted collection again, so that they check the restored records. It
 * writes nothing unless the collection is still empty: only then is an index without entries exact.
 */
export async function registerIndexes(root: ByteText, definitions: readonly StoredKey[]): Promise<void> {
  const isEmpty = (name: string): object => compareOf({ key: root + name, isPrefix: true, result: "LESS", revision: 1n });
  const puts = definitions.flatMap(({ key, value }) => [
    { key, value },
    { key: `${root}indexes/${key.split("/").at(-2)}`, value: "" },
  ]);
  await txn({ compare: ["records/", "indexes/", "index/"].map(isEmpty), success: puts.map(operationOf) }, allBelow(root));
}

/** The expected modification revision of a key. */
interface Guard {
  readonly target: "MOD";
  readonly mod_revision: string;
}

const unchanged = (modRevision: string): Guard => ({ target: "MOD", mod_revision: modRevision });
const absent = unchanged("0");

/** The last write whose response was lost. The user may repeat it. */
let inDoubt: KeyWrite | undefined;

/** The outcome of a write that has found the key changed, perhaps by its own earlier attempt. */
function outcomeOver(current: StoredKey | undefined, { key, value, lease }: KeyWrite): Outcome {
  const isRepeated = inDoubt?.key === key && inDoubt.value === value;
  if (!isRepeated || current?.value !== value || (lease !== undefined && current?.lease !== lease)) return { written: false, current };
  inDoubt = undefined;
  return { written: true };
}

async function guarded(write: KeyWrite, guard: Guard, ...operations: object[]): Promise<Outcome> {
  try {
    const response = await commit(write, [{ key: toBase64(write.key), result: "EQUAL", ...guard }], operations);
    const raw = response.responses?.[0]?.response_range?.kvs?.[0];
    if (response.succeeded !== true) return outcomeOver(raw && stored(raw), write);
    inDoubt = undefined;
    return { written: true, revision: response.header.revision };
  } catch (error) {
    if (!isInDoubt(error)) throw error;
    inDoubt = write;
    const outcome = outcomeOver(await readKey(write.key).catch(() => Promise.reject(error)), write);
    if (!outcome.written) throw error;
    return outcome;
  }
}

type NewKey = Pick<StoredKey, "key" | "value" | "lease">;

/** Keeps the key's lease, which a plain put would detach. */
const change = (key: ByteText, value: ByteText, revision: string): Promise<Outcome> =>
  guarded({ key, value, keepsLease: true }, unchanged(revision));

/** Reads each key at its own revision, in one request. */
export async function readVersions(versions: readonly { readonly key: string; readonly revision: string }[]): Promise<StoredKey[]> {
  const { responses = [] } = await txn({ success: versions.map((request_range) => ({ request_range })) });
  return responses.flatMap(({ response_range: range }) => range?.kvs ?? []).map(stored);
}

/** Resolves to undefined if a lease of the write no longer exists. */
async function unlessLeaseEnded<Result>(write: Promise<Result>): Promise<Result | undefined> {
  try {
    return await write;
  } catch (error) {
    if (error instanceof CallError && error.message.includes("lease not found")) return undefined;
    throw error;
  }
}

/** Writes the key unless it exists. Resolves to undefined if its lease has ended. */
export function putIfAbsent(one: NewKey, ...operations: object[]): Promise<Outcome | undefined> {
  return unlessLeaseEnded(guarded(one, absent, ...operations));
}

/** Returns the revision. Writes nothing if a key exists, a lease has ended or a key may be a record. */
export async function putAllIfAbsent(keys: readonly NewKey[]): Promise<string | undefined> {
  if (keys.length === 0 || keys.some(mayBeInCollection)) return undefined;
  const compare = keys.map(({ key }) => ({ key: toBase64(key), result: "EQUAL", ...absent }));
  const response = await unlessLeaseEnded(txn({ compare, success: keys.map(operationOf) }));
  return response?.succeeded === true ? response.header.revision : undefined;
}

/** A deleted key that has been written again, as `target`. */
interface Restore {
  readonly key: ByteText;
  readonly target: ByteText;
  readonly deletedAt: string;
  /** Undefined if the response was lost. */
  readonly writtenAt: string | undefined;
}

/**
 * If another client wrote and deleted the key just before its restore, puts that client's value.
 * The key then has its last value, as if the user had clicked a moment later. Deleting it again
 * would send watchers a deletion that no client has requested. Returns a text for the user unless
 * the restored value is certainly the last.
 */
export async function catchUp({ key, target, deletedAt, writtenAt }: Restore): Promise<string | undefined> {
  try {
    const deletion = await lastChange(key, writtenAt ?? (await readKey(target))?.modRevision);
    if (deletion === deletedAt) return undefined;
    if (deletion !== undefined && writtenAt !== undefined && key === target) {
      const newer = await readKey(key, revisionBefore(deletion));
      if (newer && (await guarded(newer, unchanged(writtenAt))).written) return texts.restoredNewer(key);
    }
  } catch (error) {
    if (!(error instanceof CallError)) throw error;
  }
  return texts.restoredOlder(key);
}

export function confirmWithoutLease(keys: number): Promise<boolean> {
  return confirmed({
    title: texts.leaseEnded,
    paragraphs: [texts.leaseEndedEffect(keys)],
    verb: texts.withoutLease,
    otherwise: texts.leaveDeleted,
  });
}

async function create(one: NewKey, ...operations: object[]): Promise<Outcome> {
  const outcome = await putIfAbsent(one, ...operations);
  if (outcome !== undefined) return outcome;
  if (!(await confirmWithoutLease(1))) throw new CallError({ code: NOT_WRITTEN, message: texts.leaseEnded });
  return guarded({ ...one, lease: "0" }, absent, ...operations);
}

export const undoRule = () => import("../keys/undo-plan.ts");

export interface Undone {
  readonly extent: keyof typeof texts.undone;
  readonly details?: string;
  /** Set if the undo was interrupted. It can be repeated. */
  readonly error?: unknown;
}

/** A write made in this tab, and how to undo it. */
export interface Done {
  readonly what: "created" | "changed" | "deleted" | "deleted-folder";
  readonly key: ByteText;
  readonly count: number;
  /**
   * The revision of the write, or of the undo that has last brought its result back. Undefined if
   * the response was lost, so that the write cannot be undone.
   */
  revision: string | undefined;
  /** Leaves alone a key that has changed since. */
  readonly undo: (revision: string) => Promise<Undone>;
}

/** Oldest first. */
export const done = signal<readonly Done[]>([]);

export function did(entry: Done): void {
  done.value = [...done.value.slice(-99), entry];
}

export function forget(entry: Done): void {
  done.value = done.value.filter((other) => other !== entry);
}

/** Records that `version` is back at `revision`, so that the write that made it can still be undone. */
export function broughtBack(version: Pick<StoredKey, "key" | "modRevision">, revision: string | undefined): void {
  for (const entry of done.peek()) if (entry.key === version.key && entry.revision === version.modRevision) entry.revision = revision;
}

/** `undo` gets the revision to compare. */
function undoable(what: Done["what"], key: ByteText, outcome: Outcome, undo: Done["undo"]): Outcome {
  if (outcome.written) did({ what, key, count: 1, revision: outcome.revision, undo });
  return outcome;
}

const notUndone = (details: string): Undone => ({ extent: "none", details });

/** `version` is the one that the undo brings back. */
function undone(outcome: Outcome, version: Pick<StoredKey, "key" | "modRevision">): Undone {
  if (!outcome.written) return notUndone(texts.notUndone);
  broughtBack(version, outcome.revision);
  return { extent: "all" };
}

export async function createKey(key: ByteText, value: ByteText, lease = "0"): Promise<Outcome> {
  // History and the editor pass the lease of a deleted key, which may have been a lock.
  if (lease !== "0" && (await undoRule()).isOwned(key, lease)) throw new CallError({ code: NOT_WRITTEN, message: texts.ownedKey });
  const created = await create({ key, value, lease });
  return undoable("created", key, created, async (revision) => {
    // A user who may only write the key has no deletion to undo.
    const deletion = created.written && may("READ", oneKey(key)) ? await lastChange(key, created.revision) : undefined;
    return undone(await guarded({ key }, unchanged(revision)), { key, modRevision: deletion ?? "0" });
  });
}

export async function changeKey(before: StoredKey, value: ByteText): Promise<Outcome> {
  const { key } = before;
  const outcome = await change(key, value, before.modRevision);
  return undoable("changed", key, outcome, async (revision) => undone(await change(key, before.value, revision), before));
}

export async function deleteKey(before: StoredKey): Promise<Outcome> {
  const { key } = before;
  return undoable("deleted", key, await guarded({ key }, unchanged(before.modRevision)), async (deletedAt) => {
    const { isOwned, targetOf, blockingOf } = await undoRule();
    if (isOwned(key, before.lease)) return notUndone(texts.ownedKey);
    const last = await lastChange(key);
    // A compaction also removes the traces of another client's write and deletion.
    if (last === undefined) return notUndone(texts.undoCompacted);
    const target = targetOf(toBase64(key), before.modRevision);
    const outcome =
      last === deletedAt
        ? await create({ ...before, key: target }, ...blockingOf(target, before.value))
        : outcomeOver(await readKey(key), before);
    const details = outcome.written ? await catchUp({ key, target, deletedAt, writtenAt: outcome.revision }) : undefined;
    return details === undefined ? undone(outcome, before) : { extent: "part", details };
  });
}

/**
 * Deletes all keys under `prefix`. If `revision` is given and any of them is newer, deletes nothing
 * and returns undefined.
 */
export async function deleteFolder(
  prefix: ByteText,
  revision: string | undefined,
): Promise<{ readonly count: number; readonly revision: string } | undefined> {
  const folder = { key: prefix, isPrefix: true };
  const response = await commit(
    folder,
    revision === undefined ? [] : [compareOf({ ...folder, result: "LESS", revision: BigInt(revision) + 1n })],
  );
  if (response.succeeded !== true) return undefined;
  const count = Number(response.responses?.[0]?.response_delete_range?.deleted ?? 0);
  return { count, revision: response.header.revision };
}
