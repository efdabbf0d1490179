/**
 * Compares a prefix of the cluster with its archived state, and writes the differences.
 *
 * Invariant: a key is written only if it is still as the comparison saw it. Each key gets its own
 * revision, because Kubernetes takes a revision as the version of one object.
 */

import type { ArchivedPrefix } from "../../add-ons/continuous-backup/tools/read-prefix.ts";
import * as api from "../../api/index.ts";
import { bytesOfKey, concatBytes, copyBytes, equalBytes, type KeyString, keyStringOf, utf8Text } from "../../base/bytes/bytes.ts";
import { EtcdError } from "../../base/errors.ts";
import { msgpack } from "../../client/msgpack.ts";
import { isIndexKey, type Keys, type KeyWrite, planOf, type ReadKeys, Rejection, rootsOf } from "../../layouts/collection-plan.ts";
import {
  blockOf,
  type JobFates,
  jobKeyOf,
  type LeftOut,
  ownedAs,
  type RestoredRow,
  restoredKey,
  scopeOf,
  withPlacesAfter,
} from "../../layouts/undo-rule.ts";
import { ExitError } from "../cobra/command.ts";
import type { Client } from "./client.ts";
import { Status } from "./context.ts";
import { GrpcError } from "./grpc-error.ts";
import { type KeyRange, prefixRange } from "./key-ranges.ts";

/** What has happened to a key since the archived point. "expired": deleted, with its lease gone. */
export type Kind = "deleted" | "changed" | "created" | "expired" | "changed-expired";

export interface Difference {
  readonly kind: Kind;
  readonly key: Uint8Array;
  /** Undefined if the key did not exist at the archived point. */
  readonly archived: api.KeyValue | undefined;
  /** 0 if the key does not exist now. */
  readonly modRevision: number;
  readonly leftOut?: LeftOut | undefined;
}

/** Without a rejection, the cluster has changed since the comparison. */
export interface Unwritten {
  readonly difference: Difference;
  readonly rejection: Rejection | undefined;
}

const PAGE_KEYS = 200;
const CONCURRENT_WRITES = 32;
/** A backfill can change the keys that a record owns between their read and the write. */
const WRITE_ATTEMPTS = 3;
const PROGRESS_MS = 100;

export class PrefixRestore {
  readonly #client: Client;
  readonly #options: { readonly timeoutMs: number };
  readonly #range: KeyRange;
  readonly #prefix: string;
  readonly #match: RegExp;
  readonly #unpack = msgpack().decode;

  constructor(client: Client, timeoutMs: number, prefix: Uint8Array, match: RegExp) {
    this.#client = client;
    this.#options = { timeoutMs };
    this.#prefix = keyStringOf(prefix);
    this.#range = prefixRange(prefix.subarray(0, scopeOf(this.#prefix).length));
    this.#match = match;
  }

  /** Fails before the long download if the cluster cannot be read. */
  async checkAccess(): Promise<void> {
    await this.#revision();
  }

  /** The differences are in key order. */
  async compare(point: ArchivedPrefix): Promise<{ readonly differences: Difference[]; readonly equal: number }> {
    const { kvs, jobs } = point;
    const left = new Map(kvs.filter(({ key }) => this.#matches(key)).map((kv) => [keyStringOf(kv.key), kv]));
    const alive = new Map([[0n, true]]);
    for (const { lease } of left.values()) if (!alive.has(lease)) alive.set(lease, await this.#isAlive(lease));
    const differences: Difference[] = [];
    let equal = 0;
    for await (const { key, value, lease, modRevision } of this.#current()) {
      const name = keyStringOf(key);
      jobs.onExisting(name);
      if (!this.#matches(key)) continue;
      const archived = left.get(name);
      left.delete(name);
      const kind = archived === undefined ? "created" : alive.get(archived.lease) === true ? "changed" : "changed-expired";
      if (archived?.lease === lease && equalBytes(archived.value, value)) equal += 1;
      else differences.push({ kind, key: copyBytes(key), archived, modRevision, leftOut: whyLeftOut(name, { value, lease }, jobs) });
    }
    if ([...left.keys()].some((name) => jobs.leftOut(name) === "finished")) jobs.isComplete = await this.#readDeletions(point);
    for (const [name, archived] of left) {
      const [key, leftOut] = [bytesOfKey(restoredKey(name, archived.modRevision) as KeyString), whyLeftOut(name, archived, jobs)];
      differences.push({ kind: alive.get(archived.lease) === true ? "deleted" : "expired", key, archived, modRevision: 0, leftOut });
    }
    return { differences: differences.sort((a, b) => Buffer.compare(a.key, b.key)), equal };
  }

  async apply(chosen: readonly Difference[], { ttlOf }: ArchivedPrefix, onDone: (count: number) => void): Promise<Unwritten[]> {
    const differences = withJobsInOrder(chosen, await this.#revision());
    const unwritten = new Map<Difference, Rejection | undefined>();
    const grants = new Map<bigint, Promise<bigint>>();
    const write = async (difference: Difference): Promise<void> => {
      const lease = difference.kind.endsWith("expired") ? (difference.archived?.lease ?? 0n) : 0n;
      if (lease !== 0n && !grants.has(lease)) grants.set(lease, this.#grant(lease, ttlOf(lease)));
      const outcome = await this.#write(difference, await grants.get(lease));
      if (outcome === true) unwritten.delete(difference);
      else unwritten.set(difference, outcome || undefined);
    };
    const writeAll = async (batch: readonly Difference[]): Promise<void> => {
      const outcomes = await Promise.allSettled(batch.map(write));
      const error: unknown = outcomes.find((outcome) => outcome.status === "rejected")?.reason;
      if (error === undefined) return;
      if (!(error instanceof GrpcError)) throw error;
      throw new ExitError(Status.error, `${error.message}; some keys may be restored already: run the command again for the others`);
    };
    for (let at = 0; at < differences.length;) {
      onDone(at);
      const batch = batchAt(differences, at);
      at += batch.length;
      await writeAll(batch);
    }
    // A later write can free a unique key, and the concurrent writes of records can conflict with
    // each other. Each pass reverses the order, so that a chain of freed keys takes few passes.
    const mayPass = (one: Difference): boolean =>
      rootsOf(keyStringOf(one.key)).length > 0 && (unwritten.get(one)?.reason ?? "duplicate") === "duplicate";
    for (let left = [...unwritten.keys()].filter(mayPass), before = 0; before !== unwritten.size;) {
      before = unwritten.size;
      for (const difference of left) await writeAll([difference]);
      left = left.filter((one) => unwritten.has(one) && mayPass(one)).reverse();
    }
    return differences.filter((one) => unwritten.has(one)).map((difference) => ({ difference, rejection: unwritten.get(difference) }));
  }

  async #revision(): Promise<number> {
    const request = api.RangeRequest.create({ ...this.#range, limit: 1, keysOnly: true });
    return (await this.#client.call(api.KvService.range, request, this.#options)).header?.revision ?? 0;
  }

  #matches(key: Uint8Array): boolean {
    return keyStringOf(key).startsWith(this.#prefix) && this.#match.test(utf8Text(key));
  }

  /** Each page is read at the newest revision, so a compaction cannot interrupt the comparison. */
  async *#current(): AsyncGenerator<api.KeyValue, void, undefined> {
    for (let { key } = this.#range; ;) {
      const request = api.RangeRequest.create({ ...this.#range, key, limit: PAGE_KEYS });
      const { kvs, more } = await this.#client.call(api.KvService.range, request, this.#options);
      yield* kvs;
      if (!more) return;
      key = concatBytes([(kvs.at(-1) as api.KeyValue).key, Uint8Array.of(0)]);
    }
  }

  /**
   * The backup may lack the last deletions, or belong to another cluster. False if the cluster's
   * history since the point is compacted, or takes longer than the timeout to read.
   */
  async #readDeletions({ revision, onDeleted }: ArchivedPrefix): Promise<boolean> {
    const present = await this.#revision();
    const watch = this.#client.watch(this.#range, {
      startRevision: present > revision ? revision + 1 : 1,
      filters: [api.FilterType.NOPUT],
      signal: AbortSignal.timeout(this.#options.timeoutMs),
    });
    // A member ignores a progress request while the watcher is catching up.
    const polling = setInterval(() => watch.requestProgress(), PROGRESS_MS);
    try {
      for await (const batch of watch) {
        for (const { kv } of batch.events) if (kv !== undefined) onDeleted(keyStringOf(kv.key), kv.modRevision);
        if (batch.revision >= present) return true;
      }
    } catch (error) {
      if (!EtcdError.is(error)) throw error;
    } finally {
      clearInterval(polling);
    }
    return false;
  }

  async #isAlive(id: bigint): Promise<boolean> {
    const { ttl } = await this.#client.call(api.LeaseService.leaseTimeToLive, api.LeaseTimeToLiveRequest.create({ id }), this.#options);
    return ttl >= 0;
  }

  /**
   * Returns the granted ID, which is a new one for a deadline lease. A key may name a lease that
   * did not exist. It then gets the shortest TTL.
   */
  async #grant(archivedId: bigint, ttl = 1): Promise<bigint> {
    const deadlineMs = api.deadlineOf(archivedId);
    const id = deadlineMs === undefined ? archivedId : api.deadlineRequestId(deadlineMs);
    try {
      return (await this.#client.call(api.LeaseService.leaseGrant, api.LeaseGrantRequest.create({ id, ttl }), this.#options)).id;
    } catch (error) {
      if (isError(error, "lease-exists")) return id;
      throw error;
    }
  }

  async #write({ key, archived, modRevision }: Difference, grantedLease: bigint | undefined): Promise<boolean | Rejection> {
    const isUnchanged = api.Compare.create({ key, target: api.CompareTarget.MOD, result: api.CompareResult.EQUAL, modRevision });
    const write = {
      key: keyStringOf(key),
      ...(archived && { value: keyStringOf(archived.value), lease: String(grantedLease ?? archived.lease) }),
    };
    try {
      for (let attempt = 1; ; attempt += 1) {
        const plan = await planOf(write, this.#read, this.#unpack);
        if (plan instanceof Rejection) return plan;
        const guards = plan.guards.map((guard) =>
          api.Compare.create({
            ...rangeOf(guard),
            target: api.CompareTarget.MOD,
            result: api.CompareResult[guard.result],
            modRevision: Number(guard.revision),
          }),
        );
        const request = api.TxnRequest.create({
          compare: [isUnchanged, ...guards],
          success: [...[write, ...plan.writes].map(operationOf), ...(archived === undefined ? [] : blocking(key, archived.value))],
        });
        const { succeeded } = await this.#client.call(api.KvService.txn, request, this.#options);
        if (succeeded || guards.length === 0 || attempt === WRITE_ATTEMPTS) return succeeded;
      }
    } catch (error) {
      if (isError(error, "lease-not-found")) return false;
      throw error;
    }
  }

  readonly #read: ReadKeys = async (keys) => {
    try {
      const { header, kvs } = await this.#client.call(
        api.KvService.range,
        api.RangeRequest.create({ ...rangeOf(keys), limit: keys.limit }),
        this.#options,
      );
      return {
        revision: BigInt(header?.revision ?? 0),
        kvs: kvs.map((kv) => ({ key: keyStringOf(kv.key), value: keyStringOf(kv.value), lease: String(kv.lease) })),
      };
    } catch (error) {
      if (isError(error, "permission-denied")) return undefined;
      throw error;
    }
  };
}

function withJobsInOrder(differences: readonly Difference[], present: number): Difference[] {
  const jobs = differences.flatMap((one) => {
    const [key, { archived }] = [keyStringOf(one.key), one];
    const isOrdered = archived !== undefined && one.modRevision === 0 && jobKeyOf(key)?.folder?.kind === "ordered";
    return isOrdered ? { one, archived, key, value: keyStringOf(archived.value) } : [];
  });
  const rows = withPlacesAfter(present, jobs);
  const moved = new Map(
    jobs.map(({ one, archived }, at) => {
      const { key, value } = rows[at] as RestoredRow;
      return [one, { ...one, key: bytes(key), archived: { ...archived, value: bytes(value) } }];
    }),
  );
  return differences.map((one) => moved.get(one) ?? one);
}

function whyLeftOut(name: string, { value, lease }: Pick<api.KeyValue, "value" | "lease">, jobs: JobFates): LeftOut | undefined {
  return ownedAs(name, lease) ?? (isIndexKey(name, keyStringOf(value)) ? "index" : jobs.leftOut(name));
}

function bytes(text: string): Uint8Array {
  return bytesOfKey(text as KeyString);
}

function rangeOf({ key, isPrefix }: Keys): Partial<KeyRange> {
  return isPrefix ? prefixRange(bytes(key)) : { key: bytes(key) };
}

function operationOf(write: KeyWrite): api.RequestOp {
  const { key, value, lease = "0" } = write;
  return api.RequestOp.create(
    value === undefined
      ? { requestDeleteRange: api.DeleteRangeRequest.create(rangeOf(write)) }
      : { requestPut: api.PutRequest.create({ key: bytes(key), value: bytes(value), lease: BigInt(lease) }) },
  );
}

function blocking(key: Uint8Array, value: Uint8Array): api.RequestOp[] {
  const block = blockOf(keyStringOf(key), keyStringOf(value));
  if (block === undefined) return [];
  const isFree = api.Compare.create({
    key: bytes(block.taken),
    target: api.CompareTarget.MOD,
    result: api.CompareResult.EQUAL,
    modRevision: 0,
  });
  const requestTxn = api.TxnRequest.create({
    compare: [isFree],
    success: [operationOf({ key: block.taken, value: block.id })],
    failure: block.otherwise.map((name) => operationOf({ key: name, value: "" })),
  });
  return [api.RequestOp.create({ requestTxn })];
}

/** A job's payload sorts before its `ready` key, and must exist before a worker sees that key. */
function batchAt(differences: readonly Difference[], at: number): readonly Difference[] {
  const batch = differences.slice(at, at + CONCURRENT_WRITES);
  const folders = batch.map(({ key }) => jobKeyOf(keyStringOf(key))?.role);
  const end = folders.findIndex((folder) => folder !== folders[0]);
  return end < 0 ? batch : batch.slice(0, end);
}

function isError(error: unknown, reason: keyof typeof api.RPC_ERRORS): boolean {
  return error instanceof GrpcError && error.message.endsWith(api.RPC_ERRORS[reason][1]);
}
