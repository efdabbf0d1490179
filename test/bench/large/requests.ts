/** The requests that several workloads share. */
import { createCipheriv } from "node:crypto";
import * as api from "../../../src/api/index.ts";
import type { Connection } from "../grpc-client.ts";
import { inFlight } from "../in-flight.ts";

/** The default of `--max-txn-ops`. */
const PUTS_PER_TXN = 128;
const KEY_PREFIX = "/registry/small/";
const KEY_DIGITS = 12;
const LARGE_PRIME = 982_451_653;
export const FILLERS = 16;
export const PAGE = 500;

const writer = new api.Writer(2 ** 18);

/** Encodes without allocating. The result is valid until the next call. */
export function encode<T extends object>(type: api.MessageType<T>, message: T): Uint8Array {
  writer.reset();
  type.encodeTo(writer, message);
  return writer.view();
}

/** Every response starts with its header, which is shorter than 128 bytes. */
export function revisionOf(response: Buffer): number {
  return api.ResponseHeader.decode(response.subarray(2, 2 + (response[1] as number))).revision;
}

export function prefixRange(prefix: string): { key: Buffer; rangeEnd: Buffer } {
  return { key: Buffer.from(prefix), rangeEnd: Buffer.from(`${prefix.slice(0, -1)}0`) };
}

export const ALL_KEYS = prefixRange(KEY_PREFIX);

export function keyOf(number: number): Buffer {
  return Buffer.from(KEY_PREFIX + String(number).padStart(KEY_DIGITS, "0"));
}

/** Visits 0 to `count - 1` once each, in an order in which consecutive numbers are far apart. */
export function scattered(n: number, count: number): number {
  return (n * (LARGE_PRIME % count)) % count;
}

const keystream = createCipheriv("aes-128-ctr", Buffer.alloc(16), Buffer.alloc(16));
const zeros = Buffer.alloc(2 ** 16);

/** Up to 64 KiB that never repeat, so that no codec can compress them. */
export function noise(length: number): Buffer {
  return keystream.update(zeros.subarray(0, length));
}

export function put(connection: Connection, number: number, valueBytes: number): Promise<number> {
  const request = api.PutRequest.create({ key: keyOf(number), value: noise(valueBytes) });
  return connection.call("KV/Put", encode(api.PutRequest, request), revisionOf);
}

export function putOp(put: Partial<api.PutRequest>): api.RequestOp {
  return api.RequestOp.create({ requestPut: api.PutRequest.create(put) });
}

export interface Page {
  readonly revision: number;
  readonly length: number;
  readonly count: number;
  /** The first key of the next page, if there is one. */
  readonly next: Buffer | undefined;
}

export function range(connection: Connection, request: Partial<api.RangeRequest>): Promise<Page> {
  return connection.call("KV/Range", encode(api.RangeRequest, api.RangeRequest.create(request)), (message) => {
    const { header, kvs, more, count } = api.RangeResponse.decode(message);
    const last = kvs.at(-1);
    const next = more && last !== undefined ? Buffer.concat([last.key, Buffer.of(0)]) : undefined;
    return { revision: header?.revision ?? 0, length: kvs.length, count, next };
  });
}

export async function expectCount(connection: Connection, keys: { key: Buffer; rangeEnd: Buffer }, expected: number): Promise<void> {
  const { count } = await range(connection, { ...keys, countOnly: true });
  if (count !== expected) throw new Error(`the store has ${count} keys under ${keys.key}, but ${expected} were written`);
}

/** Resolves when the server reports that it has removed the old revisions. */
export async function compact(connection: Connection, revision: number): Promise<void> {
  await connection.call("KV/Compact", api.CompactionRequest.encode({ revision, physical: true }), revisionOf);
}

/**
 * Writes `count` of `keys` keys in scattered order, and returns the last revision. The transaction
 * is encoded once, and only the digits of the keys and the values are replaced.
 */
export async function fillKeys(connection: Connection, keys: number, valueBytes: number, count = keys): Promise<number> {
  const op = putOp({ key: keyOf(0), value: Buffer.alloc(valueBytes, "v") });
  const one = Buffer.from(api.TxnRequest.encode(api.TxnRequest.create({ success: [op] })));
  const digitsAt = one.indexOf(KEY_PREFIX) + KEY_PREFIX.length;
  const request = Buffer.alloc(PUTS_PER_TXN * one.length, one);
  let revision = 0;
  await inFlight(Math.ceil(count / PUTS_PER_TXN), FILLERS, async (txn) => {
    const puts = Math.min(PUTS_PER_TXN, count - txn * PUTS_PER_TXN);
    const values = noise(puts * valueBytes);
    for (let n = 0; n < puts; n += 1) {
      let rest = scattered(txn * PUTS_PER_TXN + n, keys);
      for (let digit = KEY_DIGITS - 1; digit >= 0; digit -= 1, rest = Math.floor(rest / 10)) {
        request[n * one.length + digitsAt + digit] = 0x30 + (rest % 10);
      }
      values.copy(request, (n + 1) * one.length - valueBytes, n * valueBytes, (n + 1) * valueBytes);
    }
    const written = await connection.call("KV/Txn", request.subarray(0, puts * one.length), revisionOf);
    revision = Math.max(revision, written);
  });
  return revision;
}

/** Calls per second of closed-loop clients, after a warm-up of a quarter of the time. */
export async function throughput(clients: number, seconds: number, call: (n: number) => Promise<unknown>): Promise<number> {
  let calls = 0;
  const runFor = async (ms: number): Promise<number> => {
    const [startMs, before] = [performance.now(), calls];
    await inFlight(clients, clients, async () => {
      while (performance.now() - startMs < ms) await call(calls++);
    });
    return ((calls - before) * 1000) / (performance.now() - startMs);
  };
  await runFor(seconds * 250);
  return runFor(seconds * 1000);
}
