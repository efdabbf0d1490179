/** Changes as they happen: all watches of the page share one socket, which comes back by itself and goes on behind the last revision that was seen. */
import type { ByteText } from "../bytes/byte-text.ts";
import { toBase64 } from "../bytes/byte-text.ts";
import { type KeyChange, LIVE_PATH, type LiveAnswer, type LiveRequest } from "../contract.ts";
import { CallError, call, see } from "./calls.ts";

const PAUSE_MS = 1000;
const PAUSE_MAX_MS = 10_000;

export interface LiveChanges {
  readonly revision: string;
  /** All of them; `changes` has those of keys that are shown. */
  readonly count: number;
  /** Of keys that have come or gone. */
  readonly moves: number;
  readonly changes: readonly KeyChange[];
  /** What is shown has to be read again. */
  readonly cut: boolean;
}

/** What is on the screen. */
export interface Shown {
  /** Keys from the first, up to the second. */
  readonly ranges: readonly (readonly [ByteText, ByteText])[];
  /** Of what the page has read there. */
  readonly revision: string;
}

export interface LiveWatch {
  /** Only changes of this are told one by one from now on. */
  show(shown: Shown): void;
  end(): void;
}

export interface LiveListener {
  /** Connected, and what is newest. */
  readonly watching?: (revision: string) => void;
  readonly changes: (changes: LiveChanges) => void;
  /** Not connected at the moment; undefined: again. */
  readonly trouble?: (error: CallError | undefined) => void;
}

interface Watch {
  readonly prefix: ByteText;
  readonly valueBytes: number;
  readonly listener: LiveListener;
  seen: string | undefined;
  shown: Shown | undefined;
}

class LiveSocket {
  readonly #watches = new Map<number, Watch>();
  #socket: WebSocket | undefined;
  #connecting = false;
  #pause = PAUSE_MS;
  #ids = 0;

  watch(prefix: ByteText, listener: LiveListener, { valueBytes = 0 } = {}): LiveWatch {
    this.#ids += 1;
    const id = this.#ids;
    const watch: Watch = { prefix, valueBytes, listener, seen: undefined, shown: undefined };
    this.#watches.set(id, watch);
    if (this.#socket?.readyState === WebSocket.OPEN) this.#begin(id, watch);
    else void this.#connect();
    return {
      show: (shown) => {
        watch.shown = shown;
        this.#show(id, shown);
      },
      end: () => {
        this.#watches.delete(id);
        this.#send({ type: "cancel", id });
        if (this.#watches.size === 0) this.#socket?.close();
      },
    };
  }

  #show(id: number, { ranges, revision }: Shown): void {
    this.#send({ type: "show", id, ranges: ranges.map(([from, to]) => [toBase64(from), toBase64(to)]), revision });
  }

  #send(request: LiveRequest): void {
    if (this.#socket?.readyState === WebSocket.OPEN) this.#socket.send(JSON.stringify(request));
  }

  #begin(id: number, { prefix, valueBytes, seen, shown }: Watch): void {
    const from = seen === undefined ? {} : { revision: String(BigInt(seen) + 1n) };
    this.#send({ type: "watch", id, prefix: toBase64(prefix), valueBytes, ...from });
    if (shown !== undefined) this.#show(id, shown);
  }

  async #connect(): Promise<void> {
    if (this.#connecting) return;
    this.#connecting = true;
    try {
      const { ticket } = await call("ticket", {});
      const address = new URL(`${LIVE_PATH}?ticket=${encodeURIComponent(ticket)}`, document.baseURI);
      address.protocol = address.protocol.replace("http", "ws");
      const socket = new WebSocket(address);
      this.#socket = socket;
      socket.onopen = () => {
        this.#pause = PAUSE_MS;
        for (const [id, watch] of this.#watches) {
          watch.listener.trouble?.(undefined);
          this.#begin(id, watch);
        }
      };
      socket.onmessage = ({ data }) => this.#take(JSON.parse(data as string) as LiveAnswer);
      socket.onclose = () => this.#again();
    } catch (error) {
      for (const { listener } of this.#watches.values()) listener.trouble?.(error as CallError);
      this.#again();
    }
    this.#connecting = false;
  }

  #again(): void {
    this.#socket = undefined;
    if (this.#watches.size === 0) return;
    setTimeout(() => void (this.#watches.size > 0 && this.#socket === undefined && this.#connect()), this.#pause);
    this.#pause = Math.min(this.#pause * 2, PAUSE_MAX_MS);
  }

  #take(answer: LiveAnswer): void {
    const watch = this.#watches.get(answer.id);
    if (watch === undefined) return;
    if (answer.type !== "ended") see(answer.revision);
    if (answer.type === "watching") {
      watch.seen ??= answer.revision;
      watch.listener.watching?.(answer.revision);
    } else if (answer.type === "changes") {
      watch.seen = answer.revision;
      watch.listener.changes(answer);
    } else if (answer.error !== undefined) {
      watch.listener.trouble?.(new CallError(answer.error));
    }
  }
}

export const live = new LiveSocket();
