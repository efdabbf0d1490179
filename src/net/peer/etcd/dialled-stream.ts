import type { IncomingMessage } from "node:http";
import type { Timer } from "../../../base/clock.ts";
import { hexId, type MemberId } from "../../../base/ids.ts";
import { refusedBy, requestPeer } from "../http-request.ts";
import type { TransportContext } from "../transport-context.ts";
import { ByteParser } from "./byte-parser.ts";
import { etcdHeaders } from "./headers.ts";
import type { EtcdMessage } from "./raft-message.ts";
import { parseStream, type StreamKind } from "./streams.ts";

/** Between the beginnings of two attempts. */
const DIAL_INTERVAL_MS = 100;

export interface DialledStreamOptions {
  readonly peer: MemberId;
  readonly kind: StreamKind;
  /** Called for each attempt. `failed` is the URL at which the previous attempt failed. */
  readonly url: (failed: string | undefined) => string | undefined;
  /** Also receives link heartbeats. If it throws, the connection is closed. */
  readonly onMessage: (message: EtcdMessage, kind: StreamKind) => void;
  readonly onOpen: () => void;
  /** Called after each attempt. `wasOpen` is true if it had connected. */
  readonly onDown: (error: unknown, wasOpen: boolean) => void;
}

/**
 * One of the two streams on which this member receives from an etcd member. Redials until closed.
 */
export class DialledStream {
  readonly #context: TransportContext;
  readonly #options: DialledStreamOptions;
  readonly #closing = new AbortController();
  #failedUrl: string | undefined;
  #retry: Timer | undefined;
  open = false;

  constructor(context: TransportContext, options: DialledStreamOptions) {
    this.#context = context;
    this.#options = options;
    this.#dial();
  }

  close(): void {
    this.#retry?.cancel();
    this.#closing.abort(new Error("closed"));
  }

  #dial(): void {
    const { clock } = this.#context;
    const startedMs = clock.monotonicMs();
    this.#listen().then(
      () => this.#ended(startedMs, new Error("closed by the peer")),
      (error: unknown) => this.#ended(startedMs, error),
    );
  }

  #ended(startedMs: number, error: unknown): void {
    if (this.#closing.signal.aborted) return;
    const { clock } = this.#context;
    const wasOpen = this.open;
    this.open = false;
    const left = DIAL_INTERVAL_MS - (clock.monotonicMs() - startedMs);
    this.#retry = clock.timer(Math.max(0, left), () => this.#dial());
    this.#options.onDown(error, wasOpen);
  }

  /** Resolves when the peer closes the stream gracefully. */
  async #listen(): Promise<void> {
    const { peer, kind } = this.#options;
    const { clock, limits, identity, tls, localAddress, advertisedPeerUrls } = this.#context;
    const url = this.#options.url(this.#failedUrl);
    if (url === undefined) throw new Error("the peer has no URL");
    this.#failedUrl = url;
    const response = await requestPeer({
      url,
      method: "GET",
      path: `/raft/stream/${kind}/${hexId(identity.memberId)}`,
      headers: { ...etcdHeaders(identity, advertisedPeerUrls), "X-Raft-To": hexId(peer) },
      clock,
      timeoutMs: limits.dialTimeoutMs,
      signal: this.#closing.signal,
      tls,
      localAddress,
    });
    this.#context.track(response.socket);
    if (response.statusCode !== 200) throw await refusedBy(response);
    this.#failedUrl = undefined;
    this.open = true;
    this.#options.onOpen();
    await this.#read(response);
  }

  #read(response: IncomingMessage): Promise<void> {
    const { peer, kind, onMessage } = this.#options;
    const { clock, limits, identity, observer } = this.#context;
    const ends = { from: peer, to: identity.memberId };
    const parser = new ByteParser(parseStream(kind, ends, limits.frameBytesMax, (message) => onMessage(message, kind)));
    return new Promise((resolve, reject) => {
      let heardMs = clock.monotonicMs();
      let tickMs = heardMs;
      const tick = (): void => {
        const now = clock.monotonicMs();
        // After this process stalls, the peer's data may still be unread in the kernel.
        const stalled = now - tickMs > 2 * limits.keepaliveMs;
        tickMs = now;
        if (!stalled && now - heardMs > limits.readDeadlineMs) settle(new Error(`nothing received for ${limits.readDeadlineMs} ms`));
        else timer = clock.timer(limits.keepaliveMs, tick);
      };
      let timer = clock.timer(limits.keepaliveMs, tick);
      const settle = (error?: unknown): void => {
        timer.cancel();
        response.destroy();
        if (error === undefined) resolve();
        else reject(error);
      };
      response.on("data", (chunk: Uint8Array) => {
        heardMs = clock.monotonicMs();
        observer.received?.(peer, chunk.length, 0);
        try {
          parser.push(chunk);
        } catch (error) {
          settle(error);
        }
      });
      response.once("end", () => settle());
      response.once("error", settle);
      response.once("close", () => settle(new Error("the connection broke")));
    });
  }
}
