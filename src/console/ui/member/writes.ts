/**
 * The console's key writes. Each is a transaction guarded by the version that the user saw, so
 * nothing is written if another client changed the key first. A key that is written again returns to its lease.
 *
 * No guard can see that a deleted key was written and deleted again. A restore therefore checks the
 * key's history before its write, and again afterward: see `retractIfRewritten`.
 */

import { signal } from "@preact/signals";
import type { Keys, KeyWrite, ReadKeys, Upkeep } from "../../../base/collection-upkeep.ts";
import { type ByteText, fromBase64, rangeEndOf, toBase64 } from "../bytes/byte-text.ts";
import { texts } from "../texts.ts";
import { about } from "./about.ts";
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
  | { readonly written: true; readonly revision: string }
  /** Another client changed the key first. `current` is its state now. */
  | { readonly written: false; readonly current: StoredKey | undefined };

const txn = (request: object, range?: KeyRange): Promise<TxnResponse> => writeV3("kv/txn", request, range);

const PERMISSION_DENIED = 7;
/** Whether the member may have applied the write: no response, a timeout, no leader. */
export const isInDoubt = (error: unknown): boolean => error instanceof CallError && [UNREACHABLE, 4, 14].includes(error.code);
/** A backfill can change the keys that a record owns between their read and the write. */
const UPKEEP_ATTEMPTS = 3;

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

const compareOf = (guard: Upkeep["guards"][number]): object => ({
  ...rangeOf(guard),
  target: "MOD",
  result: guard.result,
  mod_revision: String(guard.revision),
});

const readKeys: ReadKeys = async (keys) => {
  try {
    const { header, kvs = [] } = await callV3<RangeResponse>("kv/range", { ...rangeOf(keys), limit: keys.limit });
    return { revision: BigInt(header.revision), kvs: kvs.map(stored) };
  } catch (error) {
    if (error instanceof CallError && error.code === PERMISSION_DENIED) return undefined;
    throw error;
  }
};

/** Only such keys need the code for collections, which is loaded on demand. */
const mayBeInCollection = ({ key, isPrefix }: Keys): boolean => isPrefix === true || /\/(records|owned|index|indexes)\//.test(key);

/** Whether a collection maintains this key for its indexes. */
export async function belongsToIndex({ key, value }: StoredKey): Promise<boolean> {
  if (/\/unique\/[\w-]+\/(completed|guard)$/.test(key)) return /^\d*$/.test(value);
  return mayBeInCollection({ key }) && (await undoRule()).isIndexKey(key, value);
}

/** Commits `write`, and keeps the indexes right if it reaches a collection. */
async function commit(write: KeyWrite, compare: readonly object[], more: readonly object[] = []): Promise<TxnResponse> {
  const range = write.isPrefix ? allBelow(write.key) : oneKey(write.key);
  const failure = write.isPrefix ? [] : [{ request_range: rangeOf(write) }];
  for (let attempt = 1; ; attempt += 1) {
    const upkeep = mayBeInCollection(write) ? await (await undoRule()).upkeepOf(write, readKeys) : { guards: [], writes: [] };
    if (upkeep === "index-key") throw new CallError({ code: NOT_WRITTEN, message: texts.indexKey });
    const guards = upkeep.guards.map(compareOf);
    const success = [...[write, ...upkeep.writes].map(operationOf), ...more];
    const response = await txn({ compare: [...compare, ...guards], success, failure }, range);
    if (response.succeeded === true || guards.length === 0 || attempt === UPKEEP_ATTEMPTS) return response;
  }
}

/** The expected modification revision of a key. */
interface Guard {
  readonly target: "MOD";
  readonly mod_revision: string;
}

const unchanged = (modRevision: string): Guard => ({ target: "MOD", mod_revision: modRevision });
const absent = unchanged("0");

/** The last write whose response was lost, and a revision before it. The user may repeat it. */
let inDoubt: { readonly id: string; readonly after: bigint } | undefined;

/** The revision of `write`, if the key's last change is exactly that write and is past `after`. */
async function appliedAt({ key, value, lease }: KeyWrite, guard: Guard, after: bigint): Promise<string | undefined> {
  const current = await readKey(key);
  const revision = current?.modRevision ?? (await lastChange(key));
  if (current?.value !== value || revision === undefined || BigInt(revision) <= after) return undefined;
  if (lease !== undefined && current?.lease !== lease) return undefined;
  const isNext = guard === absent ? current?.version === "1" : (await lastChange(key, revision)) === guard.mod_revision;
  return isNext ? revision : undefined;
}

async function guarded(write: KeyWrite, guard: Guard, ...operations: object[]): Promise<Outcome> {
  const id = JSON.stringify([write, guard]);
  const attempt = inDoubt?.id === id ? inDoubt : { id, after: BigInt(about.peek()?.revision ?? 0) };
  try {
    const response = await commit(write, [{ key: toBase64(write.key), result: "EQUAL", ...guard }], operations);
    const earlier = response.succeeded !== true && attempt === inDoubt ? await appliedAt(write, guard, attempt.after) : undefined;
    inDoubt = undefined;
    if (response.succeeded === true || earlier !== undefined) return { written: true, revision: earlier ?? response.header.revision };
    const raw = response.responses?.[0]?.response_range?.kvs?.[0];
    return { written: false, current: raw === undefined ? undefined : stored(raw) };
  } catch (error) {
    if (!isInDoubt(error)) throw error;
    const revision = await appliedAt(write, guard, attempt.after).catch(() => undefined);
    inDoubt = revision === undefined ? attempt : undefined;
    if (revision === undefined) throw error;
    return { written: true, revision };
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
  readonly writtenAt: string;
}

/** Deletes a restored key again if another client wrote it in between. Returns whether one did. */
export async function retractIfRewritten({ key, target, deletedAt, writtenAt }: Restore): Promise<boolean> {
  const deletion = (await lastChange(key, writtenAt)) ?? deletedAt;
  if (deletion === deletedAt) return false;
  // The newer value must be the key's last again, or the next restore would return the older one.
  const newer = key === target ? await readKey(key, String(BigInt(deletion) - 1n)) : undefined;
  const put = newer && (await unlessLeaseEnded(guarded(newer, unchanged(writtenAt))));
  await guarded({ key: target }, unchanged(put?.written ? put.revision : writtenAt));
  return true;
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
  /** The revision of the write, or of the undo that has last brought its result back. */
  revision: string;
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
export function broughtBack(version: Pick<StoredKey, "key" | "modRevision">, revision: string): void {
  for (const entry of done.peek()) if (entry.key === version.key && entry.revision === version.modRevision) entry.revision = revision;
}

/** Makes a successful write undoable. `before` is the version that `undo` brings back. */
function undoable(
  what: Done["what"],
  key: ByteText,
  outcome: Outcome,
  undo: (revision: string) => Promise<Outcome | "owned">,
  before?: StoredKey,
): Outcome {
  const undoAndRecord = async (revision: string): Promise<Undone> => {
    const undone = await undo(revision);
    if (undone === "owned") return { extent: "none", details: texts.ownedKey };
    if (undone.written && before !== undefined) broughtBack(before, undone.revision);
    return undone.written ? { extent: "all" } : { extent: "none", details: texts.notUndone };
  };
  if (outcome.written) did({ what, key, count: 1, revision: outcome.revision, undo: undoAndRecord });
  return outcome;
}

export async function createKey(key: ByteText, value: ByteText, lease = "0"): Promise<Outcome> {
  // History and the editor pass the lease of a deleted key, which may have been a lock.
  if (lease !== "0" && (await undoRule()).isOwned(key, lease)) throw new CallError({ code: NOT_WRITTEN, message: texts.ownedKey });
  const created = await create({ key, value, lease });
  return undoable("created", key, created, async (revision) => {
    // A user who may only write the key has no deletion to undo.
    const deletion = created.written && may("READ", oneKey(key)) ? await lastChange(key, created.revision) : undefined;
    const outcome = await guarded({ key }, unchanged(revision));
    if (outcome.written && deletion !== undefined) broughtBack({ key, modRevision: deletion }, outcome.revision);
    return outcome;
  });
}

export async function changeKey(before: StoredKey, value: ByteText): Promise<Outcome> {
  const { key } = before;
  const outcome = await change(key, value, before.modRevision);
  return undoable("changed", key, outcome, (revision) => change(key, before.value, revision), before);
}

export async function deleteKey(before: StoredKey): Promise<Outcome> {
  const { key } = before;
  const restore = async (deletedAt: string): Promise<Outcome | "owned"> => {
    const { isOwned, targetOf, blockingOf } = await undoRule();
    if (isOwned(key, before.lease)) return "owned";
    const rewritten = { written: false, current: undefined } as const;
    // After an undo with a lost response, `create` recognizes the last change as its own.
    if (inDoubt === undefined && ((await lastChange(key)) ?? deletedAt) !== deletedAt) return rewritten;
    const target = targetOf(toBase64(key), before.modRevision);
    const outcome = await create({ ...before, key: target }, ...blockingOf(target, before.value));
    return outcome.written && (await retractIfRewritten({ key, target, deletedAt, writtenAt: outcome.revision })) ? rewritten : outcome;
  };
  return undoable("deleted", key, await guarded({ key }, unchanged(before.modRevision)), restore, before);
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
