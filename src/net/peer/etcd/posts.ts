import type { MemberId } from "../../../base/ids.ts";
import { refusedBy, requestPeer } from "../http-request.ts";
import type { TransportContext } from "../transport-context.ts";
import { etcdHeaders } from "./headers.ts";
import { type EtcdMessage, encodeEtcdMessage } from "./raft-message.ts";

/** etcd's limits. Further messages are dropped. */
const UNDER_WAY_MAX = 4;
const WAITING_MAX = 64;

export interface PostsOptions {
  readonly peer: MemberId;
  readonly url: (failed: string | undefined) => string | undefined;
  readonly onFailed: (error: unknown) => void;
  readonly onDone: () => void;
}

/** Sends raft messages by POST, one per request, until the etcd member has dialled its streams. */
export class Posts {
  readonly #context: TransportContext;
  readonly #options: PostsOptions;
  readonly #closing = new AbortController();
  readonly #waiting: EtcdMessage[] = [];
  #underWay = 0;
  #failedUrl: string | undefined;

  constructor(context: TransportContext, options: PostsOptions) {
    this.#context = context;
    this.#options = options;
  }

  /** False when too many wait: it is dropped. */
  push(message: EtcdMessage): boolean {
    if (this.#waiting.length >= WAITING_MAX) return false;
    this.#waiting.push(message);
    this.#next();
    return true;
  }

  close(): void {
    this.#waiting.length = 0;
    this.#closing.abort(new Error("closed"));
  }

  #next(): void {
    if (this.#underWay >= UNDER_WAY_MAX) return;
    const message = this.#waiting.shift();
    if (message === undefined) return;
    this.#underWay += 1;
    this.#post(message)
      .then(this.#options.onDone, (error: unknown) => {
        if (!this.#closing.signal.aborted) this.#options.onFailed(error);
      })
      .finally(() => {
        this.#underWay -= 1;
        this.#next();
      });
  }

  async #post(message: EtcdMessage): Promise<void> {
    const { clock, limits, identity, advertisedPeerUrls, tls, localAddress, observer } = this.#context;
    const url = this.#options.url(this.#failedUrl);
    if (url === undefined) throw new Error("the peer has no URL");
    this.#failedUrl = url;
    const body = encodeEtcdMessage(message);
    const response = await requestPeer({
      url,
      method: "POST",
      path: "/raft",
      headers: { ...etcdHeaders(identity, advertisedPeerUrls), "Content-Type": "application/protobuf" },
      body,
      clock,
      timeoutMs: limits.dialTimeoutMs + limits.readDeadlineMs,
      signal: this.#closing.signal,
      tls,
      localAddress,
    });
    if (response.statusCode !== 204) throw await refusedBy(response);
    response.resume();
    this.#failedUrl = undefined;
    observer.sent?.(this.#options.peer, body.length, 1);
  }
}
