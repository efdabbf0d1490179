/**
 * The founders are the members that must agree before a cluster is created. They are either a fixed
 * list or the addresses behind a DNS name. `find-cluster.ts` states the invariants.
 */
import type { Clock } from "../../base/clock.ts";
import { RecentUrls } from "./recent-urls.ts";

/** How long an address stays a founder after it was last in DNS or last responded. */
const KEEP_MS = 10_000;

export interface DnsName {
  readonly name: string;
  /** A cluster is created only when the name has at least this many addresses. */
  readonly expect: number;
  /** The peer URLs behind the name. Empty if it does not resolve. */
  peerUrls(): Promise<readonly string[]>;
}

/** Peer URLs, of which the first one creates the cluster, or a DNS name. */
export type FounderSource = readonly string[] | DnsName;

export interface Founders {
  /** The founders for the next round. The first one creates the cluster. */
  refresh(): Promise<readonly string[]>;
  /** Records which founders, this member included, confirmed in this round that they are empty. */
  confirmed(urls: readonly string[]): void;
  /** The list that this member reports to the other founders. */
  readonly reported: readonly string[];
  /** Why no cluster can be created from the current list. */
  readonly obstacle: string | undefined;
  /** Whether the list that another founder reports lets this member create the cluster. */
  agreesWith(theirs: unknown): boolean;
}

export function foundersOf(source: FounderSource, own: readonly string[], clock: Clock): Founders {
  if ("name" in source) return new DnsFounders(source, own, clock);
  return {
    refresh: () => Promise.resolve(source),
    confirmed: () => undefined,
    reported: source,
    obstacle: undefined,
    // Releases up to 5de6f9a report no list.
    agreesWith: (theirs) => theirs === undefined || (Array.isArray(theirs) && theirs[0] === source[0]),
  };
}

/** The URLs at which the source expects members now. */
export function currentUrls(source: FounderSource): Promise<readonly string[]> {
  return "name" in source ? source.peerUrls() : Promise.resolve(source);
}

/**
 * DNS responses differ between members and over time. So a member reports its list only while every
 * address in it responds, and drops an address only after it has been silent and absent from DNS
 * for `KEEP_MS`. A member that has agreed to one first founder therefore finds that founder's
 * cluster before it can agree to another.
 */
class DnsFounders implements Founders {
  reported: readonly string[] = [];
  readonly #dns: DnsName;
  readonly #own: readonly string[];
  readonly #recent: RecentUrls;
  #urls: readonly string[] = [];

  constructor(dns: DnsName, own: readonly string[], clock: Clock) {
    this.#dns = dns;
    this.#own = own;
    this.#recent = new RecentUrls(clock, KEEP_MS);
  }

  async refresh(): Promise<readonly string[]> {
    this.#recent.add(await this.#dns.peerUrls());
    const urls = this.#recent.urls().sort();
    if (urls.join() !== this.#urls.join()) this.reported = [];
    this.#urls = urls;
    return urls;
  }

  confirmed(urls: readonly string[]): void {
    this.#recent.add(urls);
    this.reported = this.obstacle === undefined && this.#urls.every((url) => urls.includes(url)) ? this.#urls : [];
  }

  get obstacle(): string | undefined {
    const { name, expect } = this.#dns;
    if (!this.#urls.some((url) => this.#own.includes(url))) return `${name} does not resolve to this member, ${this.#own.join(",")}`;
    if (this.#urls.length >= expect) return undefined;
    return `${name} resolves to ${this.#urls.length} of the ${expect} replicas that a new cluster needs (bootstrapExpect)`;
  }

  agreesWith(theirs: unknown): boolean {
    return Array.isArray(theirs) && theirs.join() === this.#urls.join();
  }
}
