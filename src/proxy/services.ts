/**
 * The etcd services as the proxy serves them. It coalesces or caches what it can and forwards the
 * rest to the cluster.
 */
import * as api from "../api/index.ts";
import { EMPTY_BYTES } from "../base/bytes/bytes.ts";
import type { EtcdError } from "../base/errors.ts";
import { type CallContext, type Services, servicesFrom } from "../server/index.ts";
import { type ClusterParts, createClusterProxy } from "./cluster.ts";
import { createKvProxy } from "./kv.ts";
import type { KeepAliveCoalescer } from "./lease-keep-alive.ts";
import type { Namespace } from "./namespace.ts";
import type { RangeCache } from "./range-cache.ts";
import type { Reads } from "./reads.ts";
import type { Upstream } from "./upstream.ts";

export interface ProxyParts extends Pick<ClusterParts, "self" | "registered"> {
  readonly upstream: Upstream;
  readonly namespace: Namespace;
  readonly cache: RangeCache;
  readonly reads: Reads;
  readonly keepAlives: KeepAliveCoalescer;
  readonly watch: Services["watch"];
}

export function createProxyServices(parts: ProxyParts): Services {
  const { upstream, cache, watch } = parts;
  const forwarded = servicesFrom((method, service) => {
    if (method.serverStreaming) return (request: object, context: CallContext) => upstream.stream(method, request, context);
    if (api.REPEATABLE.has(method.path)) return (request: object, context: CallContext) => upstream.call(method, request, context, "read");
    const write = (request: object, context: CallContext): Promise<object> => upstream.call(method, request, context, "write");
    // Auth changes can grant or revoke read permissions, so they clear the cache.
    return service === "auth" ? (request: object, context: CallContext) => write(request, context).finally(() => cache.clear()) : write;
  });
  return {
    ...forwarded,
    kv: createKvProxy(parts),
    watch,
    lease: createLeaseProxy(parts, forwarded.lease),
    cluster: createClusterProxy(parts),
    diagnostics: {
      ...forwarded.diagnostics,
      usage: (request, context) => usageInside(parts.namespace, forwarded.diagnostics, request, context),
    },
    health: {
      alarms: () => [],
      // Only the members know whether there is a leader. They check each call that requires one.
      leader: () => 1n,
      isLearner: () => false,
      outage: () => undefined,
      defragmenting: () => false,
      probeRead: ({ signal }) => probe(parts.reads, signal),
      versions: () => ({ server: api.SERVER_VERSION, cluster: api.SERVER_VERSION, storage: "" }),
    },
  };
}

/** Limits of prefixes outside the namespace are left out. */
async function usageInside(
  namespace: Namespace,
  forwarded: Services["diagnostics"],
  request: api.UsageRequest,
  context: CallContext,
): Promise<api.UsageResponse> {
  const response = await forwarded.usage({ ...request, prefix: namespace.range(request.prefix, EMPTY_BYTES).key }, context);
  const inside = (usage: api.Usage | undefined): api.Usage[] => {
    const key = usage && namespace.keyIn(usage.key);
    return key === undefined ? [] : [{ ...(usage as api.Usage), key }];
  };
  const { total, loose, folders, keys, limits } = response;
  const lists = { folders: folders.flatMap(inside), keys: keys.flatMap(inside), limits: limits.flatMap(inside) };
  return { ...response, ...lists, total: inside(total)[0], loose: inside(loose)[0] };
}

function createLeaseProxy({ namespace, keepAlives }: ProxyParts, forwarded: Services["lease"]): Services["lease"] {
  return {
    ...forwarded,
    leaseKeepAlive: ({ id }, { token }) => keepAlives.renew(id, token),
    async leaseTimeToLive(request, context) {
      const response = await forwarded.leaseTimeToLive(request, context);
      return { ...response, keys: response.keys.flatMap((key) => namespace.keyIn(key) ?? []) };
    },
  };
}

/**
 * The health probe, which reads an arbitrary key. A permission error also proves that the cluster
 * responds.
 */
export async function probe(reads: Reads, signal: AbortSignal | undefined): Promise<void> {
  try {
    await reads.range(api.RangeRequest.create({ key: PROBED_KEY }), { signal });
  } catch (error) {
    const { reason } = error as EtcdError;
    if (reason !== "permission-denied" && reason !== "user-empty") throw error;
  }
}

/** "a" */
export const PROBED_KEY = Uint8Array.of(0x61);
