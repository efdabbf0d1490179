/** The proxy's Watch service. */
import * as api from "../../api/index.ts";
import type { Timer } from "../../base/clock.ts";
import { EtcdError } from "../../base/errors.ts";
import type { CallContext, Services } from "../../server/index.ts";
import { BatchingThreshold } from "../../watch/batching-threshold.ts";
import { ANONYMOUS_TOKEN, anonymousWatchToken } from "../anonymous-clients.ts";
import type { Namespace } from "../namespace.ts";
import type { Reads } from "../reads.ts";
import type { Upstream } from "../upstream.ts";
import { ProxiedWatch } from "./session.ts";
import { WatchCoalescer, type WatchedCluster } from "./watch-coalescer.ts";

export interface WatchProxyOptions {
  readonly upstream: WatchedCluster & Pick<Upstream, "call">;
  readonly namespace: Namespace;
  readonly reads: Pick<Reads, "header" | "saw" | "sawRevision">;
  /** Called for each upstream response with the number of watchers that receive it. */
  readonly onShared: (watchers: number) => void;
  /** The maximum unread event bytes per stream. */
  readonly streamBytesMax?: number | undefined;
}

export interface WatchProxy {
  readonly service: Services["watch"];
  /** The number of watchers that share another's upstream watch. */
  readonly coalesced: number;
  /** Ends every stream with `error`. */
  close(error: EtcdError): void;
}

/** The same limit as in a member. */
const STREAM_BYTES_MAX = 16 * 1024 * 1024;
/** A member's maximum request size plus overhead. */
const FRAGMENT_BYTES = 2 * 1024 * 1024;
const WATCHERS_PER_STREAM_MAX = 1_000_000;
/** The interval and the timeout of the leader check for streams that require a leader. */
const LEADER_MS = 1000;
const LEADERLESS_MS = 3000;
const FIRST_KEY = new Uint8Array(1);

export function createWatchProxy({ upstream, namespace, reads, onShared, streamBytesMax }: WatchProxyOptions): WatchProxy {
  const coalescer = new WatchCoalescer(upstream, namespace, (watchers, revision) => {
    reads.sawRevision(revision);
    onShared(watchers);
  });
  const sessions = new Set<ProxiedWatch>();
  const wantLeader = new Set<ProxiedWatch>();
  let leaderCheck: Timer | undefined;

  /**
   * Checks the client's read permission with a count-only read, and learns the current revision.
   * Without a token a client can read everything or nothing, so a single key suffices and is
   * cheaper.
   */
  const checkAccess = async (request: api.WatchCreateRequest, context: CallContext): Promise<api.ResponseHeader> => {
    const all = namespace.range(request.key.length === 0 ? FIRST_KEY : request.key, request.rangeEnd);
    const keys = (context.token ?? ANONYMOUS_TOKEN) === ANONYMOUS_TOKEN ? { key: all.key } : { key: all.key, rangeEnd: all.rangeEnd };
    const range = api.RangeRequest.create({ ...keys, serializable: true, countOnly: true, limit: 1 });
    const { header } = await upstream.call(api.KvService.range, range, context, "read");
    reads.saw(header);
    return api.ResponseHeader.create({ ...header, revision: reads.header.revision });
  };
  const scheduleLeaderCheck = (): void => {
    leaderCheck ??= upstream.clock.timer(LEADER_MS, async () => {
      const range = api.RangeRequest.create({ key: FIRST_KEY, serializable: true, countOnly: true });
      try {
        await upstream.call(api.KvService.range, range, { requireLeader: true }, "read", LEADERLESS_MS);
      } catch (error) {
        // Any error other than a timeout or "no leader" comes from a member that has a leader.
        if (isLeaderless(error)) for (const session of [...wantLeader]) session.fail(api.rpcError("no-leader"));
      }
      leaderCheck = undefined;
      if (wantLeader.size > 0) scheduleLeaderCheck();
    });
  };
  const parts = {
    clock: upstream.clock,
    batching: new BatchingThreshold(upstream.clock),
    header: () => reads.header,
    anonymousToken: (context: CallContext) => anonymousWatchToken(upstream, context),
    ...{ coalescer, checkAccess, streamBytesMax: streamBytesMax ?? STREAM_BYTES_MAX, fragmentBytes: FRAGMENT_BYTES },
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
          scheduleLeaderCheck();
        }
        return session;
      },
    },
    get coalesced() {
      return coalescer.coalesced;
    },
    close(error) {
      leaderCheck?.cancel();
      for (const session of [...sessions]) session.fail(error);
      coalescer.close();
    },
  };
}

function isLeaderless(error: unknown): boolean {
  return EtcdError.is(error) && (error.reason === "no-leader" || error.reason === "deadline-exceeded" || error.reason === "unavailable");
}
