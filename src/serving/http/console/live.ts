/**
 * What changes, as it changes: the live views of one page. A page cannot show thousands of changes a second, so they are counted, and the newest go along, a few times a
 * second. Whoever reads slowly gets fewer and longer messages, and the same count.
 */
import { rpcError } from "../../../api/index.ts";
import { base64BytesLenient, type KeyString, keyStringOf } from "../../../base/bytes.ts";
import { EtcdError, GrpcCode } from "../../../base/errors.ts";
import type { ErrorAnswer, LiveAnswer, LiveRequest } from "../../../console/contract.ts";
import type { Caller, Follower } from "../../../server/console/console.contract.ts";
import { errorAnswerOf } from "./answering.ts";
import type { Beat } from "./beat.ts";
import type { ConsoleParts } from "./door.ts";
import { LiveNews } from "./news.ts";

const WATCHES_MAX = 64;
const VALUE_BYTES_MAX = 4096;
/** Coming again would not help. */
const REFUSALS: ReadonlySet<GrpcCode> = new Set([GrpcCode.InvalidArgument, GrpcCode.PermissionDenied, GrpcCode.Unauthenticated]);
const CANCELED = rpcError("canceled");

/** What the views of all pages share. */
export interface LiveParts extends ConsoleParts {
  readonly beat: Beat<LiveViews>;
}

/** The way to the page. */
interface Outlet {
  send(answer: LiveAnswer): void;
  /** False while the page has not taken what it was told before. */
  hasRoom(): boolean;
  /** The page comes again, perhaps to another member. */
  close(): void;
}

interface Watched {
  readonly news: LiveNews;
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
    const news = new LiveNews(Math.min(valueBytes, VALUE_BYTES_MAX), () => this.#parts.beat.join(this));
    const ending = new AbortController();
    this.#watched.set(id, { news, ending });
    const follower: Follower = {
      prefix: keyOf(prefix),
      after: revision === undefined ? undefined : Number(revision) - 1,
      began: (newest) => {
        this.#page.send({ type: "watching", id, revision: String(newest) });
        news.began(newest);
      },
      hear: (at, event) => news.hear(at, event),
      missed: (upTo, count) => void (ending.signal.aborted || news.missed(upTo, count)),
    };
    try {
      await (await this.#parts.service()).follow(follower, { ...this.#caller, signal: ending.signal });
    } catch (error) {
      if (ending.signal.aborted) return;
      this.end(id, error);
      // This member does not tell any more.
      if (!EtcdError.is(error) || !REFUSALS.has(error.grpcCode)) this.#page.close();
    }
  }

  show({ id, ranges, revision }: Extract<LiveRequest, { type: "show" }>): void {
    const shown = ranges.map(([from, to]) => ({ from: keyOf(from), to: keyOf(to) }));
    this.#watched.get(id)?.news.show(shown, Number(revision));
  }

  end(id: number, error?: unknown): void {
    this.flush();
    this.#watched.get(id)?.ending.abort(CANCELED);
    this.#watched.delete(id);
    this.#page.send({ type: "ended", id, ...(error === undefined ? {} : { error: this.#told(error) }) });
  }

  /** The page is gone. Idempotent. */
  close(): void {
    for (const { ending } of this.#watched.values()) ending.abort(CANCELED);
    this.#watched.clear();
    this.#parts.beat.leave(this);
  }

  /** False if the page has no room for it. */
  flush(): boolean {
    if (!this.#page.hasRoom()) return false;
    for (const [id, { news }] of this.#watched) {
      const told = news.take();
      if (told !== undefined) this.#page.send({ type: "changes", id, ...told });
    }
    return true;
  }

  #told(error: unknown): ErrorAnswer {
    if (EtcdError.is(error)) return errorAnswerOf(error);
    this.#parts.logger.error({ error: String(error) }, "unexpected error in a live view of the console");
    return { code: GrpcCode.Internal, message: "internal error" };
  }
}

function keyOf(base64: string): KeyString {
  return keyStringOf(base64BytesLenient(base64));
}
