/**
 * The live views of one page. A page cannot display thousands of changes per second, so the member
 * sends a count and the latest changes a few times per second. Under backpressure, a slow page gets
 * fewer and larger messages with the same total count.
 */
import { rpcError } from "../../../api/index.ts";
import { base64BytesLenient, type KeyString, keyStringOf } from "../../../base/bytes/bytes.ts";
import { EtcdError, GrpcCode } from "../../../base/errors.ts";
import type { ErrorResponse, LiveRequest, LiveResponse } from "../../ui/contract.ts";
import type { Caller, ChangeSubscriber } from "../console.contract.ts";
import { ChangeBuffer } from "./change-buffer.ts";
import { errorResponseOf } from "./dispatcher.ts";
import type { FlushScheduler } from "./flush-scheduler.ts";
import type { ConsoleParts } from "./gate.ts";

const WATCHES_MAX = 64;
const VALUE_BYTES_MAX = 4096;
/** Errors that reconnecting would not fix. */
const REJECTIONS: ReadonlySet<GrpcCode> = new Set([GrpcCode.InvalidArgument, GrpcCode.PermissionDenied, GrpcCode.Unauthenticated]);
const CANCELED = rpcError("canceled");

/** Shared by the views of all pages. */
export interface LiveParts extends ConsoleParts {
  readonly flushScheduler: FlushScheduler<LiveViews>;
}

/** The connection to the page. */
interface Outlet {
  send(response: LiveResponse): void;
  /** False while too much earlier output is still buffered. */
  isWritable(): boolean;
  /** Closes the socket. The page reconnects, possibly to another member. */
  close(): void;
}

interface Watched {
  readonly buffer: ChangeBuffer;
  readonly ending: AbortController;
}

export class LiveViews {
  readonly #parts: LiveParts;
  readonly #caller: Caller;
  readonly #page: Outlet;
  readonly #watched = new Map<number, Watched>();

  constructor(parts: LiveParts, caller: Caller, page: Outlet) {
    this.#parts = parts;
    this.#caller = caller;
    this.#page = page;
  }

  get isFull(): boolean {
    return this.#watched.size >= WATCHES_MAX;
  }

  has(id: number): boolean {
    return this.#watched.has(id);
  }

  /** Never rejects. */
  async watch({ id, prefix, revision, valueBytes = 0 }: Extract<LiveRequest, { type: "watch" }>): Promise<void> {
    const buffer = new ChangeBuffer(Math.min(valueBytes, VALUE_BYTES_MAX), () => this.#parts.flushScheduler.join(this));
    const ending = new AbortController();
    this.#watched.set(id, { buffer, ending });
    const subscriber: ChangeSubscriber = {
      prefix: keyOf(prefix),
      after: revision === undefined ? undefined : Number(revision) - 1,
      began: (newest) => {
        this.#page.send({ type: "watching", id, revision: String(newest) });
        buffer.began(newest);
      },
      onChange: (at, event) => buffer.add(at, event),
      missed: (upTo, count) => void (ending.signal.aborted || buffer.missed(upTo, count)),
    };
    try {
      await (await this.#parts.service()).follow(subscriber, { ...this.#caller, signal: ending.signal });
    } catch (error) {
      if (ending.signal.aborted) return;
      this.end(id, error);
      // This member can no longer deliver changes.
      if (!EtcdError.is(error) || !REJECTIONS.has(error.grpcCode)) this.#page.close();
    }
  }

  show({ id, ranges, revision }: Extract<LiveRequest, { type: "show" }>): void {
    const shown = ranges.map(([from, to]) => ({ from: keyOf(from), to: keyOf(to) }));
    this.#watched.get(id)?.buffer.show(shown, Number(revision));
  }

  end(id: number, error?: unknown): void {
    this.flush();
    this.#watched.get(id)?.ending.abort(CANCELED);
    this.#watched.delete(id);
    this.#page.send({ type: "ended", id, ...(error === undefined ? {} : { error: this.#toErrorResponse(error) }) });
  }

  /** Called when the page has disconnected. Idempotent. */
  close(): void {
    for (const { ending } of this.#watched.values()) ending.abort(CANCELED);
    this.#watched.clear();
    this.#parts.flushScheduler.leave(this);
  }

  /** Sends pending changes. Returns false if the socket's buffer is full. */
  flush(): boolean {
    if (!this.#page.isWritable()) return false;
    for (const [id, { buffer }] of this.#watched) {
      const described = buffer.take();
      if (described !== undefined) this.#page.send({ type: "changes", id, ...described });
    }
    return true;
  }

  #toErrorResponse(error: unknown): ErrorResponse {
    if (EtcdError.is(error)) return errorResponseOf(error);
    this.#parts.logger.error({ error: String(error) }, "unexpected error in a live view of the console");
    return { code: GrpcCode.Internal, message: "internal error" };
  }
}

function keyOf(base64: string): KeyString {
  return keyStringOf(base64BytesLenient(base64));
}
