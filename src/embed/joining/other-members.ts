/**
 * Talks to the running members for a member that joins, is promoted or leaves. It fetches the
 * membership from the peer URLs and uses the client API for everything else.
 */
import { readFileSync } from "node:fs";
import type { Clock } from "../../base/clock.ts";
import { EtcdError, GrpcCode } from "../../base/errors.ts";
import { hexId } from "../../base/ids.ts";
import { grpc } from "../../client/grpc/index.ts";
import { type ClientTls, type ClusterClient, type Credentials, createClient } from "../../client/index.ts";
import type { EtcdConfig } from "../../config/config.ts";
import { type Announcement, AnnouncerRemovedError, type FetchedCluster, fetchMembers, fetchVersion } from "../../peer/index.ts";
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
   * @throws if the responders belong to different clusters, because either could be the wrong one
   */
  async find(peerUrls: readonly string[], signal: AbortSignal): Promise<FetchedCluster | undefined> {
    const responses = await Promise.all(peerUrls.map((url) => this.members(url, signal)));
    if (new Set(responses.flatMap((response) => response?.clusterId ?? [])).size > 1) {
      const found = responses.flatMap((response, at) => (response === undefined ? [] : `${peerUrls[at]} to ${hexId(response.clusterId)}`));
      const message = `the peers belong to different clusters (${found.join(", ")}); stop the members of the wrong one`;
      throw new EtcdError("several-clusters", GrpcCode.FailedPrecondition, message);
    }
    return responses.reduce((newest, one) => ((one?.appliedIndex ?? -1) > (newest?.appliedIndex ?? -1) ? one : newest), undefined);
  }

  /** Undefined if that peer does not respond or is in no cluster. @throws AnnouncerRemovedError */
  async members(peerUrl: string, signal: AbortSignal, announcement?: Announcement): Promise<FetchedCluster | undefined> {
    try {
      return await fetchMembers(peerUrl, { ...this.#fetchOptions(signal), announcement });
    } catch (error) {
      if (EtcdError.is(error) && !(error instanceof AnnouncerRemovedError)) return undefined;
      throw error;
    }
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
