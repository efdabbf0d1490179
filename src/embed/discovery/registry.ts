/**
 * etcd's v3 discovery protocol. `_config/size` holds the cluster size, and each member registers
 * its part of `--initial-cluster` as `members/<id>`. The earliest registrations win. holdfast and
 * etcd use the same keys.
 */

import { readFile } from "node:fs/promises";
import { backoffMs } from "../../base/async/backoff.ts";
import { pause } from "../../base/async/waiting.ts";
import { hexId } from "../../base/ids.ts";
import { grpc } from "../../client/grpc/index.ts";
import { createClient, type EtcdClient } from "../../client/index.ts";
import { parseInitialCluster } from "../../config/addresses.ts";
import { ValueError } from "../../config/go-values.ts";
import type { Discovery } from "../../config/index.ts";
import { memberIdOf } from "../../server/index.ts";
import { DiscoveryError } from "./error.ts";
import type { DiscoveryOptions, InitialCluster } from "./index.ts";

type Registry = Extract<Discovery, { kind: "registry" }>;

const BACKOFF_MAX_MS = 256_000;
const BACKOFF_MS = 1000;

/**
 * Registers this member and waits for the others. Retries while the registry is unavailable.
 * @throws DiscoveryError, the signal's reason
 */
export async function joinRegistry(options: DiscoveryOptions & { readonly discovery: Registry }): Promise<InitialCluster> {
  const { discovery, config, logger, clock, signal } = options;
  const fields = { "discovery-token": discovery.token, "discovery-endpoints": discovery.endpoints.join(",") };
  const client = await connect(discovery);
  try {
    const registry = client.namespace(`/_etcd/registry/${discovery.token}/`);
    const id = hexId(memberIdOf(config.initialAdvertisePeerUrls, discovery.token));
    const own = { key: `members/${id}`, value: config.initialAdvertisePeerUrls.map((url) => `${config.name}=${url}`).join(",") };
    for (let failures = 0; ; failures += 1) {
      try {
        const found = await enter(registry, own, signal);
        logger.info({ ...fields, cluster: found }, "discovery joined cluster successfully");
        return read(found);
      } catch (error) {
        signal.throwIfAborted();
        if (error instanceof DiscoveryError) {
          logger.error({ ...fields, error: error.message }, "discovery failed to join cluster");
          throw error;
        }
        const pauseMs = backoffMs(failures, BACKOFF_MS, BACKOFF_MAX_MS);
        logger.warn({ ...fields, error: String(error), "retry-in": `${pauseMs / 1000}s` }, "failed to query the discovery service");
        await pause(clock, pauseMs, signal);
      }
    }
  } finally {
    client.close();
  }
}

async function connect(discovery: Registry): Promise<EtcdClient> {
  const { caFile, certFile, keyFile, skipVerify } = discovery.tls;
  const read = (path: string | undefined): Promise<Buffer | undefined> =>
    path === undefined ? Promise.resolve(undefined) : readFile(path);
  const [ca, cert, key] = await Promise.all([caFile, certFile, keyFile].map(read));
  return createClient({
    endpoints: discovery.endpoints.map((endpoint) => (endpoint.includes("://") ? endpoint : `http://${endpoint}`)),
    transport: grpc({ connectTimeoutMs: discovery.dialTimeoutMs, tls: { ca, cert, key, rejectUnauthorized: !skipVerify } }),
    timeoutMs: discovery.requestTimeoutMs,
    ...(discovery.credentials === undefined ? {} : { credentials: discovery.credentials }),
  });
}

/** Returns the entries of all founding members, in registration order. */
async function enter(registry: EtcdClient, own: { readonly key: string; readonly value: string }, signal: AbortSignal): Promise<string> {
  const size = await wantedSize(registry, signal);
  const before = await entries(registry, signal);
  if (positionOf(before.kvs, own.key) < 0 && before.kvs.length >= size) throw new DiscoveryError("full");
  await registry.put(own.key, own.value, { signal, retry: "always" });
  let { kvs, revision } = await entries(registry, signal);
  // Others may have been quicker since the first look.
  if (positionOf(kvs, own.key) >= size) throw new DiscoveryError("full");
  while (kvs.length < size) {
    await changed(registry, revision + 1, signal);
    ({ kvs, revision } = await entries(registry, signal));
  }
  return kvs
    .slice(0, size)
    .map((kv) => kv.value)
    .join(",");
}

async function wantedSize(registry: EtcdClient, signal: AbortSignal): Promise<number> {
  const text = (await registry.get("_config/size", { signal }))?.value;
  if (text === undefined) throw new DiscoveryError("size-not-found");
  const size = /^\+?\d+$/.test(text) ? Number(text) : 0;
  if (size <= 0 || !Number.isSafeInteger(size)) throw new DiscoveryError("bad-size");
  return size;
}

function entries(registry: EtcdClient, signal: AbortSignal) {
  return registry.range("members/", { prefix: true, sort: { by: "createRevision" }, signal });
}

function positionOf(kvs: readonly { readonly key: string }[], key: string): number {
  return kvs.findIndex((kv) => kv.key === key);
}

async function changed(registry: EtcdClient, fromRevision: number, signal: AbortSignal): Promise<void> {
  await using watch = registry.watch("members/", { prefix: true, fromRevision, signal });
  await watch.next();
}

function read(text: string): InitialCluster {
  return parseInitialCluster(text, (_part, url) => {
    if (url instanceof ValueError) throw new DiscoveryError("bad-member", { cause: url });
  });
}
