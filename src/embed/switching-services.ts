/**
 * Services with a fixed identity over those of a member that may be in another life tomorrow: what skins and programs hold stays valid, and refuses while there is
 * no life that could answer.
 */
import { type MethodKind, methodKind } from "../api/index.ts";
import type { EtcdError } from "../base/errors.ts";
import { forwardingServices, type Services, servicesFrom } from "../server/index.ts";

/** `now` gives the services of the present life, or those of {@link refusingServices}. */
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

/** Every call fails with that error, every stream too. `versions` are those of the last life. */
export function refusingServices(error: EtcdError, versions: Services["health"]["versions"]): Services {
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
