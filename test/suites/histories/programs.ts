/** The real etcd programs that age a data directory. */
import { existsSync } from "node:fs";
import { join } from "node:path";

export const ALL_VERSIONS = ["3.4", "3.5", "3.6", "3.7"] as const;
export type Version = (typeof ALL_VERSIONS)[number];

/** `directory` holds a folder for each version, as HOLDFAST_ETCD_VERSIONS does. */
export class Programs {
  readonly #directory: string;

  constructor(directory: string) {
    this.#directory = directory;
  }

  /** etcd 3.4 is optional. */
  has(version: Version): boolean {
    return existsSync(this.server(version));
  }

  server(version: Version): string {
    return join(this.#directory, version, "etcd");
  }

  /** The program whose `snapshot restore` suits that version. etcdctl had the command until 3.5. */
  restorer(version: Version): string {
    const own = join(this.#directory, version, version < "3.6" ? "etcdctl" : "etcdutl");
    const candidates = [own, process.env.HOLDFAST_ORACLE_ETCDUTL, join(this.#directory, "etcdutl")];
    const found = candidates.find((path) => path !== undefined && existsSync(path));
    if (found === undefined) throw new Error(`there is no ${own}, and HOLDFAST_ORACLE_ETCDUTL names no other`);
    return found;
  }
}
