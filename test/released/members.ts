/** A `TestCluster` whose members run on copies of the samples, with the samples' settings. */
import { join } from "node:path";
import type { EtcdConfig, EtcdServer } from "../../src/index.ts";
import { TestCluster } from "../support/cluster.ts";
import { login } from "./json-api.ts";
import { memberConfig } from "./member-config.ts";
import { type Observed, observe } from "./observe.ts";
import { type PackedFiles, unpackFiles } from "./packed-files.ts";

/** Less than was gone of the lease whose rest was written down, more than any start takes. */
const SAME_TTL_SECONDS = 10_000;

export class Members {
  readonly #cluster = new TestCluster([]);
  readonly directory = this.#cluster.directory(".");
  readonly network = this.#cluster.network;

  /** A copy of the sample; gives where it is. */
  unpack(name: string, files: PackedFiles): string {
    const place = join(this.directory, name);
    unpackFiles(files, place);
    return place;
  }

  /** Resolves when it serves. */
  async start(name: string, dataDir: string, more: EtcdConfig = {}): Promise<EtcdServer> {
    // Several samples have a member of this name, so the cluster knows it by its directory.
    const server = await this.#cluster.start(dataDir, { ...memberConfig(name, dataDir), ...more });
    await server.ready;
    return server;
  }

  async stop(...servers: readonly EtcdServer[]): Promise<void> {
    await Promise.all(servers.map((server) => server.close()));
  }

  close(): Promise<void> {
    return this.#cluster.close();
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
