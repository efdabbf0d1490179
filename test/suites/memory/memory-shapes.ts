/** The kinds of data with which the memory suite fills a member. */

import { randomBytes } from "node:crypto";
import { type EtcdClient, op } from "../../../src/client/index.ts";
import { inFlight } from "../../bench/in-flight.ts";

export const PATIENT = { timeoutMs: 600_000 };
const TXN_PUTS = 128;
const TXN_BYTES = 256_000;
const SMALL_REQUESTS = 200;

export interface Shape {
  /** Concurrent requests. */
  readonly width: number;
  /** Request number `n`. It rejects once the member is full. */
  add(client: EtcdClient, n: number): Promise<unknown>;
  /** Removes what is not a key. */
  clear?(client: EtcdClient): Promise<void>;
}

function keys(keyBytes: number, lease?: (client: EtcdClient) => Promise<bigint>): Shape {
  return {
    width: 4,
    async add(client, n) {
      const options = { lease: await lease?.(client) };
      const puts = Array.from({ length: Math.min(TXN_PUTS, Math.ceil(TXN_BYTES / keyBytes)) }, (_, i) =>
        op.put(`${n}/${i}`.padEnd(keyBytes, "x"), "v", options),
      );
      await client
        .txn()
        .do(...puts)
        .commit(PATIENT);
    },
  };
}

async function grant(client: EtcdClient): Promise<bigint> {
  return (await client.leases.grant({ ttlSeconds: 86_400, ...PATIENT })).id;
}

async function revokeAll(client: EtcdClient): Promise<void> {
  const ids = await client.leases.list(PATIENT);
  await inFlight(ids.length, SMALL_REQUESTS, (n) => client.leases.revoke(ids[n] as bigint, PATIENT));
}

async function deleteUsers(client: EtcdClient): Promise<void> {
  const names = await client.auth.users(PATIENT);
  await inFlight(names.length, SMALL_REQUESTS, (n) => client.auth.deleteUser(names[n] as string, PATIENT));
}

export const SHAPES: Readonly<Record<string, Shape>> = {
  "tiny-keys": keys(0),
  "long-keys": keys(2000),
  "huge-keys": keys(100_000),
  "leased-keys": { ...keys(60, grant), clear: revokeAll },
  "large-values": { width: 4, add: (client, n) => client.raw().put(`${n}`, randomBytes(1_000_000), PATIENT) },
  "text-values": { width: 16, add: (client, n) => client.put(`${n}`, `"replicas":${n},`.repeat(500), PATIENT) },
  "hot-key": { width: SMALL_REQUESTS, add: (client) => client.raw().put("hot", randomBytes(4000), PATIENT) },
  leases: { width: SMALL_REQUESTS, add: grant, clear: revokeAll },
  watchers: { width: SMALL_REQUESTS, add: (client, n) => client.watch(`${n}/`, { prefix: true }).ready },
  users: { width: SMALL_REQUESTS, add: (client, n) => client.auth.addUser(`user-${n}`, undefined, PATIENT), clear: deleteUsers },
};
