import type { EtcdClient } from "../../src/client/index.ts";

/** A client whose wall clock differs from the others'. */
export function skewed(client: EtcdClient, offsetMs: () => number): EtcdClient {
  const clock: EtcdClient["clock"] = {
    isSeeded: client.clock.isSeeded,
    monotonicMs: () => client.clock.monotonicMs(),
    wallMs: () => client.clock.wallMs() + offsetMs(),
    timer: (ms, fn) => client.clock.timer(ms, fn),
  };
  return new Proxy(client, {
    get(target, name) {
      const value = name === "clock" ? clock : Reflect.get(target, name);
      if (name === "raw" || name === "withTextKeys") return () => skewed(value.call(target), offsetMs);
      return typeof value === "function" ? value.bind(target) : value;
    },
  });
}
