/**
 * The page's single WebSocket to the member. Any call opens it, except during the backoff after a
 * disconnect. The frame polls every few seconds, which reconnects it.
 */
import { LIVE_PATH, type LiveResponse, SOCKET_CALLS_MAX, type SocketCall, type SocketRequest, type SocketResponse } from "../contract.ts";

const PAUSE_MS = 1000;
const PAUSE_MAX_MS = 10_000;
/** The member times out every call sooner, so this much silence means that the socket is dead. */
const SILENCE_MS = 15_000;
/** Leaves a margin: the member may count a call as pending slightly longer than the page does. */
const CALLS_MAX = SOCKET_CALLS_MAX / 2;

export type Outcome = Exclude<SocketResponse, LiveResponse>;

/** Receives connection events and watch messages. */
export interface SocketListener {
  opened(): void;
  onMessage(message: LiveResponse): void;
  /** Called if the ticket request fails. */
  failed(error: unknown): void;
}

export class PageSocket {
  readonly #ticket: () => Promise<string | undefined>;
  /** Resolvers of pending calls. They receive undefined if the socket closes. */
  readonly #calls = new Map<number, (outcome: Outcome | undefined) => void>();
  listener: SocketListener | undefined;
  #socket: WebSocket | undefined;
  /** Identifies the connection attempt whose ticket request is pending. */
  #attempt: object | undefined;
  #pause = PAUSE_MS;
  /** The backoff timer, while it runs. */
  #backoffTimer: number | undefined;
  #ids = 0;

  constructor(ticket: () => Promise<string | undefined>) {
    this.#ticket = ticket;
  }

  get isOpen(): boolean {
    return this.#socket?.readyState === WebSocket.OPEN;
  }

  nextId(): number {
    this.#ids += 1;
    return this.#ids;
  }

  /** Does nothing if the socket is open, connecting or backing off. */
  open(): void {
    if (this.#socket === undefined && this.#attempt === undefined && this.#backoffTimer === undefined) void this.#connect();
  }

  /** Reconnects after the user changes, since a socket acts as the user who opened it. */
  reopen(): void {
    this.#drop();
    this.open();
  }

  /** Drops the request if the socket is not open. */
  send(request: SocketRequest): void {
    if (this.isOpen) this.#socket?.send(JSON.stringify(request));
  }

  /**
   * Returns undefined if the socket is unavailable or closes during the call. The caller then falls
   * back to HTTP.
   * @throws the signal's reason
   */
  async call(call: Omit<SocketCall, "type" | "id">, signal: AbortSignal | undefined): Promise<Outcome | undefined> {
    signal?.throwIfAborted();
    this.open();
    if (!this.isOpen || this.#calls.size >= CALLS_MAX) return undefined;
    const id = this.nextId();
    const cancel = (): void => this.send({ type: "cancel", id });
    const silence = setTimeout(() => this.#backOff(), SILENCE_MS);
    signal?.addEventListener("abort", cancel);
    this.send({ type: "call", id, ...call });
    const outcome = await new Promise<Outcome | undefined>((resolve) => this.#calls.set(id, resolve));
    clearTimeout(silence);
    signal?.removeEventListener("abort", cancel);
    signal?.throwIfAborted();
    return outcome;
  }

  async #connect(): Promise<void> {
    const attempt = {};
    this.#attempt = attempt;
    try {
      const ticket = await this.#ticket();
      // Without a ticket, the attempt stays pending, which prevents further ones.
      if (this.#attempt !== attempt || ticket === undefined) return;
      const address = new URL(`${LIVE_PATH}?ticket=${encodeURIComponent(ticket)}`, document.baseURI);
      address.protocol = address.protocol.replace("http", "ws");
      this.#socket = Object.assign(new WebSocket(address), {
        onopen: () => {
          this.#pause = PAUSE_MS;
          this.listener?.opened();
        },
        onmessage: ({ data }: MessageEvent<string>) => this.#onMessage(JSON.parse(data) as SocketResponse),
        onclose: () => this.#backOff(),
      });
      this.#attempt = undefined;
    } catch (error) {
      if (this.#attempt !== attempt) return;
      this.listener?.failed(error);
      this.#backOff();
    }
  }

  #onMessage(message: SocketResponse): void {
    if (message.type === "answer" || message.type === "failure") {
      this.#calls.get(message.id)?.(message);
      this.#calls.delete(message.id);
    } else this.listener?.onMessage(message);
  }

  #backOff(): void {
    this.#drop();
    this.#backoffTimer = window.setTimeout(() => {
      this.#backoffTimer = undefined;
    }, this.#pause);
    this.#pause = Math.min(this.#pause * 2, PAUSE_MAX_MS);
  }

  #drop(): void {
    if (this.#socket !== undefined) Object.assign(this.#socket, { onopen: null, onmessage: null, onclose: null }).close();
    clearTimeout(this.#backoffTimer);
    this.#socket = undefined;
    this.#attempt = undefined;
    this.#backoffTimer = undefined;
    for (const end of this.#calls.values()) end(undefined);
    this.#calls.clear();
  }
}
