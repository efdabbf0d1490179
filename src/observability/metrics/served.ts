/** Transfers the transports' counts from a worker thread to the member's metrics. */

import type { ClientLoads, Loads } from "./client-loads.ts";
import { RpcSeries } from "./rpc.ts";
import type { Counter, Family, Histogram } from "./text.ts";

/** The counts since the last transfer. */
export interface ServedCounts {
  /** Path, service, method and type, then its numbers. */
  readonly rpcs: readonly (readonly [path: string, service: string, method: string, type: string, numbers: readonly number[]])[];
  /** Of the series without labels, in their order; undefined where nothing was counted. */
  readonly series: readonly (readonly number[] | undefined)[];
  /** Of the families with labels, in their order. */
  readonly labelled: readonly (readonly (readonly [labels: readonly string[], numbers: readonly number[]])[])[];
  readonly clients: Loads;
}

/** The metrics that the transports update. */
export interface ServedParts {
  readonly rpcs: Map<string, RpcSeries>;
  readonly series: readonly (Counter | Histogram)[];
  readonly labelled: readonly Family<Counter>[];
  readonly clients: ClientLoads;
  readonly extensive: boolean;
}

/** Returns the counts and resets them. */
export function takeServed({ rpcs, series, labelled, clients }: ServedParts): ServedCounts {
  return {
    rpcs: [...rpcs].flatMap(([path, rpc]) => {
      const numbers = rpc.take();
      return numbers === undefined ? [] : [[path, rpc.service, rpc.method, rpc.type, numbers] as const];
    }),
    series: series.map((one) => one.take()),
    labelled: labelled.map((family) => family.take()),
    clients: clients.take(),
  };
}

export function addServed(parts: ServedParts, counts: ServedCounts): void {
  for (const [path, service, method, type, numbers] of counts.rpcs) {
    let rpc = parts.rpcs.get(path);
    if (rpc === undefined) {
      rpc = new RpcSeries(service, method, type, parts.extensive);
      parts.rpcs.set(path, rpc);
    }
    rpc.add(numbers);
  }
  for (const [i, numbers] of counts.series.entries()) if (numbers !== undefined) parts.series[i]?.add(numbers);
  for (const [i, all] of counts.labelled.entries()) for (const [labels, numbers] of all) parts.labelled[i]?.series(...labels).add(numbers);
  parts.clients.add(counts.clients);
}
