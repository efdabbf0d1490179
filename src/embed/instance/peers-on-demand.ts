/**
 * The transport of a member without peer listeners. The peer code is loaded only when there are
 * peers, because loading it takes a fifth of the first start in a process.
 */
import type { MemberId } from "../../base/ids.ts";
import type { PeerAddress, PeerHandlers, PeerKind, PeerTransport } from "../../net/peer/index.ts";

export interface PeersOnDemandOptions {
  /** Gives the transport that takes over as soon as there is another member. */
  readonly load: () => Promise<PeerTransport>;
  /** Called if the transport fails to load or start when a peer is added to a running member. */
  readonly onError: (error: unknown) => void;
}

export class PeersOnDemand implements PeerTransport {
  readonly takesEnding = true;
  readonly #options: PeersOnDemandOptions;
  #handlers: PeerHandlers | undefined;
  #peers: readonly PeerAddress[] = [];
  #loading: Promise<PeerTransport> | undefined;
  /** Started. */
  #loaded: PeerTransport | undefined;

  constructor(options: PeersOnDemandOptions) {
    this.#options = options;
  }

  async start(handlers: PeerHandlers): Promise<void> {
    this.#handlers = handlers;
    if (this.#peers.length > 0) await this.#load(handlers);
  }

  setPeers(peers: readonly PeerAddress[]): void {
    this.#peers = peers;
    if (this.#loaded !== undefined) this.#loaded.setPeers(peers);
    else if (peers.length > 0 && this.#handlers !== undefined) this.#load(this.#handlers).catch(this.#options.onError);
  }

  /** Messages sent before the transport is loaded are dropped. Raft retransmits them. */
  send(messages: Parameters<PeerTransport["send"]>[0]): void {
    this.#loaded?.send(messages);
  }

  kindOf(peer: MemberId): PeerKind | undefined {
    return this.#loaded?.kindOf?.(peer);
  }

  async sendSnapshot(...sent: Parameters<PeerTransport["sendSnapshot"]>): Promise<void> {
    return (await this.#running()).sendSnapshot(...sent);
  }

  async request(...args: Parameters<PeerTransport["request"]>): Promise<Uint8Array> {
    return (await this.#running()).request(...args);
  }

  async fetchVersion(peer: MemberId, options: { signal: AbortSignal }): Promise<string> {
    return (await (await this.#running()).fetchVersion?.(peer, options)) ?? "{}";
  }

  activeSince(peer: MemberId): number | undefined {
    return this.#loaded?.activeSince(peer);
  }

  lastHeardMs(peer: MemberId): number | undefined {
    return this.#loaded?.lastHeardMs?.(peer);
  }

  takesLateProposals(): boolean {
    return this.#loaded?.takesLateProposals?.() ?? false;
  }

  async close(): Promise<void> {
    this.#handlers = undefined;
    this.#peers = [];
    await this.#loading?.then(
      (transport) => transport.close(),
      () => undefined, // The waiting callers got the error.
    );
  }

  #running(): Promise<PeerTransport> {
    if (this.#handlers === undefined) return Promise.reject(new Error("the peer transport is closed or has not started"));
    return this.#load(this.#handlers);
  }

  #load(handlers: PeerHandlers): Promise<PeerTransport> {
    this.#loading ??= this.#begin(handlers);
    return this.#loading;
  }

  async #begin(handlers: PeerHandlers): Promise<PeerTransport> {
    const transport = await this.#options.load();
    // Closed meanwhile: then `close` waits for this.
    if (this.#handlers === undefined) return transport;
    transport.setPeers(this.#peers);
    await transport.start(handlers);
    transport.setPeers(this.#peers);
    this.#loaded = transport;
    return transport;
  }
}
