/** Today's members on copies of the samples. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { systemClock } from "../../src/base/system/clock.ts";
import { type EtcdConfig, type EtcdServer, startEtcd } from "../../src/index.ts";
import { MemoryNetwork } from "../../src/net/peer/index.ts";
import { login } from "./json-api.ts";
import { memberConfig } from "./member-config.ts";
import { type Observed, observe } from "./observe.ts";
import { type PackedFiles, unpackFiles } from "./packed-files.ts";

/** Less than was gone of the lease whose rest was written down, more than any start takes. */
const SAME_TTL_SECONDS = 10_000;

export class Members {
  readonly directory = mkdtempSync(join(tmpdir(), "holdfast-released-"));
  readonly network = new MemoryNetwork({ clock: systemClock() });
  readonly #running = new Set<EtcdServer>();

  /** A copy of the sample; gives where it is. */
  unpack(name: string, files: PackedFiles): string {
    const place = join(this.directory, name);
    unpackFiles(files, place);
    return place;
  }

  /** Resolves when it serves. */
  async start(name: string, dataDir: string, more: EtcdConfig = {}): Promise<EtcdServer> {
    const server = await startEtcd({ ...memberConfig(name, dataDir), transport: () => this.network.transport(), ...more });
    this.#running.add(server);
    await server.ready;
    return server;
  }

  async stop(...servers: readonly EtcdServer[]): Promise<void> {
    for (const server of servers) this.#running.delete(server);
    await Promise.all(servers.map((server) => server.close()));
  }

  async close(): Promise<void> {
    await this.stop(...this.#running);
    rmSync(this.directory, { recursive: true, force: true });
  }
}

type Serving = Pick<EtcdServer, "clientUrls">;

export function urlOf(server: Serving): string {
  return server.clientUrls[0] as string;
}

export function rootToken(server: Serving, password: string | undefined): Promise<string> | undefined {
  return password === undefined ? undefined : login(urlOf(server), "root", password);
}

/** What a member holds, in the words of the record where only time has passed. */
export async function observed(server: Serving, recorded: Observed, password?: string): Promise<Observed> {
  const now = await observe(urlOf(server), await rootToken(server, password), recorded.revision);
  const leases = now.leases.map((lease) => {
    const then = recorded.leases.find(({ id }) => id === lease.id);
    return then === undefined || Math.abs(then.left - lease.left) > SAME_TTL_SECONDS ? lease : { ...lease, left: then.left };
  });
  return { ...now, leases, hashes: { ...recorded.hashes, ...now.hashes } };
}
