/** The watches behind the console's live views: people who look at the same folder from now on cost the member one watch. */
import * as api from "../../api/index.ts";
import { bytesOfKey, EMPTY_BYTES, type KeyString, keyStringOf } from "../../base/bytes.ts";
import type { Clock } from "../../base/clock.ts";
import { endOfPrefix, OPEN_END } from "../../base/range-end.ts";
import { pause } from "../../base/waiting.ts";
import type { CallContext, WatchService, WatchSession } from "../../server/services/services.contract.ts";

/** Behind few events a feed lets the next ones gather: to follow each one costs a lone put a sixth more, and pages are told far less often. */
const GATHER_MS = 25;
const FEW_EVENTS = 32;

export interface FeedListener {
  /** It has begun (`created`), something happened, or it has ended (`canceled`). `keys` are those of its events. */
  hear(response: api.WatchResponse, keys: readonly KeyString[]): void;
  /** It ends without a word of its own; undefined: orderly. */
  ended(error: unknown): void;
}

export interface FeedRequest {
  readonly prefix: KeyString;
  /** Undefined: from now on. */
  readonly startRevision: number | undefined;
  readonly context: CallContext;
}

export interface FeedParts {
  readonly watch: WatchService;
  readonly clock: Clock;
  /** Rights are looked at when a watch begins: where people have any, each has watches of their own. */
  readonly authEnabled: () => boolean;
}

export class Feeds {
  readonly #parts: FeedParts;
  readonly #shared = new Map<KeyString, Feed>();

  constructor(parts: FeedParts) {
    this.#parts = parts;
  }

  /** Gives what ends it for this listener. @throws why the member takes no watches now */
  join(request: FeedRequest, listener: FeedListener): () => void {
    const { prefix, startRevision } = request;
    const mayShare = startRevision === undefined && !this.#parts.authEnabled();
    let feed = mayShare ? this.#shared.get(prefix) : undefined;
    if (feed === undefined) {
      const begun = new Feed(this.#parts, request, () => {
        if (this.#shared.get(prefix) === begun) this.#shared.delete(prefix);
      });
      if (mayShare) this.#shared.set(prefix, begun);
      feed = begun;
    }
    return feed.join(listener);
  }
}

/** One watch, and whoever hears it. */
class Feed {
  readonly #session: WatchSession;
  readonly #listeners = new Set<FeedListener>();
  readonly #over: () => void;
  /** All changes up to here have been told; undefined until it has begun. */
  #revision: number | undefined;

  constructor({ watch, clock }: FeedParts, { prefix, startRevision = 0, context }: FeedRequest, over: () => void) {
    this.#over = over;
    // Who began it may leave before the others.
    this.#session = watch.watch({ ...context, signal: undefined });
    const to = endOfPrefix(prefix);
    const createRequest = api.WatchCreateRequest.create({
      key: prefix === "" ? new Uint8Array(1) : bytesOfKey(prefix),
      rangeEnd: to === OPEN_END ? new Uint8Array(1) : bytesOfKey(to),
      startRevision,
    });
    this.#session.send(api.WatchRequest.create({ createRequest }));
    void this.#run(clock);
  }

  join(listener: FeedListener): () => void {
    this.#listeners.add(listener);
    if (this.#revision !== undefined) {
      const header = api.ResponseHeader.create({ revision: this.#revision });
      listener.hear(api.WatchResponse.create({ created: true, header }), []);
    }
    return () => {
      if (this.#listeners.delete(listener) && this.#listeners.size === 0) this.#end();
    };
  }

  #end(): void {
    this.#over();
    this.#session.close();
  }

  async #run(clock: Clock): Promise<void> {
    let failure: unknown;
    try {
      for (let responses = await this.#session.next(); responses !== undefined; responses = await this.#session.next()) {
        for (const response of responses) this.#tell(response);
        const events = responses.reduce((sum, response) => sum + response.events.length, 0);
        if (events > 0 && events < FEW_EVENTS) await pause(clock, GATHER_MS, undefined);
      }
    } catch (error) {
      failure = error;
    }
    this.#over();
    const listeners = [...this.#listeners];
    this.#listeners.clear();
    for (const listener of listeners) listener.ended(failure);
  }

  #tell(response: api.WatchResponse): void {
    const { created, canceled, events, header } = response;
    if (created) this.#revision = header?.revision;
    this.#revision = events.at(-1)?.kv?.modRevision ?? this.#revision;
    const listeners = [...this.#listeners];
    if (canceled) {
      this.#listeners.clear();
      this.#end();
    }
    const keys = events.map(({ kv }) => keyStringOf(kv?.key ?? EMPTY_BYTES));
    for (const listener of listeners) listener.hear(response, keys);
  }
}
