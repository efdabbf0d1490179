/** The page's one socket to the member. Any call opens it, but not within a pause after it has ended; the frame makes one every few seconds. */
import { LIVE_PATH, type LiveAnswer, SOCKET_CALLS_MAX, type SocketAnswer, type SocketCall, type SocketRequest } from "../contract.ts";

const PAUSE_MS = 1000;
const PAUSE_MAX_MS = 10_000;
/** The member ends every call sooner: after so long the socket leads nowhere. */
const SILENCE_MS = 15_000;
/** The member may count a call for a moment longer than the page does. */
const CALLS_MAX = SOCKET_CALLS_MAX / 2;

export type Outcome = Exclude<SocketAnswer, LiveAnswer>;

/** Who uses the socket for longer than a call. */
export interface SocketListener {
  opened(): void;
  hear(answer: LiveAnswer): void;
  /** Why no ticket was given. */
  failed(error: unknown): void;
}

export class PageSocket {
  readonly #ticket: () => Promise<string>;
  /** Undefined ends a call that has lost its socket. */
  readonly #calls = new Map<number, (outcome: Outcome | undefined) => void>();
  listener: SocketListener | undefined;
  #socket: WebSocket | undefined;
  /** Of the ticket that is asked for. */
  #attempt: object | undefined;
  #pause = PAUSE_MS;
  /** The timer of the pause, while that lasts. */
  #resting: number | undefined;
  #ids = 0;

  constructor(ticket: () => Promise<string>) {
    this.#ticket = ticket;
  }

  get isOpen(): boolean {
    return this.#socket?.readyState === WebSocket.OPEN;
  }

  nextId(): number {
    this.#ids += 1;
    return this.#ids;
  }

  /** Nothing happens if it is open, on its way, or has just failed. */
  open(): void {
    if (this.#socket === undefined && this.#attempt === undefined && this.#resting === undefined) void this.#connect();
  }

  /** A socket speaks for whoever called when it was opened. */
  reopen(): void {
    this.#drop();
    this.open();
  }

  /** Lost if it is not open. */
  send(request: SocketRequest): void {
    if (this.isOpen) this.#socket?.send(JSON.stringify(request));
  }

  /** Undefined if the socket is of no use for it, now or later: then it has to go another way. @throws the signal's reason */
  async call(call: Omit<SocketCall, "type" | "id">, signal: AbortSignal | undefined): Promise<Outcome | undefined> {
    signal?.throwIfAborted();
    this.open();
    if (!this.isOpen || this.#calls.size >= CALLS_MAX) return undefined;
    const id = this.nextId();
    const cancel = (): void => this.send({ type: "cancel", id });
    const silence = setTimeout(() => this.#rest(), SILENCE_MS);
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
      const address = new URL(`${LIVE_PATH}?ticket=${encodeURIComponent(await this.#ticket())}`, document.baseURI);
      if (this.#attempt !== attempt) return;
      address.protocol = address.protocol.replace("http", "ws");
      this.#socket = Object.assign(new WebSocket(address), {
        onopen: () => {
          this.#pause = PAUSE_MS;
          this.listener?.opened();
        },
        onmessage: ({ data }: MessageEvent<string>) => this.#take(JSON.parse(data) as SocketAnswer),
        onclose: () => this.#rest(),
      });
      this.#attempt = undefined;
    } catch (error) {
      if (this.#attempt !== attempt) return;
      this.listener?.failed(error);
      this.#rest();
    }
  }

  #take(answer: SocketAnswer): void {
    if (answer.type === "answer" || answer.type === "failure") {
      this.#calls.get(answer.id)?.(answer);
      this.#calls.delete(answer.id);
    } else this.listener?.hear(answer);
  }

  #rest(): void {
    this.#drop();
    this.#resting = window.setTimeout(() => {
      this.#resting = undefined;
    }, this.#pause);
    this.#pause = Math.min(this.#pause * 2, PAUSE_MAX_MS);
  }

  #drop(): void {
    if (this.#socket !== undefined) Object.assign(this.#socket, { onopen: null, onmessage: null, onclose: null }).close();
    clearTimeout(this.#resting);
    this.#socket = undefined;
    this.#attempt = undefined;
    this.#resting = undefined;
    for (const end of this.#calls.values()) end(undefined);
    this.#calls.clear();
  }
}
