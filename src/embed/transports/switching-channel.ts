/**
 * The channel of a replica's client. It leads to the member in this process or in another one, and
 * calls wait while there is none.
 */
import type { LeaseKeepAliveRequest, LeaseKeepAliveResponse, MethodDescriptor } from "../../api/index.ts";
import { addAbortListener, removeAbortListener } from "../../base/async/abort-listeners.ts";
import { EtcdError } from "../../base/errors.ts";
import { type CallContext, type Channel, UnavailableError, type WatchSession } from "../../client/index.ts";

export class SwitchingChannel implements Channel {
  readonly endpoint = "replica";
  readonly fullDuplex = true;
  readonly #whyMissing: () => string;
  readonly #waiting = new Set<() => void>();
  #target: Channel | undefined;
  #running = 0;
  /** Why no target will ever come. */
  #end: EtcdError | undefined;

  constructor(whyMissing: () => string) {
    this.#whyMissing = whyMissing;
  }

  get hasTarget(): boolean {
    return this.#target !== undefined;
  }

  /** Whether a call that has reached a target still waits for its response. */
  get isBusy(): boolean {
    return this.#running > 0;
  }

  /** Closes the previous target. */
  switchTo(target: Channel | undefined): void {
    this.#target?.close();
    this.#target = target;
    if (target !== undefined) this.#wake();
  }

  /** All waiting and future calls reject with `error`. */
  end(error: EtcdError): void {
    this.#end ??= error;
    this.switchTo(undefined);
    this.#wake();
  }

  unary<Request extends object, Response extends object>(
    method: MethodDescriptor<Request, Response>,
    request: Request,
    context: CallContext,
  ): Promise<Response> {
    return this.#call(context, (target) => target.unary(method, request, context));
  }

  keepAlive(request: LeaseKeepAliveRequest, context: CallContext): Promise<LeaseKeepAliveResponse> {
    return this.#call(context, (target) => target.keepAlive(request, context));
  }

  async *stream<Request extends object, Response extends object>(
    method: MethodDescriptor<Request, Response>,
    request: Request,
    context: CallContext,
  ): AsyncIterable<Response> {
    yield* await this.#call(context, async (target) => target.stream(method, request, context));
  }

  watch(context: CallContext): WatchSession {
    if (this.#target === undefined) throw this.#end ?? this.#notSent(this.#whyMissing());
    return this.#target.watch(context);
  }

  close(): void {
    // The transport owns the target, which `services` uses too.
  }

  async #call<Result>({ signal }: CallContext, call: (target: Channel) => Promise<Result>): Promise<Result> {
    while (this.#target === undefined) {
      if (this.#end !== undefined) throw this.#end;
      // Only a call that can be aborted may wait. The client's deadline aborts every call.
      if (signal === undefined || signal.aborted) throw this.#notSent(this.#whyMissing());
      await this.#change(signal);
    }
    this.#running += 1;
    try {
      return await call(this.#target);
    } catch (error) {
      // A member that has joined again rejects calls until it has the data, so the client should retry.
      if (EtcdError.is(error) && (error.reason === "healing" || error.reason === "not-supported-for-learner"))
        throw this.#notSent("the member is catching up");
      throw error;
    } finally {
      this.#running -= 1;
    }
  }

  #change(signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const done = (): void => {
        this.#waiting.delete(done);
        removeAbortListener(signal, done);
        resolve();
      };
      this.#waiting.add(done);
      addAbortListener(signal, done);
    });
  }

  #wake(): void {
    for (const done of [...this.#waiting]) done();
  }

  #notSent(message: string): UnavailableError {
    return new UnavailableError({ endpoint: this.endpoint, requestSent: false, message });
  }
}
