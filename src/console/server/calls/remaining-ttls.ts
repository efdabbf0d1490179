/** Looks up the remaining TTLs of leases, which only the leader knows. */

import * as api from "../../../api/index.ts";
import { signalOf } from "../../../base/async/abort-listeners.ts";
import { EtcdError } from "../../../base/errors.ts";
import type { LeaseId } from "../../../base/ids.ts";
import { CallDeadline } from "../../../server/calls/call-deadline.ts";
import type { ConsoleContext } from "../console.contract.ts";
import type { ConsoleCore } from "./console-core.ts";

/** The maximum number of requests to the leader per response. Further leases get no TTL. */
const REQUESTED_MAX = 200;
const RESPONSE_TIMEOUT_MS = 1000;

/** One instance serves one response. */
export class RemainingTtls {
  readonly #core: ConsoleCore;
  readonly #context: ConsoleContext;
  #requested = 0;
  #unknown = false;

  constructor(core: ConsoleCore, context: ConsoleContext) {
    this.#core = core;
    this.#context = context;
  }

  async of(lease: LeaseId): Promise<number | undefined> {
    const { member, services } = this.#core;
    if (member.isLeader) return member.state.lessor.remainingTtl(lease, member.leases.nowMs());
    this.#requested += 1;
    if (this.#unknown || this.#requested > REQUESTED_MAX) return undefined;
    const deadline = new CallDeadline(member.clock, RESPONSE_TIMEOUT_MS, signalOf(this.#context));
    const { token, commonName } = this.#context;
    try {
      const { ttl } = await services.lease.leaseTimeToLive(api.LeaseTimeToLiveRequest.create({ id: lease }), {
        token,
        commonName,
        signal: deadline.signal,
      });
      return ttl < 0 ? undefined : ttl;
    } catch (error) {
      if (!EtcdError.is(error)) throw error;
      // Do not wait for an unresponsive leader again.
      this.#unknown = true;
      return undefined;
    } finally {
      deadline.done();
    }
  }
}
