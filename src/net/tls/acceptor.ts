/**
 * TLS for accepted connections: the handshake, and verification and identification of the client
 * certificate. Handshakes have a deadline and a concurrency limit, so idle connections cannot
 * starve others. Reloaded certificate files take effect with the next connection.
 */
import type { Socket } from "node:net";
import type { SecureContext, TLSSocket } from "node:tls";
import type { Clock } from "../../base/clock.ts";
import { remoteAddressOf } from "../../base/net/remote-address.ts";
import { SLOW_HANDSHAKE, tlsReason } from "../../base/net/tls-reasons.ts";
import { lateBuiltin } from "../../base/system/builtin.ts";
import { authoritiesOf, refusalOf, type TlsIdentity, type TlsMaterial } from "./identity.ts";
import { shownCertificates, type VerifiedPeer, verifyCertificates } from "./verification.ts";

export interface TlsAcceptorOptions {
  readonly clock: Clock;
  readonly identity: TlsIdentity;
  /** ALPN protocols in order of preference. None is selected for a client that offers none. */
  readonly protocols: readonly string[];
  /**
   * Receives the verified socket and owns it from then on. `peer` is set if a certificate was
   * required. `material` is the one that the handshake used.
   */
  readonly onSecure: (socket: TLSSocket, peer: VerifiedPeer | undefined, material: TlsMaterial) => void;
  readonly onRefused: (refusal: TlsRefusal) => void;
  /** Receives the server name (SNI) of a client that is not verified yet. */
  readonly onServerName?: ((name: string) => void) | undefined;
  /**
   * Written to a client whose certificate is rejected, since Node sends no TLS alert for that.
   * Default: nothing.
   */
  readonly farewell?: string | undefined;
  /** Resolves when there is time to verify a certificate. Default: immediately. */
  readonly nextSlice?: (() => Promise<void>) | undefined;
  /** How long a handshake may take. Default 10,000 ms. */
  readonly handshakeMs?: number | undefined;
  /** Maximum concurrent handshakes. Beyond it the oldest is closed. Default 1024. */
  readonly handshakesMax?: number | undefined;
}

export interface TlsRefusal {
  /** `address:port`; empty for a socket file. */
  readonly remoteAddress: string;
  /** The server name that the client requested (SNI); empty if none. */
  readonly serverName: string;
  readonly reason: string;
}

const HANDSHAKE_MS = 10_000;
/** The timeout for sending the last message to a rejected client. */
const FAREWELL_MS = 1000;
const HANDSHAKES_MAX = 1024;

/**
 * The private method that Node's TLS server calls after a handshake. Afterwards errors are emitted
 * as on any other socket.
 */
interface ControlledSocket {
  _releaseControl?(): void;
}

export class TlsAcceptor {
  readonly #options: TlsAcceptorOptions;
  #material: TlsMaterial;
  #context: SecureContext;
  /** Oldest first. */
  readonly #handshakes = new Set<Handshake>();

  constructor(options: TlsAcceptorOptions) {
    this.#options = options;
    this.#material = options.identity.current();
    this.#context = contextOf(this.#material);
  }

  /** Takes a connected socket of which nothing was read, or everything put back. */
  accept(socket: Socket, onOver?: () => void): void {
    const { identity, handshakesMax = HANDSHAKES_MAX } = this.#options;
    const material = identity.current();
    if (material !== this.#material) {
      this.#material = material;
      this.#context = contextOf(material);
    }
    for (const oldest of this.#handshakes) {
      if (this.#handshakes.size < handshakesMax) break;
      oldest.end();
    }
    const handshake = new Handshake(this.#options, material, this.#context, socket, () => {
      this.#handshakes.delete(handshake);
      onOver?.();
    });
    this.#handshakes.add(handshake);
  }

  /** Aborts the handshakes in progress. Connections that were handed over stay open. */
  close(): void {
    for (const handshake of this.#handshakes) handshake.end();
  }
}

function contextOf({ accept }: TlsMaterial): SecureContext {
  // `ca` only tells clients which CAs are accepted. Without it OpenSSL would load all of Node's.
  return lateBuiltin<typeof import("node:tls")>("node:tls").createSecureContext({
    honorCipherOrder: true,
    sessionIdContext: "holdfast",
    ...accept,
    ca: accept.ca ?? [],
  });
}

/** One connection until it is handed over or rejected. */
class Handshake {
  readonly #options: TlsAcceptorOptions;
  readonly #material: TlsMaterial;
  readonly #raw: Socket;
  readonly #socket: TLSSocket;
  /** Known while it is open only. */
  readonly #place: string;
  readonly #onOver: () => void;
  #over = false;
  #late: ReturnType<Clock["timer"]>;

  constructor(options: TlsAcceptorOptions, material: TlsMaterial, secureContext: SecureContext, raw: Socket, onOver: () => void) {
    const { clock, identity, protocols, onServerName, handshakeMs = HANDSHAKE_MS } = options;
    this.#options = options;
    this.#material = material;
    this.#raw = raw;
    this.#place = remoteAddressOf(raw);
    this.#onOver = onOver;
    const demands = identity.demandsCertificates;
    const SNICallback = (name: string, use: (error: null, context?: SecureContext) => void): void => {
      onServerName?.(name);
      use(null, identity.contextFor?.(name));
    };
    this.#socket = new (lateBuiltin<typeof import("node:tls")>("node:tls").TLSSocket)(raw, {
      ...{ isServer: true, secureContext, ALPNProtocols: [...protocols] },
      // OpenSSL requires a certificate, because it can send the alert. holdfast verifies it.
      ...{ requestCert: demands, rejectUnauthorized: demands },
      ...(identity.contextFor === undefined && onServerName === undefined ? {} : { SNICallback }),
    });
    this.#late = clock.timer(handshakeMs, () => this.#refuse(SLOW_HANDSHAKE));
    this.#socket.on("error", this.#onError);
    this.#socket.on("close", this.#onClose);
    this.#socket.once("secure", () => void this.#check());
  }

  /** Closes the connection without reporting it. */
  end(): void {
    this.#finish();
    this.#socket.destroy();
    this.#raw.destroy();
  }

  readonly #onError = (error: Error): void => this.#refuse(tlsReason(error));

  readonly #onClose = (): void => {
    // A connection that sent nothing is only a port probe.
    if (this.#raw.bytesRead === 0) this.end();
    else this.#refuse(tlsReason("ECONNRESET"));
  };

  async #check(): Promise<void> {
    const { clock, identity, onSecure, handshakeMs = HANDSHAKE_MS } = this.#options;
    const socket = this.#socket;
    (socket as ControlledSocket)._releaseControl?.();
    let peer: VerifiedPeer | undefined;
    if (identity.demandsCertificates) {
      this.#late.cancel();
      // The check may need DNS lookups, which can hang.
      this.#late = clock.timer(handshakeMs, () => this.#refuse("tls: the check of the certificate took too long"));
      if (this.#options.nextSlice !== undefined) await this.#options.nextSlice();
      if (this.#over) return;
      try {
        const rules = { authorities: authoritiesOf(this.#material), usage: "client", nowMs: clock.wallMs() } as const;
        peer = verifyCertificates(shownCertificates(socket), rules);
        const refusal = await refusalOf(identity, this.#material, peer, socket.remoteAddress);
        if (refusal !== undefined) this.#refuseCertificate(refusal);
      } catch (error) {
        this.#refuseCertificate(tlsReason(error));
      }
    }
    if (this.#over) return;
    this.#finish();
    socket.authorized = peer !== undefined;
    onSecure(socket, peer, this.#material);
    socket.off("error", this.#onError);
  }

  #refuse(reason: string): void {
    if (this.#over) return;
    this.#tell(reason);
    this.end();
  }

  #refuseCertificate(reason: string): void {
    const { clock, farewell } = this.#options;
    if (this.#over || farewell === undefined) {
      this.#refuse(reason);
      return;
    }
    this.#tell(reason);
    this.#finish();
    const socket = this.#socket;
    const late = clock.timer(FAREWELL_MS, () => socket.destroy());
    socket.once("close", () => late.cancel());
    // Drain the input, because closing with unread data would discard the last message.
    socket.resume();
    socket.end(farewell);
  }

  #tell(reason: string): void {
    const { servername } = this.#socket as { servername?: string | false | null };
    this.#options.onRefused({ remoteAddress: this.#place, serverName: servername || "", reason });
  }

  #finish(): void {
    if (this.#over) return;
    this.#over = true;
    this.#late.cancel();
    this.#socket.off("close", this.#onClose);
    this.#onOver();
  }
}
