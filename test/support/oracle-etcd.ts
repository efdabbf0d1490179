/**
 * A real etcd as a child process, spoken to over its JSON gateway. HOLDFAST_ORACLE_ETCD names the
 * binary; where it is not set, tests that need it skip and say so.
 */
import { type MessageType, parseJson, printJson } from "../../src/api/index.ts";
import { ProcessCluster } from "./process-cluster.ts";
import { etcdKind } from "./server-process.ts";

export const ORACLE_ETCD: string | undefined = process.env.HOLDFAST_ORACLE_ETCD;
export const ORACLE_MISSING = "HOLDFAST_ORACLE_ETCD does not name an etcd binary";

/** A refusal of the server. */
export class OracleError extends Error {
  readonly code: number;

  constructor(code: number, message: string) {
    super(message);
    this.code = code;
  }
}

export class OracleEtcd {
  readonly #cluster: ProcessCluster;

  private constructor(cluster: ProcessCluster) {
    this.#cluster = cluster;
  }

  /** Uses `port` and the one above. */
  static async start(port: number, flags: readonly string[] = []): Promise<OracleEtcd> {
    if (ORACLE_ETCD === undefined) throw new Error(ORACLE_MISSING);
    const all = ["--log-level", "fatal", "--unsafe-no-fsync", ...flags];
    const cluster = new ProcessCluster({ kind: etcdKind(ORACLE_ETCD), names: ["oracle"], portBase: port, flags: all });
    await cluster.startAll();
    return new OracleEtcd(cluster);
  }

  async restart(): Promise<void> {
    await this.#cluster.stopAll();
    await this.#cluster.startAll();
  }

  stop(): Promise<void> {
    return this.#cluster.close();
  }

  /** One unary call. @throws OracleError */
  async call<Q extends object, A extends object>(path: string, request: MessageType<Q>, message: Q, answer: MessageType<A>): Promise<A> {
    const response = await fetch(`${this.#cluster.first.spec.clientUrl}/v3/${path}`, { method: "POST", body: printJson(request, message) });
    const text = await response.text();
    if (response.ok) return parseJson(answer, text);
    const { code, message: reason } = JSON.parse(text) as { code: number; message: string };
    throw new OracleError(code, reason);
  }
}
