/**
 * The console's key writes. Each is a transaction guarded by the version that the user saw, so
 * nothing is written if another client changed the key first. A write can be undone until the
 * previous state is compacted.
 */

import { signal } from "@preact/signals";
import { type ByteText, fromBase64, rangeEndOf, toBase64 } from "../bytes/byte-text.ts";
import type { DeletedKey } from "../contract.ts";
import { about } from "./about.ts";
import { callV3 } from "./calls.ts";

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

export type Outcome =
  | { readonly written: true; readonly revision: string }
  /** Another client changed the key first. `current` is its state now. */
  | { readonly written: false; readonly current: StoredKey | undefined };

const txn = (request: object): Promise<TxnResponse> => callV3("kv/txn", request);

async function guarded(key: ByteText, guard: object, ...operations: object[]): Promise<Outcome> {
  const name = toBase64(key);
  const response = await txn({
    compare: [{ key: name, result: "EQUAL", ...guard }],
    success: operations,
    failure: [{ request_range: { key: name } }],
  });
  if (response.succeeded === true) return { written: true, revision: response.header.revision };
  const raw = response.responses?.[0]?.response_range?.kvs?.[0];
  return { written: false, current: raw === undefined ? undefined : stored(raw) };
}

const unchanged = (modRevision: string): object => ({ target: "MOD", mod_revision: modRevision });
const absent = { target: "CREATE", create_revision: "0" };

/** `ignore_lease` keeps the key's lease. A plain put would detach it. */
const put = (key: ByteText, value: ByteText): object => ({
  request_put: { key: toBase64(key), value: toBase64(value), ignore_lease: true },
});
const putNew = (key: ByteText, value: ByteText): object => ({ request_put: { key: toBase64(key), value: toBase64(value) } });
const remove = (key: ByteText): object => ({ request_delete_range: { key: toBase64(key) } });

/** A write made in this tab, and how to undo it. */
export interface Done {
  readonly what: "created" | "changed" | "deleted" | "restored" | "deleted-folder";
  readonly key: ByteText;
  readonly count: number;
  readonly revision: string;
  /** Resolves to false, without undoing, if the key has changed since. */
  readonly undo: () => Promise<boolean>;
}

/** Oldest first. */
export const done = signal<readonly Done[]>([]);

function did(entry: Done): void {
  done.value = [...done.value.slice(-99), entry];
}

export function forget(entry: Done): void {
  done.value = done.value.filter((other) => other !== entry);
}

export async function createKey(key: ByteText, value: ByteText): Promise<Outcome> {
  const outcome = await guarded(key, absent, putNew(key, value));
  if (outcome.written) {
    const { revision } = outcome;
    did({ what: "created", key, count: 1, revision, undo: async () => (await guarded(key, unchanged(revision), remove(key))).written });
  }
  return outcome;
}

export async function changeKey(before: StoredKey, value: ByteText): Promise<Outcome> {
  const { key } = before;
  const outcome = await guarded(key, unchanged(before.modRevision), put(key, value));
  if (outcome.written) {
    const { revision } = outcome;
    did({
      what: "changed",
      key,
      count: 1,
      revision,
      undo: async () => (await guarded(key, unchanged(revision), put(key, before.value))).written,
    });
  }
  return outcome;
}

export async function deleteKey(before: StoredKey): Promise<Outcome> {
  const { key } = before;
  const outcome = await guarded(key, unchanged(before.modRevision), remove(key));
  if (outcome.written) {
    did({
      what: "deleted",
      key,
      count: 1,
      revision: outcome.revision,
      undo: async () => (await guarded(key, absent, putNew(key, before.value))).written,
    });
  }
  return outcome;
}

/**
 * Deletes all keys under `prefix`. If any of them is newer than `revision`, deletes nothing and
 * returns undefined.
 */
export async function deleteFolder(
  prefix: ByteText,
  revision: string,
): Promise<{ readonly count: number; readonly revision: string } | undefined> {
  // The empty key is invalid, so the range of all keys starts at the smallest valid key.
  const range = { key: toBase64(prefix === "" ? "\0" : prefix), range_end: toBase64(rangeEndOf(prefix)) };
  const response = await txn({
    compare: [{ ...range, target: "MOD", result: "LESS", mod_revision: String(BigInt(revision) + 1n) }],
    success: [{ request_delete_range: range }],
  });
  if (response.succeeded !== true) return undefined;
  const count = Number(response.responses?.[0]?.response_delete_range?.deleted ?? 0);
  return { count, revision: response.header.revision };
}

export function didDeleteFolder(key: ByteText, count: number, revision: string, undo: () => Promise<boolean>): void {
  did({ what: "deleted-folder", key, count, revision, undo });
}

/** Splits keys into batches that fit in one transaction, leaving a margin for encoding overhead. */
function* steps(keys: readonly DeletedKey[]): Generator<readonly DeletedKey[]> {
  const limits = about.value?.limits ?? { txnOps: 128, requestBytes: 1_500_000 };
  const bytesMax = limits.requestBytes * 0.6;
  let step: DeletedKey[] = [];
  let bytes = 0;
  for (const key of keys) {
    const own = key.last.size + key.last.key.length * 2 + 64;
    if (step.length > 0 && (step.length >= limits.txnOps || bytes + own > bytesMax)) {
      yield step;
      step = [];
      bytes = 0;
    }
    step.push(key);
    bytes += own;
  }
  if (step.length > 0) yield step;
}

export interface Restored {
  readonly restored: number;
  /** The number of keys skipped because they had been recreated. */
  readonly kept: number;
  /** The number of keys that the undo rule has left out. */
  readonly leftOut: number;
}

interface UndoRule {
  targetOf(key: string, modRevision: string | undefined): ByteText;
  /** Operations that must commit together with this key. */
  blockingOf(key: ByteText, value: ByteText): object[];
}

/** Restores deleted keys to their last values, in batches. Reports the number processed so far. */
export async function restore(
  keys: readonly DeletedKey[],
  { targetOf, blockingOf }: UndoRule,
  onProgress: (through: number) => void,
): Promise<Omit<Restored, "leftOut">> {
  let [restored, kept] = [0, 0];
  for (const step of steps(keys)) {
    const reads = step.map(({ revision, last }) => ({ request_range: { key: last.key, revision: String(BigInt(revision) - 1n) } }));
    const values = ((await txn({ success: reads })).responses ?? []).flatMap(({ response_range: range }) => range?.kvs ?? []);
    const puts = values.map((raw) => ({ key: targetOf(raw.key, raw.mod_revision), value: fromBase64(raw.value ?? "") }));
    const blocks = puts.map(({ key, value }) => blockingOf(key, value));
    const all = {
      compare: puts.map(({ key }) => ({ key: toBase64(key), result: "EQUAL", ...absent })),
      success: puts.map(({ key, value }) => putNew(key, value)),
    };
    if (blocks.flat().length === 0 && (await txn(all)).succeeded === true) restored += puts.length;
    else {
      // Write key by key, so that one recreated key does not block the others.
      for (const [at, { key, value }] of puts.entries()) {
        if ((await guarded(key, absent, putNew(key, value), ...(blocks[at] ?? []))).written) restored += 1;
        else kept += 1;
      }
    }
    onProgress(restored + kept);
  }
  return { restored, kept };
}
