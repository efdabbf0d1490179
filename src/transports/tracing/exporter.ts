/**
 * Sends spans to a collector, one unary gRPC call at a time. The connection has no TLS and is
 * re-established after a failure.
 */
import { SERVER_VERSION } from "../../api/versions.ts";
import { Deadline } from "../../base/async/waiting.ts";
import type { Clock } from "../../base/clock.ts";
import { type Address, addressOf, Connection, type Failure, frameOf } from "../../net/grpc-client/index.ts";

const PATH = "/opentelemetry.proto.collector.trace.v1.TraceService/Export";
/** Requests are already encoded, and the content of responses is ignored. */
const BYTES = { typeName: "message", encode: (bytes: Uint8Array) => bytes, decode: (bytes: Uint8Array) => bytes };
/** The size limit of a response, which is normally a few bytes. */
const RESPONSE_BYTES_MAX = 4 * 1024 * 1024;
/** The connect timeout. The next batch tries again. */
const CONNECT_MS = 5000;
const DEFAULT_PORT = 4317;

/** The collector did not accept a batch. */
export class ExportError extends Error {}

export class Exporter {
  readonly #clock: Clock;
  readonly #connection: Connection;

  /** `address` is `host:port`. */
  constructor(address: string, clock: Clock) {
    this.#clock = clock;
    this.#connection = new Connection(addressOf(`http://${address}`, DEFAULT_PORT) as Address, {
      clock,
      connectTimeoutMs: CONNECT_MS,
      messageBytesMax: RESPONSE_BYTES_MAX,
      headers: { "user-agent": `holdfast/${SERVER_VERSION}` },
      failed: errorOfFailure,
    });
  }

  /** Resolves when the collector has taken `message`. @throws ExportError */
  async send(message: Uint8Array, timeoutMs: number): Promise<void> {
    const late = (): ExportError => new ExportError(`no response within ${timeoutMs} ms`);
    const deadline = new Deadline(this.#clock, timeoutMs, undefined, { expired: late, aborted: late });
    try {
      await deadline.race(this.#connection.connect());
      const call = this.#connection.call(PATH, BYTES, { signal: deadline.signal, timeoutMs });
      call.end(frameOf(BYTES, message));
      await call.only();
    } catch (error) {
      // The collector may have vanished without closing the connection.
      if (deadline.error !== undefined) this.#connection.probe();
      throw error;
    } finally {
      deadline.done();
    }
  }

  close(): void {
    this.#connection.close();
  }
}

function errorOfFailure(failure: Failure): Error {
  if (failure.kind === "canceled") return failure.signal?.reason as Error;
  if (failure.kind === "status") return new ExportError(`status ${failure.code} ${failure.message}`.trimEnd());
  const { cause } = failure as { cause?: unknown };
  return new ExportError(Error.isError(cause) && cause.message !== "" ? cause.message : `the call failed: ${failure.kind}`);
}
