import type { ClientRate } from "../../api/diagnostics.contract.ts";

/** Keeps the only client with any traffic from outranking the one that takes the time. */
const NEGLIGIBLE_BYTES_PER_SECOND = 10e6;

/** Sums the rates of each client. Its share of all time or of all bytes, if larger, ranks it. */
export function costliestClients(rates: readonly ClientRate[]): ClientRate[] {
  const sums = new Map<string, { client: string; requestsPerSecond: number; timeShare: number; bytesPerSecond: number }>();
  let allTime = Number.MIN_VALUE;
  let allBytes = NEGLIGIBLE_BYTES_PER_SECOND;
  for (const { client, requestsPerSecond, timeShare = 0, bytesPerSecond = 0 } of rates) {
    const sum = sums.getOrInsertComputed(client, () => ({ client, requestsPerSecond: 0, timeShare: 0, bytesPerSecond: 0 }));
    sum.requestsPerSecond += requestsPerSecond;
    sum.timeShare += timeShare;
    sum.bytesPerSecond += bytesPerSecond;
    allTime += timeShare;
    allBytes += bytesPerSecond;
  }
  const cost = ({ timeShare = 0, bytesPerSecond = 0 }: ClientRate): number => Math.max(timeShare / allTime, bytesPerSecond / allBytes);
  return [...sums.values()].sort((a, b) => cost(b) - cost(a) || b.requestsPerSecond - a.requestsPerSecond);
}
