/** How the samples' `joinCluster` replicas were started, and are started again. */
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { systemClock } from "../../src/base/system/clock.ts";
import type { Clock, JoinConfig } from "../../src/index.ts";

export const FOUNDERS = [1, 2, 3] as const;
/** The replica that joined later and left again. */
export const LEFT = 4;
/**
 * The membership stores the replicas' ports, so they are fixed. They follow this one, between the
 * range of `freePorts` and the ephemeral ports.
 */
export const BASE_PORT = 27_460;

export const HOUR_MS = 3_600_000;
export const HOURLY = { missed: "all", overlap: "wait" } as const;
export const LOGINS = { limit: 3, windowMs: 24 * HOUR_MS } as const;

/** Jobs, schedules and rate limits store wall times, so the samples have a day of their own. */
export function clockAt(hour: () => number): Clock {
  const clock = systemClock();
  const startMs = clock.monotonicMs();
  return { ...clock, wallMs: () => Date.UTC(2026, 0, 1) + hour() * HOUR_MS + Math.floor(clock.monotonicMs() - startMs) };
}

/** A host name, because a replica with an IP address is named after its machine. */
const addressOf = (replica: number): string => `localhost:${BASE_PORT + replica}`;

export function replicaConfig(directory: string, replica: number): JoinConfig {
  return {
    peers: FOUNDERS.map(addressOf),
    address: addressOf(replica),
    listenClientUrls: [`http://127.0.0.1:${BASE_PORT + 10 + replica}`],
    dataDir: join(directory, String(replica)),
    bootstrap: true,
  };
}

export function failoverConfig(directory: string, replica: number): JoinConfig {
  const backupUrl = pathToFileURL(join(directory, "bucket")).href;
  return { ...replicaConfig(directory, replica), backupUrl, failover: true, failoverLease: "10s" };
}

/** Failover needs this in the releases that make the samples. */
export const AUTOMATIC_RESTORE: object = { backupRestore: "auto" };

/** With this setting, the list of in-sync replicas decides which replicas may serve. */
export function inSyncConfig(directory: string, replica: number): JoinConfig {
  return { ...failoverConfig(directory, replica), pauseWithoutBucket: false };
}
