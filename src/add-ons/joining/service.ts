/**
 * Checks that a joining replica belongs to the same application as the cluster, by their configured
 * token, names and peers. An address alone never proves that.
 */
import { createHash } from "node:crypto";

export interface Service {
  /** A digest of `--initial-cluster-token`. */
  readonly token: string;
  /** The `service` option, or else the DNS name. */
  readonly names: readonly string[];
  /** The configured peer URLs. Empty with a DNS name. */
  readonly peers: readonly string[];
  /** In Kubernetes, a short name means another service in each namespace. */
  readonly namespace?: string | undefined;
}

/**
 * Why `applicant` does not belong to `own`, or undefined if it does. A member that an operator has
 * configured has only a token. `runningUrls` are those of the members of `own` that run now.
 */
export function serviceMismatch(
  applicant: Service,
  own: Service | Pick<Service, "token">,
  runningUrls: readonly string[],
): string | undefined {
  if ("names" in own) {
    if (applicant.token !== own.token) return "its cluster token differs";
    if (applicant.names.length > 0 && own.names.length > 0) {
      if (!applicant.names.some((name) => own.names.includes(name))) return `its service is ${own.names}, not ${applicant.names}`;
      return namespaceMismatch(applicant, own);
    }
    // A list grows and shrinks with the service. A small overlap may be a reused address.
    if (contains(applicant.peers, own.peers) || contains(own.peers, applicant.peers)) return namespaceMismatch(applicant, own);
  }
  const named = applicant.peers.filter((url) => hasAddress(runningUrls, url)).length;
  if (named > 0 && 2 * named >= applicant.peers.length) return undefined;
  if ("names" in own) return `it is configured for ${[...own.names, ...own.peers]}`;
  // A single server grows by a list that names it, but so does a list with a reused address.
  if (named === 0 || applicant.names.length > 0) return "it is not a replica";
  return applicant.token === own.token ? undefined : "its cluster token differs";
}

export function tokenDigest(token: string): string {
  return createHash("sha256").update(token).digest("hex").slice(0, 32);
}

/** Ignores the scheme, which changes when a cluster moves to TLS. */
export function hasAddress(urls: readonly string[], url: string): boolean {
  return urls.includes(url) || urls.includes(url.startsWith("https:") ? `http${url.slice(5)}` : `https${url.slice(4)}`);
}

function namespaceMismatch({ namespace }: Service, own: Service): string | undefined {
  const differs = namespace !== undefined && own.namespace !== undefined && namespace !== own.namespace;
  return differs ? `it runs in the namespace ${own.namespace}` : undefined;
}

function contains(all: readonly string[], part: readonly string[]): boolean {
  return part.length > 0 && part.every((url) => hasAddress(all, url));
}
