/**
 * Live watches over the WebSocket. After a reconnect, each resumes after the last revision it saw.
 */
import type { ByteText } from "../bytes/byte-text.ts";
import { toBase64 } from "../bytes/byte-text.ts";
import type { KeyChange, LiveResponse } from "../contract.ts";
import { CallError, see, socket } from "./calls.ts";
import type { SocketListener } from "./socket.ts";

export interface LiveChanges {
  readonly revision: string;
  /** The number of all changes. `changes` lists only those to visible keys. */
  readonly count: number;
  /** The number of creations and deletions. */
  readonly moves: number;
  readonly changes: readonly KeyChange[];
  /** Changes were omitted, so the visible keys must be read again. */
  readonly cut: boolean;
}

/** The visible part of the key space. */
export interface Shown {
  /** Half-open key ranges [from, to). */
  readonly ranges: readonly (readonly [ByteText, ByteText])[];
  /** The revision that the ranges were read at. */
  readonly revision: string;
}

export interface LiveWatch {
  /** Limits individual changes to these ranges from now on. */
  show(shown: Shown): void;
  end(): void;
}

export interface LiveListener {
  /** Called with the current revision when the watch is established. */
  readonly watching?: (revision: string) => void;
  readonly changes: (changes: LiveChanges) => void;
  /** Called with an error when disconnected, and with undefined when reconnected. */
  readonly trouble?: (error: CallError | undefined) => void;
}

interface Watch {
  readonly prefix: ByteText;
  readonly valueBytes: number;
  readonly listener: LiveListener;
  seen: string | undefined;
  shown: Shown | undefined;
}

class Watches implements SocketListener {
  readonly #watches = new Map<number, Watch>();

  watch(prefix: ByteText, listener: LiveListener, { valueBytes = 0 } = {}): LiveWatch {
    const id = socket.nextId();
    const watch: Watch = { prefix, valueBytes, listener, seen: undefined, shown: undefined };
    this.#watches.set(id, watch);
    this.#begin(id, watch);
    socket.open();
    return {
      show: (shown) => {
        watch.shown = shown;
        this.#show(id, shown);
      },
      end: () => {
        this.#watches.delete(id);
        socket.send({ type: "cancel", id });
      },
    };
  }

  opened(): void {
    for (const [id, watch] of this.#watches) {
      watch.listener.trouble?.(undefined);
      this.#begin(id, watch);
    }
  }

  failed(error: unknown): void {
    for (const { listener } of this.#watches.values()) listener.trouble?.(error as CallError);
  }

  #show(id: number, { ranges, revision }: Shown): void {
    socket.send({ type: "show", id, ranges: ranges.map(([from, to]) => [toBase64(from), toBase64(to)]), revision });
  }

  #begin(id: number, { prefix, valueBytes, seen, shown }: Watch): void {
    const from = seen === undefined ? {} : { revision: String(BigInt(seen) + 1n) };
    socket.send({ type: "watch", id, prefix: toBase64(prefix), valueBytes, ...from });
    if (shown !== undefined) this.#show(id, shown);
  }

  onMessage(response: LiveResponse): void {
    const watch = this.#watches.get(response.id);
    if (watch === undefined) return;
    if (response.type !== "ended") see(response.revision);
    if (response.type === "watching") {
      watch.seen ??= response.revision;
      watch.listener.watching?.(response.revision);
    } else if (response.type === "changes") {
      watch.seen = response.revision;
      watch.listener.changes(response);
    } else if (response.error !== undefined) {
      watch.listener.trouble?.(new CallError(response.error));
    }
  }
}

export const live = new Watches();
socket.listener = live;
