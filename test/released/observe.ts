/**
 * Everything that clients can see of a member's data, in a form that people can read: what each
 * sample holds, and what a later build must find in it.
 */
import { createHash } from "node:crypto";
import { base64, call } from "./json-api.ts";

/** Pairs by their keys, keys and values with one char per byte; long values by their hash. */
interface Pair {
  readonly value: string;
  readonly created: number;
  readonly modified: number;
  readonly version: number;
  readonly lease?: string;
}

export interface Observed {
  readonly revision: number;
  /** Revisions below cannot be read any more; -1: all can. */
  readonly compacted: number;
  /** At the oldest revision that can be read. */
  readonly oldest: Readonly<Record<string, Pair>>;
  /** By revision, from the one behind the oldest on: null for what was deleted. */
  readonly changes: Readonly<Record<string, Readonly<Record<string, Pair | null>>>>;
  /** HashKV as of each revision of `changes`. At the oldest one it depends on who compacted. */
  readonly hashes: Readonly<Record<string, number>>;
  readonly leases: readonly { readonly id: string; readonly ttl: number; readonly left: number; readonly keys: readonly string[] }[];
  readonly members: readonly {
    readonly name: string;
    readonly id: string;
    readonly peerUrls: readonly string[];
    readonly isLearner: boolean;
  }[];
  readonly clusterId: string;
  readonly alarms: readonly string[];
  readonly auth: {
    readonly enabled: boolean;
    readonly revision: string;
    readonly users: Readonly<Record<string, readonly string[]>>;
    readonly roles: Readonly<Record<string, readonly string[]>>;
  };
}

interface RawPair {
  readonly key: string;
  readonly value?: string;
  readonly create_revision: string;
  readonly mod_revision: string;
  readonly version: string;
  readonly lease?: string;
}

const VALUE_SHOWN_MAX = 60;

/**
 * `token` is that of root, where users are asked for. Hashes are asked for from that revision on:
 * each covers the history up to it.
 */
export async function observe(url: string, token?: string, hashesFrom = 0): Promise<Observed> {
  const ask = <T>(path: string, body: object = {}): Promise<T> => call<T>(url, path, body, token);
  // A linearizable read, so that all that was committed is there.
  const { header } = await ask<{ header: { revision: string; cluster_id: string } }>("/v3/kv/range", {
    key: base64("a"),
    count_only: true,
  });
  const revision = Number(header.revision);
  const hashAt = (at: number): Promise<{ hash?: number; compact_revision?: string }> =>
    ask("/v3/maintenance/hashkv", { revision: String(at) });
  const compacted = Number((await hashAt(revision)).compact_revision ?? -1);
  const from = Math.max(1, compacted);
  const pairsAt = async (at: number): Promise<Record<string, Pair>> => {
    const all = { key: "AA==", range_end: "AA==", revision: String(at), serializable: true };
    const { kvs = [] } = await ask<{ kvs?: readonly RawPair[] }>("/v3/kv/range", all);
    return Object.fromEntries(kvs.map((raw) => [text(raw.key), pairOf(raw)]));
  };

  const oldest = await pairsAt(from);
  const changes: Record<string, Record<string, Pair | null>> = {};
  const hashes: Record<string, number> = {};
  let before = oldest;
  for (let at = from + 1; at <= revision; at += 1) {
    if (at >= hashesFrom) hashes[at] = (await hashAt(at)).hash ?? 0;
    const now = await pairsAt(at);
    changes[at] = difference(before, now);
    before = now;
  }
  return { revision, compacted, oldest, changes, hashes, ...(await observeOthers(ask, header.cluster_id)) };
}

async function observeOthers(
  ask: <T>(path: string, body?: object) => Promise<T>,
  clusterId: string,
): Promise<Pick<Observed, "leases" | "members" | "clusterId" | "alarms" | "auth">> {
  const { leases = [] } = await ask<{ leases?: readonly { ID: string }[] }>("/v3/lease/leases");
  const { members } = await ask<{ members: readonly { ID: string; name?: string; peerURLs: string[]; isLearner?: boolean }[] }>(
    "/v3/cluster/member/list",
  );
  const { alarms = [] } = await ask<{ alarms?: readonly { memberID: string; alarm: string }[] }>("/v3/maintenance/alarm", {
    action: "GET",
  });
  const auth = await ask<{ enabled?: boolean; authRevision?: string }>("/v3/auth/status");
  const { users = [] } = await ask<{ users?: readonly string[] }>("/v3/auth/user/list");
  const { roles = [] } = await ask<{ roles?: readonly string[] }>("/v3/auth/role/list");
  const found: Observed["leases"][number][] = [];
  for (const { ID } of leases) {
    const lease = await ask<{ TTL: string; grantedTTL: string; keys?: readonly string[] }>("/v3/lease/timetolive", { ID, keys: true });
    found.push({ id: ID, ttl: Number(lease.grantedTTL), left: Number(lease.TTL), keys: (lease.keys ?? []).map(text).sort() });
  }
  const rolesOf = new Map<string, readonly string[]>();
  for (const name of users) rolesOf.set(name, (await ask<{ roles?: readonly string[] }>("/v3/auth/user/get", { name })).roles ?? []);
  const permissionsOf = new Map<string, readonly string[]>();
  for (const role of roles) {
    const { perm = [] } = await ask<{ perm?: readonly { permType?: string; key?: string; range_end?: string }[] }>("/v3/auth/role/get", {
      role,
    });
    permissionsOf.set(
      role,
      perm.map(({ permType = "READ", key = "", range_end = "" }) => `${permType} ${text(key)} ${text(range_end)}`.trimEnd()),
    );
  }
  return {
    clusterId,
    leases: found.sort((a, b) => (BigInt(a.id) < BigInt(b.id) ? -1 : 1)),
    members: members
      .map(({ ID, name = "", peerURLs, isLearner = false }) => ({ name, id: ID, peerUrls: peerURLs, isLearner }))
      .sort((a, b) => (BigInt(a.id) < BigInt(b.id) ? -1 : 1)),
    alarms: alarms.map(({ memberID, alarm }) => `${alarm} ${memberID}`).sort(),
    auth: {
      enabled: auth.enabled ?? false,
      revision: auth.authRevision ?? "0",
      users: Object.fromEntries(rolesOf),
      roles: Object.fromEntries(permissionsOf),
    },
  };
}

function text(bytes: string): string {
  return Buffer.from(bytes, "base64").toString("latin1");
}

function pairOf({ value = "", create_revision, mod_revision, version, lease }: RawPair): Pair {
  const bytes = Buffer.from(value, "base64");
  const shown =
    bytes.byteLength <= VALUE_SHOWN_MAX
      ? bytes.toString("latin1")
      : `${bytes.byteLength} bytes ${createHash("sha256").update(bytes).digest("hex")}`;
  return {
    value: shown,
    created: Number(create_revision),
    modified: Number(mod_revision),
    version: Number(version),
    ...(lease === undefined || lease === "0" ? {} : { lease }),
  };
}

function difference(before: Readonly<Record<string, Pair>>, now: Readonly<Record<string, Pair>>): Record<string, Pair | null> {
  const changed: Record<string, Pair | null> = {};
  for (const [key, pair] of Object.entries(now)) if (JSON.stringify(before[key]) !== JSON.stringify(pair)) changed[key] = pair;
  for (const key of Object.keys(before)) if (!(key in now)) changed[key] = null;
  return changed;
}
