/**
 * Counts the lists, RangeStreams and backups that the embedding program is running, so that `close`
 * can wait for them. The listeners wait for those of their own clients.
 */
import { isLongRead, KvService, type MethodDescriptor } from "../../api/index.ts";
import { addAbortListener, removeAbortListener } from "../../base/async/abort-listeners.ts";
import type { CallContext, Services } from "../../server/index.ts";

export class RunningReads {
  #count = 0;
  #idle: PromiseWithResolvers<void> | undefined;

  /** Returns services that count their long reads. */
  track(services: Services): Services {
    const { kv, maintenance } = services;
    return {
      ...services,
      kv: {
        ...kv,
        range: this.#unary(KvService.range, kv.range),
        txn: this.#unary(KvService.txn, kv.txn),
        rangeStream: (request, context) => this.#stream(kv.rangeStream(request, context), context),
      },
      maintenance: { ...maintenance, snapshot: (request, context) => this.#stream(maintenance.snapshot(request, context), context) },
    };
  }

  /** Resolves when no read is running. */
  async idle(): Promise<void> {
    if (this.#count === 0) return;
    this.#idle ??= Promise.withResolvers<void>();
    await this.#idle.promise;
  }

  #unary<Request extends object, Response extends object>(
    method: MethodDescriptor<Request, Response>,
    call: (request: Request, context: CallContext) => Promise<Response>,
  ): typeof call {
    return (request, context) => {
      if (!isLongRead(method, request)) return call(request, context);
      const response = call(request, context);
      this.#count += 1;
      return response.finally(this.#onEnd);
    };
  }

  /** A program that has canceled a stream need not read it again, so the signal ends it too. */
  async *#stream<Response>(responses: AsyncIterable<Response>, { signal }: CallContext): AsyncGenerator<Response> {
    const ended = Promise.withResolvers<void>();
    const end = (): void => ended.resolve();
    this.#count += 1;
    void ended.promise.then(this.#onEnd);
    addAbortListener(signal, end);
    try {
      yield* responses;
    } finally {
      removeAbortListener(signal, end);
      end();
    }
  }

  readonly #onEnd = (): void => {
    this.#count -= 1;
    if (this.#count > 0) return;
    this.#idle?.resolve();
    this.#idle = undefined;
  };
}
