/**
 * Discovers the initial cluster from DNS SRV records. It queries both service names and combines
 * the results. `dns` is imported as a whole because `setServers` replaces its functions, and a
 * program may call that later.
 */
import dns from "node:dns/promises";
import { resolveSrv } from "../../base/system/srv-records.ts";
import type { Discovery } from "../../config/index.ts";
import { parseUrl } from "../../config/urls.ts";
import { BootstrapError } from "../../server/index.ts";
import type { DiscoveryOptions, InitialCluster } from "./index.ts";

const SERVICES = [
  { service: "etcd-server-ssl", scheme: "https" },
  { service: "etcd-server", scheme: "http" },
] as const;

interface Found {
  readonly name: string;
  readonly url: string;
}

/** @throws BootstrapError when there are no such records, or none of them is this member's */
export async function clusterFromDns(
  options: DiscoveryOptions & { readonly discovery: Extract<Discovery, { kind: "dns" }> },
): Promise<InitialCluster> {
  const { discovery, config, logger } = options;
  const own = new Map<string, string>();
  for (const url of config.initialAdvertisePeerUrls) {
    const { host, port } = parseUrl(url);
    own.set(await addressOf(host, port), url);
  }
  const suffix = discovery.serviceName === "" ? "" : `-${discovery.serviceName}`;
  const found: Found[] = [];
  const problems: string[] = [];
  for (const { service, scheme } of SERVICES) {
    const name = `_${service}${suffix}._tcp.${discovery.domain}`;
    const result = await querySrv(name, scheme, config.name, own);
    found.push(...result.found);
    if (result.found.length === 0)
      problems.push(`error querying DNS SRV records for _${service}${suffix} ${result.problem ?? "no records"}`);
    logger.info(
      {
        "service-scheme": scheme,
        "service-name": `${service}${suffix}`,
        "server-name": config.name,
        "discovery-srv": discovery.domain,
        "found-cluster": result.found.map((one) => `${one.name}=${one.url}`),
        ...(result.problem === undefined ? {} : { error: result.problem }),
      },
      `get cluster for ${service} SRV`,
    );
  }
  if (found.length === 0) throw new BootstrapError(problems.join("; "));
  if (!found.some((one) => one.name === config.name)) {
    throw new BootstrapError(`cannot find local etcd member ${JSON.stringify(config.name)} in SRV records`);
  }
  const members = new Map<string, string[]>();
  for (const { name, url } of found) members.getOrInsert(name, []).push(url);
  return [...members].map(([name, urls]) => ({ name, urls: urls.sort() }));
}

/** Skips records that do not resolve, and returns the last problem. */
async function querySrv(
  query: string,
  scheme: "http" | "https",
  ownName: string,
  own: ReadonlyMap<string, string>,
): Promise<{ readonly found: readonly Found[]; readonly problem: string | undefined }> {
  let records: { readonly name: string; readonly port: number }[];
  try {
    records = await resolveSrv(query);
  } catch (error) {
    return { found: [], problem: `lookup ${query}: ${reasonOf(error)}` };
  }
  const found: Found[] = [];
  let problem: string | undefined;
  // DNS responses vary in order, but every member must derive the same list.
  records.sort((a, b) => (a.name === b.name ? a.port - b.port : a.name < b.name ? -1 : 1));
  for (const record of records) {
    const host = record.name.replace(/\.$/, "");
    const url = `${scheme}://${host}:${record.port}`;
    try {
      const advertised = own.get(await addressOf(host, record.port));
      if (advertised === undefined) found.push({ name: url, url });
      else if (advertised.startsWith(`${scheme}://`)) found.push({ name: ownName, url });
      else problem = `bootstrap at ${url} from DNS for ${query} has scheme mismatch with expected peer ${advertised}`;
    } catch (error) {
      problem = `lookup ${host}: ${reasonOf(error)}`;
    }
  }
  return { found, problem };
}

async function addressOf(host: string, port: number): Promise<string> {
  // As Go does: IPv4 where there is a choice.
  const addresses = await dns.lookup(host, { all: true });
  const { address } = addresses.find((one) => one.family === 4) ?? (addresses[0] as { address: string });
  return `${address}:${port}`;
}

function reasonOf(error: unknown): string {
  const { code, message } = error as NodeJS.ErrnoException;
  return code === "ENOTFOUND" || code === "ENODATA" ? "no such host" : message;
}
