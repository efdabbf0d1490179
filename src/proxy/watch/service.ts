/** Watch through the proxy. */
import * as api from "../../api/index.ts";
import type { Timer } from "../../base/clock.ts";
import { EtcdError } from "../../base/errors.ts";
import type { CallContext, Services } from "../../server/index.ts";
import type { Namespace } from "../namespace.ts";
import type { Reads } from "../reads.ts";
import type { Upstream } from "../upstream.ts";
import { JoinedWatches, type WatchedCluster } from "./joined-watches.ts";
import { ProxiedWatch } from "./session.ts";

export interface WatchProxyOptions {
  readonly upstream: WatchedCluster & Pick<Upstream, "call">;
  readonly namespace: Namespace;
  readonly reads: Pick<Reads, "header" | "saw" | "sawRevision">;
  /** Called for each response of the cluster with the number of watchers that get it. */
  readonly onShared: (watchers: number) => void;
  /** Event bytes that may wait unread on one stream. */
  readonly streamBytesMax?: number | undefined;
}

export interface WatchProxy {
  readonly service: Services["watch"];
  /** Watchers that share the watch of another one. */
  readonly coalesced: number;
  /** Ends every stream with `error`. */
  close(error: EtcdError): void;
}

/** As in a member. */
const STREAM_BYTES_MAX = 16 * 1024 * 1024;
/** What a member's largest request and the envelope around it come to. */
const FRAGMENT_BYTES = 2 * 1024 * 1024;
const WATCHERS_PER_STREAM_MAX = 1_000_000;
/** How often the cluster is asked whether it has a leader, for streams that want one, and how long it may take to say so. */
const LEADER_MS = 1000;
const LEADERLESS_MS = 3000;
const FIRST_KEY = new Uint8Array(1);

export function createWatchProxy({ upstream, namespace, reads, onShared, streamBytesMax }: WatchProxyOptions): WatchProxy {
  const joined = new JoinedWatches(upstream, namespace, (watchers, revision) => {
    reads.sawRevision(revision);
    onShared(watchers);
  });
  const sessions = new Set<ProxiedWatch>();
  const wantLeader = new Set<ProxiedWatch>();
  let asking: Timer | undefined;

  /** A range that is not there costs the cluster nothing; who has no token may read everything or nothing. */
  const look = async (request: api.WatchCreateRequest, context: CallContext): Promise<api.ResponseHeader> => {
    const all = namespace.range(request.key.length === 0 ? FIRST_KEY : request.key, request.rangeEnd);
    const keys = context.token === undefined ? { key: all.key } : { key: all.key, rangeEnd: all.rangeEnd };
    const range = api.RangeRequest.create({ ...keys, serializable: true, countOnly: true, limit: 1 });
    const { header } = await upstream.call(api.KvService.range, range, context, "read");
    reads.saw(header);
    return api.ResponseHeader.create({ ...header, revision: reads.header.revision });
  };
  const askForLeader = (): void => {
    asking ??= upstream.clock.timer(LEADER_MS, async () => {
      const range = api.RangeRequest.create({ key: FIRST_KEY, serializable: true, countOnly: true });
      try {
        await upstream.call(api.KvService.range, range, { requireLeader: true }, "read", LEADERLESS_MS);
      } catch (error) {
        // Any other answer than silence and "no leader" comes from a member that has one.
        if (isLeaderless(error)) for (const session of [...wantLeader]) session.fail(api.rpcError("no-leader"));
      }
      asking = undefined;
      if (wantLeader.size > 0) askForLeader();
    });
  };
  const parts = {
    clock: upstream.clock,
    header: () => reads.header,
    ...{ joined, look, streamBytesMax: streamBytesMax ?? STREAM_BYTES_MAX, fragmentBytes: FRAGMENT_BYTES },
    watchersPerStreamMax: WATCHERS_PER_STREAM_MAX,
  };
  return {
    service: {
      watch(context) {
        const session = new ProxiedWatch(parts, context, (ended) => {
          sessions.delete(ended);
          wantLeader.delete(ended);
        });
        sessions.add(session);
        if (context.requireLeader === true) {
          wantLeader.add(session);
          askForLeader();
        }
        return session;
      },
    },
    get coalesced() {
      return joined.coalesced;
    },
    close(error) {
      asking?.cancel();
      for (const session of [...sessions]) session.fail(error);
      joined.close();
    },
  };
}

function isLeaderless(error: unknown): boolean {
  return EtcdError.is(error) && (error.reason === "no-leader" || error.reason === "deadline-exceeded" || error.reason === "unavailable");
}
