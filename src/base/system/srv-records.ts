/**
 * SRV lookups with the resolver's search domains. Node queries only the exact name, but names in
 * Kubernetes are usually short.
 */

// Import the whole module, because a later `setServers` replaces its functions.
import type { SrvRecord } from "node:dns";
import dns from "node:dns/promises";
import { readFileSync } from "node:fs";
import { hostname } from "node:os";

const SETTINGS_FILE = "/etc/resolv.conf";
const NAME_LENGTH_MAX = 254;
const DOTS_MAX = 15;

/**
 * SRV records of the first searched name that has any. Rejects with the reason that the first one
 * failed for.
 */
export async function resolveSrv(name: string, settings = systemSettings()): Promise<SrvRecord[]> {
  let first: unknown;
  for (const one of searchedNames(name, settings)) {
    try {
      const records = await dns.resolveSrv(one);
      if (records.length > 0) return records;
    } catch (error) {
      first ??= error;
    }
  }
  if (first !== undefined) throw first;
  return [];
}

/**
 * The names to query, in order, by the rules of Go's resolver. `settings` is the text of a
 * resolv.conf.
 */
export function searchedNames(name: string, settings = systemSettings()): string[] {
  if (name.endsWith(".")) return [name];
  const { domains, dotsMin } = readSettings(settings);
  const searched = domains.map((domain) => `${name}.${domain}`).filter((one) => one.length < NAME_LENGTH_MAX);
  return name.split(".").length - 1 >= dotsMin ? [name, ...searched] : [...searched, name];
}

function systemSettings(): string {
  try {
    return readFileSync(SETTINGS_FILE, "utf8");
  } catch {
    return ""; // Not every system, or container, has one.
  }
}

function readSettings(text: string): { domains: readonly string[]; dotsMin: number } {
  let domains: string[] | undefined;
  let dotsMin = 1;
  for (const line of text.split("\n")) {
    const [key, ...words] = line
      .replace(/[#;].*/, "")
      .trim()
      .split(/\s+/);
    // The last of these lines counts.
    if (key === "search") domains = words;
    else if (key === "domain") domains = words.slice(0, 1);
    else if (key === "options") {
      const dots = words.map((word) => /^ndots:(\d+)$/.exec(word)?.[1]).find((digits) => digits !== undefined);
      if (dots !== undefined) dotsMin = Math.min(Number(dots), DOTS_MAX);
    }
  }
  return { domains: (domains ?? ownDomain()).map((domain) => domain.replace(/\.$/, "")).filter((domain) => domain !== ""), dotsMin };
}

function ownDomain(): string[] {
  const [, ...domain] = hostname().split(".");
  return [domain.join(".")];
}
