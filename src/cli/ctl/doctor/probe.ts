/** One endpoint. Unlike the tool's client, a probe never retries: a failure is a result. */
import { get } from "node:http";
import { connect, type Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import type { CertificateTimes } from "../../../api/diagnostics.contract.ts";
import type { MethodDescriptor } from "../../../api/index.ts";
import { type Address, authorityOf, type Connection, frameOf, secureSocket } from "../../../net/grpc-client/index.ts";
import { clock } from "../clock.ts";
import { type ConnectOptions, connectionTo, parseEndpoint } from "../endpoint.ts";
import { ContextError, GrpcError } from "../grpc-error.ts";

const METRICS_BYTES_MAX = 16 * 1024 * 1024;

export interface MetricsPage {
  readonly text: string;
  /** The certificate that the server presented. */
  readonly certificate: CertificateTimes | undefined;
}

export class Probe {
  readonly endpoint: string;
  readonly address: Address;
  /** Why the connection failed. */
  problem: string | undefined;
  readonly #options: ConnectOptions;
  readonly #timeoutMs: number;
  readonly #connection: Connection;

  constructor(endpoint: string, options: ConnectOptions, timeoutMs: number) {
    this.endpoint = endpoint;
    this.address = parseEndpoint(endpoint, options.tls !== undefined);
    this.#options = options;
    this.#timeoutMs = timeoutMs;
    this.#connection = connectionTo(endpoint, options);
  }

  /** Sets {@link problem} if it fails. */
  async connect(): Promise<void> {
    try {
      await this.#connection.connect();
    } catch (error) {
      if (!(error instanceof GrpcError)) throw error;
      this.problem = reasonOf(error);
    }
  }

  /** Returns the error instead of throwing it. */
  async call<Request extends object, Response extends object>(
    method: MethodDescriptor<Request, Response>,
    request: Partial<Request>,
    headers: Readonly<Record<string, string>>,
  ): Promise<Response | GrpcError> {
    const deadline = new AbortController();
    const timer = clock.timer(this.#timeoutMs, () => deadline.abort(new ContextError("deadline")));
    try {
      const call = this.#connection.call(method.path, method.response, { signal: deadline.signal, timeoutMs: this.#timeoutMs, headers });
      call.end(frameOf(method.request, method.request.create(request)));
      return await call.only();
    } catch (error) {
      if (error instanceof GrpcError) return error;
      throw error;
    } finally {
      timer.cancel();
    }
  }

  /** Undefined if this port does not serve `/metrics`, as with `--listen-client-http-urls`. */
  metrics(): Promise<MetricsPage | undefined> {
    return new Promise((resolve) => {
      const options = { path: "/metrics", headers: { host: authorityOf(this.address) }, signal: AbortSignal.timeout(this.#timeoutMs) };
      const socket = this.#socket();
      let certificate: CertificateTimes | undefined;
      // Before the verification, after which Node no longer has the certificate.
      socket.prependOnceListener("secure", () => {
        const { valid_from: from, valid_to: until } = (socket as TLSSocket).getPeerCertificate();
        certificate = { flag: "--cert-file", from: Date.parse(from), until: Date.parse(until) };
      });
      const request = get({ ...options, createConnection: () => socket }, (response) => {
        let text = "";
        response.setEncoding("utf8").on("data", (more: string) => {
          text += more;
          if (text.length > METRICS_BYTES_MAX) request.destroy();
        });
        response.on("close", () => resolve(response.complete && response.statusCode === 200 ? { text, certificate } : undefined));
      });
      request.on("error", () => resolve(undefined));
    });
  }

  #socket(): Socket {
    const { host, port, path, secure } = this.address;
    if (secure) return secureSocket(this.address, this.#options.tls ?? this.#options.secureTls, clock, ["http/1.1"]);
    return path === undefined ? connect({ host, port }) : connect({ path });
  }

  close(): void {
    this.#connection.close();
  }
}

/** The cause, without the wrapping of gRPC's Go library. */
export function reasonOf({ details }: GrpcError): string {
  return details
    .replace(/^connection error: desc = "(.*)"$/s, "$1")
    .replace(/^transport: (Error while dialing: dial (tcp|unix) \S+: (connect: )?|authentication handshake failed: )?/, "");
}
