/** Sends keep-alives for one lease every third of its TTL, reconnecting as needed. */

import * as api from "../../api/index.ts";
import { pauseUnlessAborted } from "../../base/async/waiting.ts";
import type { Client } from "./client.ts";
import { clock } from "./clock.ts";
import type { DuplexCall } from "./grpc-client.ts";
import { isPassing } from "./grpc-error.ts";

const REOPEN_MS = 500;
const MS_PER_SECOND = 1000;
/** Keep-alives sent per TTL. */
const SHARE = 3;

/**
 * Yields the responses until the signal aborts. A TTL of 0 means that the lease is gone, and ends
 * the stream. @throws GrpcError
 */
export async function* keepAlive(
  client: Client,
  id: bigint,
  signal: AbortSignal,
): AsyncGenerator<api.LeaseKeepAliveResponse, void, undefined> {
  while (!signal.aborted) {
    let call: DuplexCall<api.LeaseKeepAliveRequest, api.LeaseKeepAliveResponse> | undefined;
    try {
      call = await client.duplex(api.LeaseService.leaseKeepAlive, { signal });
      const renew = (): void => call?.send(api.LeaseKeepAliveRequest.create({ id }));
      renew();
      for await (const response of call) {
        yield response;
        if (response.ttl <= 0) return;
        await pauseUnlessAborted(clock, (response.ttl * MS_PER_SECOND) / SHARE, signal);
        if (signal.aborted) return;
        renew();
      }
    } catch (error) {
      if (signal.aborted) return;
      if (!isPassing(error)) throw error;
    } finally {
      call?.cancel();
    }
    await pauseUnlessAborted(clock, REOPEN_MS, signal);
  }
}
