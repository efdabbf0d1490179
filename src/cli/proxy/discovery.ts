/**
 * `--discovery-srv` of both proxies: the members that a domain's SRV records name, and whether they
 * can be trusted.
 */
import type { Clock } from "../../base/clock.ts";
import { tlsReason } from "../../base/net/tls-reasons.ts";
import { secureSocket } from "../../net/grpc-client/index.ts";
import { type SrvClient, srvClients } from "../srv-clients.ts";
import type { ProxyRun } from "./context.ts";

const HANDSHAKE_MS = 5000;

/**
 * Empty without a domain. Unless `--insecure-discovery` is set, returns only members with a
 * certificate for the domain. @throws ExitError if the domain has no such records
 */
export async function discoverMembers(run: ProxyRun, ca: string | Buffer | undefined): Promise<readonly SrvClient[]> {
  const { flags, log, io } = run;
  const domain = flags.string("discovery-srv");
  if (domain === "") return [];
  let found: readonly SrvClient[];
  try {
    found = await srvClients(domain, flags.string("discovery-srv-name"));
  } catch (error) {
    return run.refuse((error as Error).message);
  }
  const endpoints = found.map(({ url }) => url);
  log.info({ "srv-server": domain, endpoints }, "discovered cluster from SRV");
  if (flags.bool("insecure-discovery")) return found;
  log.info({ "srv-server": domain, endpoints }, "validating discovered SRV endpoints");
  const reasons = await Promise.all(found.map((client) => distrust(client, domain, ca, io.clock)));
  const trusted = found.filter((_, at) => reasons[at] === undefined);
  const fields = { "srv-server": domain, endpoints: trusted.map(({ url }) => url) };
  const problems = reasons.filter((reason) => reason !== undefined);
  if (problems.length > 0) log.warn({ ...fields, error: problems.join(",") }, "failed to validate discovered endpoints");
  else log.info(fields, "using validated discovered SRV endpoints");
  return trusted;
}

/** Why not to trust it; undefined if there is no reason. */
function distrust(
  { url, host, port }: SrvClient,
  domain: string,
  ca: string | Buffer | undefined,
  clock: Clock,
): Promise<string | undefined> {
  if (!url.startsWith("https://")) return Promise.resolve(`${JSON.stringify(url)} is insecure`);
  return new Promise((resolve) => {
    const socket = secureSocket({ host, port: Number(port) }, { ca, serverName: domain }, clock);
    const timer = clock.timer(HANDSHAKE_MS, () => socket.destroy(new Error("i/o timeout")));
    const end = (reason: string | undefined): void => {
      timer.cancel();
      socket.destroy();
      resolve(reason);
    };
    socket.on("error", (error) => end(`${url}: ${tlsReason(error)}`));
    socket.once("close", () => end(`${url}: the connection was closed`));
    socket.once("secureConnect", () => end(undefined));
  });
}
