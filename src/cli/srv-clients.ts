/** Where a domain's SRV records say that clients are served. */
import { resolveSrv } from "../base/system/srv-records.ts";

const SERVICES = [
  { name: "etcd-client-ssl", scheme: "https" },
  { name: "etcd-client", scheme: "http" },
] as const;

export interface SrvClient {
  readonly url: string;
  readonly host: string;
  readonly port: number;
  readonly priority: number;
  readonly weight: number;
}

/** Those with TLS first. @throws Error when neither kind of record is there */
export async function srvClients(domain: string, serviceName: string): Promise<SrvClient[]> {
  const suffix = serviceName === "" ? "" : `-${serviceName}`;
  const clients: SrvClient[] = [];
  const problems: string[] = [];
  for (const { name, scheme } of SERVICES) {
    const query = `_${name}${suffix}._tcp.${domain}`;
    try {
      for (const { name: host, port, priority, weight } of await resolveSrv(query))
        clients.push({ url: `${scheme}://${host}:${port}`, host, port, priority, weight });
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException;
      problems.push(`lookup ${query}: ${code === "ENOTFOUND" || code === "ENODATA" ? "no such host" : message}`);
    }
  }
  if (problems.length === SERVICES.length) throw new Error(`dns lookup errors: ${problems.join(" and ")}`);
  return clients;
}
