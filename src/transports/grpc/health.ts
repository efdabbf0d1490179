/**
 * grpc.health.v1 with one service, named "". It reports SERVING from start to stop, except during
 * an outage of the member.
 */

import {
  type HealthCheckRequest,
  HealthCheckResponse,
  type HealthListRequest,
  HealthListResponse,
  rpcError,
  ServingStatus,
} from "../../api/index.ts";
import { abortError } from "../../api/rpc-errors.ts";
import { pause } from "../../base/async/waiting.ts";
import type { Clock } from "../../base/clock.ts";
import type { CallContext, CallHealth } from "../../server/calls/services.contract.ts";

export interface GrpcHealthService {
  check(request: HealthCheckRequest, context: CallContext): Promise<HealthCheckResponse>;
  list(request: HealthListRequest, context: CallContext): Promise<HealthListResponse>;
  watch(request: HealthCheckRequest, context: CallContext): AsyncIterable<HealthCheckResponse>;
}

/** How often a health watch polls for changes. */
const WATCH_MS = 1000;

export function createGrpcHealth(health: CallHealth, clock: Clock): GrpcHealthService {
  const admit = (context: CallContext): void => {
    if (health.isLearner()) throw rpcError("not-supported-for-learner");
    if (context.requireLeader === true && health.leader() === 0n) throw rpcError("no-leader");
  };
  const present = (): number =>
    health.outage() === undefined && !health.defragmenting() ? ServingStatus.SERVING : ServingStatus.NOT_SERVING;
  return {
    async check(request, context) {
      admit(context);
      if (request.service !== "") throw rpcError("unknown-health-service");
      return HealthCheckResponse.create({ status: present() });
    },
    async list(_request, context) {
      admit(context);
      return HealthListResponse.create({ statuses: new Map([["", HealthCheckResponse.create({ status: present() })]]) });
    },
    async *watch(request, context) {
      admit(context);
      let lastSent: number | undefined;
      for (;;) {
        const status = request.service === "" ? present() : ServingStatus.SERVICE_UNKNOWN;
        if (status !== lastSent) yield HealthCheckResponse.create({ status });
        lastSent = status;
        await pause(clock, WATCH_MS, context.signal, abortError);
      }
    },
  };
}
