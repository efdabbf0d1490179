/** Binds the peer ports, and creates a peer transport for each server instance. */

import { SERVER_VERSION } from "../../api/versions.ts";
import { EtcdError } from "../../base/errors.ts";
import type { MemberId } from "../../base/ids.ts";
import { descriptorLimit } from "../../base/system/descriptors.ts";
import { localAddressOf } from "../../config/addresses.ts";
import type { FetchOptions, HttpPeerTransport, PeerObserver, PeerTransport } from "../../net/peer/index.ts";
import type { RemoteMembers, ServerOptions } from "../../server/index.ts";
import type { EmbedContext } from "./context.ts";
import { PeersOnDemand } from "./peers-on-demand.ts";

const PEER_FRAME_BYTES = 64 * 1024 * 1024;
/**
 * Bounds for incoming peer connections. Between them, the limit is a share of the file descriptor
 * limit.
 */
const PEER_CONNECTIONS_MAX = 1024;
const PEER_CONNECTIONS_MIN = 96;

export class PeerTransports {
  readonly #context: EmbedContext;
  /** Bound early so that the ports are known. The first server instance takes it over. */
  #bound: PeerTransport | undefined;
  #spent = false;
  #urls: readonly string[] = [];
  /** Empty until the member knows its ID. */
  readonly #observer: PeerObserver = {};

  constructor(context: EmbedContext) {
    this.#context = context;
  }

  /** The listen URLs, with the ports that were actually bound. */
  get urls(): readonly string[] {
    return this.#urls;
  }

  /** True once an injected transport object has been used. It cannot be reused after a restart. */
  get spent(): boolean {
    return this.#spent;
  }

  async bind(): Promise<void> {
    const { injected, listen } = this.#context.config;
    if (injected.transport !== undefined || listen.peer.length === 0) return;
    const transport = await this.#httpTransport(listen.peer.map((url) => url.url));
    this.#bound = transport;
    await transport.bind();
    this.#urls = transport.boundUrls();
  }

  /** Closes the bound ports, unless a server instance has taken them over. */
  async release(): Promise<void> {
    await this.#bound?.close();
    this.#bound = undefined;
  }

  /** Starts counting peer traffic in the metrics. */
  observe(memberId: MemberId): void {
    Object.assign(this.#observer, this.#context.metrics.peerObserver(memberId));
  }

  /** Requests the member list from a peer URL. */
  membersFetcher(transport: PeerTransport): ServerOptions["fetchMembers"] {
    const { clock, tls, signal: closed } = this.#context;
    return async (url, { timeoutMs, signal, member }) =>
      transport.fetchMembers === undefined
        ? fetchMembersOverHttp(url, { clock, timeoutMs, signal: AbortSignal.any([signal, closed]), tls: tls.peer })
        : transport.fetchMembers(member);
  }

  /** Each server instance gets its own transport. */
  async take(): Promise<PeerTransport> {
    const { transport } = this.#context.config.injected;
    if (typeof transport === "function") return transport();
    if (transport !== undefined) {
      this.#spent = true;
      return transport;
    }
    const bound = this.#bound;
    this.#bound = undefined;
    if (bound !== undefined) return bound;
    const load = (): Promise<PeerTransport> => this.#httpTransport(this.#urls);
    return this.#urls.length > 0 ? load() : new PeersOnDemand({ load, onError: (error) => this.#context.server().fail(error) });
  }

  async #httpTransport(listenUrls: readonly string[]): Promise<HttpPeerTransport> {
    const { clock, logger, random } = this.#context;
    const { server } = this.#context.config;
    const { createHttpPeerTransport: create } = await import("../../net/peer/index.ts");
    return create({
      listenUrls,
      reusePort: this.#context.config.listen.reusePort,
      advertisedPeerUrls: server.initialAdvertisePeerUrls,
      serverVersion: SERVER_VERSION,
      clock,
      random,
      logger,
      observer: this.#observer,
      tls: this.#context.tls.peer,
      localAddress: this.#context.config.featureGates.SetMemberLocalAddr ? this.#localAddress(server.initialAdvertisePeerUrls) : undefined,
      // One entry must always fit into a frame.
      limits: {
        frameBytesMax: Math.max(PEER_FRAME_BYTES, 2 * server.maxRequestBytes),
        connectionsMax: Math.min(PEER_CONNECTIONS_MAX, Math.max(PEER_CONNECTIONS_MIN, Math.floor(descriptorLimit() / 8))),
      },
    });
  }

  /**
   * Feature gate SetMemberLocalAddr: dial from the advertised address, for peers that check source
   * addresses.
   */
  #localAddress(advertised: readonly string[]): string | undefined {
    const { logger } = this.#context;
    const address = localAddressOf(advertised);
    if (address === undefined) logger.warn({}, "unable to set a member local address due to lack of suitable local addresses");
    else logger.info({ LocalAddr: address }, "setting member local address from AdvertisePeerURLs");
    return address;
  }
}

async function fetchMembersOverHttp(url: string, options: FetchOptions): Promise<RemoteMembers | undefined> {
  const { fetchMembers: fetch } = await import("../../net/peer/index.ts");
  try {
    return await fetch(url, options);
  } catch (error) {
    if (EtcdError.is(error)) return undefined;
    throw error;
  }
}
