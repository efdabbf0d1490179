/**
 * Unary JSON calls over any transport. This is the HTTP hot path, so it avoids all unnecessary
 * work.
 */
import { isLarge, printJson, rpcError } from "../../api/index.ts";
import { GrpcCode } from "../../base/errors.ts";
import { RunningCall } from "../calls/running-call.ts";
import type { CallSpan } from "../tracing/tracer.ts";
import type { Disconnectable } from "./connections.ts";
import type { GatewayParts } from "./gateway-parts.ts";
import { type PrintedPieces, printLarge } from "./large-responses.ts";

/** The size of a longer response is estimated for the metrics, instead of encoding it again. */
const EXACT_COUNT_CHARS_MAX = 1 << 20;

export abstract class JsonUnaryCall extends RunningCall<GatewayParts> implements Disconnectable {
  /** Sends the response of the finished call. */
  protected abstract sendResponse(text: string): void;
  /** Like {@link sendResponse}, for a large response. */
  protected abstract sendPieces(printed: PrintedPieces): Promise<void>;
  /** Returns the call's span if it is traced. */
  protected abstract trace(): CallSpan | undefined;
  /** The service is about to be called. */
  protected abstract called(): void;

  /** The response is encoded, and the call is about to end. */
  protected responding(): void {
    // By default, the pool's bytes are released with the call.
  }

  /**
   * Fails the call without waiting for the service. A client that has only half-closed gets the
   * error immediately, and the connection can close.
   */
  disconnected(): void {
    this.fail(rpcError("canceled"));
  }

  /** Serves the request, and fails the call after `timeoutMs`. */
  protected serve(json: Uint8Array, timeoutMs: number | undefined): void {
    try {
      const request = this.parts.requestOf(this, this.method, json);
      this.begin(false);
      this.loggedRequest = request;
      this.span = this.trace();
      this.span?.called(request);
      if (timeoutMs !== undefined) this.startDeadline(timeoutMs);
      if (this.over) return;
      this.called();
      this.method.unary(request, this).then(this.#succeed, this.#reject);
    } catch (error) {
      this.fail(error);
    }
  }

  readonly #succeed = (response: object): void => {
    if (this.over) return;
    this.loggedResponse = response;
    const { response: type } = this.method.descriptor;
    if (isLarge(type, response)) {
      void this.#succeedInSlices(response);
      return;
    }
    let text: string;
    try {
      text = printJson(type, response);
    } catch (error) {
      this.fail(error);
      return;
    }
    this.sent(1, text.length <= EXACT_COUNT_CHARS_MAX ? type.byteLength(response) : Math.floor(text.length * 0.75));
    this.responding();
    this.end(GrpcCode.OK, undefined);
    this.sendResponse(text);
  };

  /** Serializes a large response in slices, so that it does not block the event loop. */
  async #succeedInSlices(response: object): Promise<void> {
    try {
      const printed = await printLarge(this.method.descriptor.response, response, () => this.parts.scheduler.pause(this));
      if (this.over) return;
      this.sent(1, Math.floor(printed.bytes * 0.75));
      this.responding();
      this.end(GrpcCode.OK, undefined);
      await this.sendPieces(printed);
    } catch (error) {
      this.fail(error);
    }
  }

  readonly #reject = (error: unknown): void => {
    this.fail(error);
  };
}
