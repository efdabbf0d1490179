/**
 * Talks to the running members for a member that joins, is promoted or leaves. It fetches the
 * membership from the peer URLs and uses the client API for everything else.
 */
import { readFileSync } from "node:fs";
import type { Clock } from "../../base/clock.ts";
import { EtcdError } from "../../base/errors.ts";
import { grpc } from "../../client/grpc/index.ts";
import { type ClientTls, type ClusterClient, type Credentials, createClient } from "../../client/index.ts";
import type { EtcdConfig } from "../../config/config.ts";
import { type FetchedCluster, fetchMembers, fetchVersion } from "../../peer/index.ts";
import type { TlsIdentity } from "../../tls/index.ts";

const REQUEST_TIMEOUT_MS = 2000;
const CALL_MS = 5000;

export interface OtherMembersOptions {
  readonly clock: Clock;
  readonly peerTls: TlsIdentity | undefined;
  readonly clientTls: ClientTls | undefined;
  /** Root's credentials, if authentication is enabled. */
  readonly credentials: Credentials | undefined;
}

export class OtherMembers {
  readonly #options: OtherMembersOptions;

  constructor(options: OtherMembersOptions) {
    this.#options = options;
  }

  /**
   * The membership according to the member with the highest applied index. Undefined if none
   * responds.
   */
  async find(peerUrls: readonly string[], signal: AbortSignal): Promise<FetchedCluster | undefined> {
    const responses = await Promise.all(peerUrls.map((url) => unlessUnavailable(fetchMembers(url, this.#fetchOptions(signal)))));
    return responses.reduce((newest, one) => ((one?.appliedIndex ?? -1) > (newest?.appliedIndex ?? -1) ? one : newest), undefined);
  }

  /** The /version response of that peer. Undefined if it does not respond. */
  async version(peerUrl: string, signal: AbortSignal): Promise<Readonly<Record<string, unknown>> | undefined> {
    try {
      return JSON.parse(await fetchVersion(peerUrl, this.#fetchOptions(signal)));
    } catch {
      signal.throwIfAborted();
      return undefined;
    }
  }

  /** Calls each of them in turn until one responds. @throws the call's error */
  async call<Result>(
    clientUrls: readonly string[],
    act: (cluster: ClusterClient, options: { signal: AbortSignal }) => Promise<Result>,
    signal: AbortSignal,
  ): Promise<Result> {
    const { clientTls: tls, credentials } = this.#options;
    const client = createClient({ endpoints: clientUrls, transport: grpc(), timeoutMs: CALL_MS, tls, credentials });
    try {
      return await act(client.cluster, { signal });
    } finally {
      client.close();
    }
  }

  #fetchOptions(signal: AbortSignal): Parameters<typeof fetchMembers>[1] {
    return { clock: this.#options.clock, signal, timeoutMs: REQUEST_TIMEOUT_MS, tls: this.#options.peerTls };
  }
}

async function unlessUnavailable<T>(response: Promise<T>): Promise<T | undefined> {
  try {
    return await response;
  } catch (error) {
    if (EtcdError.is(error)) return undefined;
    throw error;
  }
}

/** Uses this member's server certificate as its client certificate, unless one is configured. */
export function clientTlsOf(config: EtcdConfig): ClientTls {
  const read = (...files: readonly (EtcdConfig["certFile"] | undefined)[]): string | Uint8Array | undefined => {
    const file = files.find((one) => one !== undefined && one !== "");
    return typeof file === "string" ? readFileSync(file) : file;
  };
  return {
    ca: read(config.trustedCaFile, config.peerTrustedCaFile),
    cert: read(config.clientCertFile, config.certFile),
    key: read(config.clientKeyFile, config.keyFile),
  };
}
