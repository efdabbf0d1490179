/**
 * Services that stay valid across in-process restarts. They forward to the current server instance,
 * and reject calls while there is none.
 */
import { type MethodKind, methodKind } from "../../api/index.ts";
import type { EtcdError } from "../../base/errors.ts";
import { forwardingServices, type Services, servicesFrom } from "../../server/index.ts";

/** `now` returns the current instance's services, or those of {@link rejectingServices}. */
export function switchingServices(now: () => Services): Services {
  return { ...forwardingServices(now), health: switchingHealth(() => now().health) };
}

export function switchingHealth(now: () => Services["health"]): Services["health"] {
  return {
    alarms: () => now().alarms(),
    leader: () => now().leader(),
    isLearner: () => now().isLearner(),
    outage: () => now().outage(),
    defragmenting: () => now().defragmenting(),
    probeRead: (options) => now().probeRead(options),
    versions: () => now().versions(),
  };
}

/**
 * Services whose calls and streams all fail with `error`. `versions` are those of the last
 * instance.
 */
export function rejectingServices(error: EtcdError, versions: Services["health"]["versions"]): Services {
  const no = (): Promise<never> => Promise.reject(error);
  // biome-ignore lint/correctness/useYield: a stream without anything in it
  const stream = async function* (): AsyncGenerator<never> {
    throw error;
  };
  const byKind: Readonly<Record<MethodKind, unknown>> = {
    unary: no,
    keepalive: no,
    "server-stream": stream,
    watch: () => {
      throw error;
    },
  };
  return {
    ...servicesFrom((method) => byKind[methodKind(method)]),
    health: {
      alarms: () => [],
      leader: () => 0n,
      isLearner: () => false,
      outage: () => error.message,
      defragmenting: () => false,
      probeRead: no,
      versions,
    },
  };
}
