/**
 * Checks that a founding member advertises the peer URLs that `--initial-cluster` lists for it. Its
 * ID is derived from them, and the other members dial them. A restart ignores both settings, so the
 * check applies only to a new cluster.
 */

import { isIP } from "node:net";
import { pauseUnlessAborted } from "../../base/async/waiting.ts";
import type { Clock } from "../../base/clock.ts";
import { ipBytes, ipText } from "../../base/net/ip-address.ts";
import type { ServerConfig } from "./config.ts";

export interface AdvertisedUrlsOptions {
  readonly clock: Clock;
  /** Addresses of a host name; rejects when it has none. Default: the system's resolver. */
  readonly resolveHost?: ((host: string) => Promise<readonly string[]>) | undefined;
  /**
   * How long to retry name resolution, once per second. At boot, the resolver may start after this
   * process.
   */
  readonly patienceMs?: number;
  readonly signal?: AbortSignal;
}

const PATIENCE_MS = 30_000;
const RETRY_MS = 1000;

/**
 * Returns etcd's error text for a mismatch, or undefined. A host name and its address count as
 * equal.
 */
export async function advertisedUrlsMismatch(
  config: Pick<ServerConfig, "name" | "initialCluster" | "initialAdvertisePeerUrls">,
  options: AdvertisedUrlsOptions,
): Promise<string | undefined> {
  const advertised = [...config.initialAdvertisePeerUrls].sort();
  const configured = [...(config.initialCluster.find((member) => member.name === config.name)?.urls ?? [])].sort();
  const why = await difference(advertised, configured, options);
  if (why === undefined) return undefined;
  const missing = configured.find((url) => !advertised.includes(url));
  if (missing !== undefined) {
    return `--initial-cluster has ${config.name}=${missing} but missing from --initial-advertise-peer-urls=${advertised.join(",")} (${why})`;
  }
  const surplus = advertised.find((url) => !configured.includes(url));
  const shown = configured.map((url) => `${config.name}=${url}`).join(",");
  return `--initial-advertise-peer-urls has ${surplus ?? advertised.join(",")} but missing from --initial-cluster=${shown}`;
}

async function difference(
  advertised: readonly string[],
  configured: readonly string[],
  options: AdvertisedUrlsOptions,
): Promise<string | undefined> {
  if (advertised.length !== configured.length) return `len(${list(advertised)}) != len(${list(configured)})`;
  if (advertised.every((url, at) => url === configured[at])) return undefined;
  const deadlineMs = options.clock.monotonicMs() + (options.patienceMs ?? PATIENCE_MS);
  const resolved: [string[], string[]] = [[], []];
  for (const [side, urls] of [advertised, configured].entries()) {
    for (const url of urls) {
      try {
        (resolved[side] as string[]).push(await withAddress(url, deadlineMs, options));
      } catch (error) {
        options.signal?.throwIfAborted();
        return `failed to resolve ${JSON.stringify(url)} (${(error as Error).message})`;
      }
    }
  }
  const [ours, theirs] = resolved.map((urls) => urls.sort()) as [string[], string[]];
  const at = ours.findIndex((url, index) => url !== theirs[index]);
  return at < 0 ? undefined : `resolved urls: ${JSON.stringify(ours[at])} != ${JSON.stringify(theirs[at])}`;
}

/** Replaces host names by addresses. A name that does not resolve in time stays. */
export function withAddresses(urls: readonly string[], options: AdvertisedUrlsOptions): Promise<string[]> {
  const deadlineMs = options.clock.monotonicMs() + (options.patienceMs ?? PATIENCE_MS);
  return Promise.all(urls.map((url) => withAddress(url, deadlineMs, options).catch(() => url)));
}

/** The URL with the first address of its host. `localhost` stays as it is, which is etcd's rule. */
async function withAddress(url: string, deadlineMs: number, options: AdvertisedUrlsOptions): Promise<string> {
  const parts = /^(https?:\/\/)([^:/[\]]+)(:\d+)$/.exec(url);
  const [, scheme = "", host = "", port = ""] = parts ?? [];
  if (parts === null || host === "localhost" || isIP(host) !== 0) return inOneSpelling(url);
  const resolveHost = options.resolveHost ?? addressesOf;
  for (;;) {
    options.signal?.throwIfAborted();
    try {
      const [address = host] = [...(await resolveHost(host))].sort();
      return `${scheme}${address.includes(":") ? `[${address}]` : address}${port}`;
    } catch (error) {
      if (options.clock.monotonicMs() + RETRY_MS > deadlineMs) throw error;
      await pauseUnlessAborted(options.clock, RETRY_MS, options.signal);
    }
  }
}

/** An address of IPv6 can be written in many ways. */
export function inOneSpelling(url: string): string {
  return url.replace(/^(https?:\/\/\[)([^\]]+)(?=\]:\d+$)/, (whole, before: string, host: string) => {
    const bytes = ipBytes(host);
    return bytes === undefined ? whole : before + ipText(bytes);
  });
}

async function addressesOf(host: string): Promise<readonly string[]> {
  const { lookup } = await import("node:dns/promises");
  return (await lookup(host, { all: true })).map(({ address }) => address);
}

function list(urls: readonly string[]): string {
  return `[${urls.map((url) => JSON.stringify(url)).join(" ")}]`;
}

/** Whether these are the member's peer URLs, however they are spelled. */
export function advertises({ initialAdvertisePeerUrls: own }: ServerConfig, urls: readonly string[]): boolean {
  const known = new Set(own.map(inOneSpelling));
  return urls.length === own.length && urls.every((url) => known.has(inOneSpelling(url)));
}

/**
 * Whether the member may connect in place of a stale peer URL. A clone with the original's flags must
 * not, or it would take the original's vote. A replica announces its address instead.
 */
export function hasMoved(config: ServerConfig, recordedUrls: readonly string[] | undefined): boolean {
  return config.isReplica !== true && recordedUrls !== undefined && !advertises(config, recordedUrls);
}
